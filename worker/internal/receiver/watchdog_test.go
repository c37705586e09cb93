package receiver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSilence_Assess(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(minutes int) time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
	const stalled = 4 * time.Minute

	t.Run("an empty queue clears it", func(t *testing.T) {
		s, f := silenceState{sequence: 7, since: start, replaced: 3}.assess(at(10), peekResult{}, stalled)
		require.Equal(t, silenceState{}, s)
		require.Equal(t, silenceAction{}, f)
	})

	t.Run("a waiting message causes replacements with backoff, then a stall", func(t *testing.T) {
		var s silenceState
		var f silenceAction
		var replaced []int
		for minute := range 60 {
			s, f = s.assess(at(minute), peekResult{waiting: 7}, stalled)
			require.Equal(t, minute >= 4, f.stalled, "minute %d", minute)
			if f.replace != "" {
				replaced = append(replaced, minute)
			}
		}
		require.Equal(t, []int{1, 2, 4, 8, 16, 31, 46}, replaced)
	})

	t.Run("a wait under a minute is tolerated", func(t *testing.T) {
		var s silenceState
		var f silenceAction
		for second := range 59 {
			s, f = s.assess(start.Add(time.Duration(second)*time.Second), peekResult{waiting: 7}, stalled)
			require.Equal(t, silenceAction{}, f)
		}
	})

	t.Run("a moving backlog still replaces the receiver", func(t *testing.T) {
		s, _ := silenceState{}.assess(at(0), peekResult{waiting: 7}, stalled)
		_, f := s.assess(at(1), peekResult{waiting: 8}, stalled)
		require.Equal(t, silenceAction{replace: ReplacedSilent}, f)
	})

	t.Run("a moving backlog is not a stall", func(t *testing.T) {
		var s silenceState
		var f silenceAction
		for minute := range 60 {
			s, f = s.assess(at(minute), peekResult{waiting: int64(minute + 1)}, stalled)
			require.False(t, f.stalled)
		}
	})

	t.Run("a rising delivery count is not a stall", func(t *testing.T) {
		var s silenceState
		var f silenceAction
		for minute := range 60 {
			s, f = s.assess(at(minute), peekResult{waiting: 7, deliveries: uint32(1 + minute/3)}, stalled)
			require.False(t, f.stalled)
		}
	})

	t.Run("a failed peek replaces the receiver", func(t *testing.T) {
		s, f := silenceState{sequence: 7, since: start}.assess(at(1), peekResult{failed: true}, stalled)
		require.Equal(t, silenceAction{replace: ReplacedNoAnswer, unreachable: true}, f)
		require.Equal(t, int64(7), s.sequence)
	})
}
