package flow

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

func TestSlots_RetriesLeaveRoomForNewMessages(t *testing.T) {
	s := &slots{capacity: 4}
	for range 3 {
		require.True(t, s.acquire(t.Context(), nil, Retried))
	}

	require.False(t, supervise.Closed(s.request(Retried, false)))
	require.True(t, s.acquire(t.Context(), nil, Fresh))
}

func TestSlots_LikelyFailuresLeaveRoomForNewMessages(t *testing.T) {
	s := &slots{capacity: 8}
	for range 6 {
		require.Nil(t, s.request(Retried, false))
	}
	require.Nil(t, s.request(LikelyToFail, false), "retries leave room for a likely failure")

	likelyFailure, another := s.request(LikelyToFail, false), s.request(LikelyToFail, false)
	retry := s.request(Retried, false)
	require.False(t, supervise.Closed(likelyFailure))
	require.Nil(t, s.request(Fresh, false))

	s.release(Retried)
	s.release(Retried)
	require.True(t, supervise.Closed(retry))
	require.True(t, supervise.Closed(likelyFailure))
	require.False(t, supervise.Closed(another))
}

func TestSlots_NewMessagesAndRetriesTakeTurns(t *testing.T) {
	s := &slots{capacity: 1}
	require.True(t, s.acquire(t.Context(), nil, Fresh))
	first, second, retry := s.request(Fresh, false), s.request(Fresh, false), s.request(Retried, false)

	s.release(Fresh)
	require.True(t, supervise.Closed(first))

	s.release(Fresh)
	require.True(t, supervise.Closed(retry))
	require.False(t, supervise.Closed(second))
}

func TestInFlight_CountsOverlappingDeliveries(t *testing.T) {
	p := inFlight{deliveries: map[int64]int{}}
	p.enter(7)
	p.enter(7) // redelivered after a lost lock
	p.leave(7)
	require.True(t, p.has(7))
	p.leave(7)
	require.False(t, p.has(7))
}

func TestLevel_ReportsEachCrossingOnce(t *testing.T) {
	var crossings []bool
	s := level{limit: 2, crossed: func(all bool) { crossings = append(crossings, all) }}
	for _, n := range []int{1, 1, 1, -1, -1, -1} {
		s.add(n)
	}

	require.Equal(t, []bool{true, false}, crossings)
}
