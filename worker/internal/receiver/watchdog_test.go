package receiver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSuspicion_Judge(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(minutes int) time.Time { return start.Add(time.Duration(minutes) * time.Minute) }
	const stalled = 4 * time.Minute

	t.Run("an empty queue clears it", func(t *testing.T) {
		s, f := suspicion{sequence: 7, since: start, replaced: 3}.judge(at(10), peekResult{}, stalled)
		require.Equal(t, suspicion{}, s)
		require.Equal(t, finding{}, f)
	})

	t.Run("a waiting message causes replacements with backoff, then a stall", func(t *testing.T) {
		var s suspicion
		var f finding
		var replaced []int
		for minute := range 60 {
			s, f = s.judge(at(minute), peekResult{waiting: 7}, stalled)
			require.Equal(t, minute >= 4, f.stalled, "minute %d", minute)
			if f.replace != "" {
				replaced = append(replaced, minute)
			}
		}
		require.Equal(t, []int{1, 2, 4, 8, 16, 31, 46}, replaced)
	})

	t.Run("a wait under a minute is tolerated", func(t *testing.T) {
		var s suspicion
		var f finding
		for second := range 59 {
			s, f = s.judge(start.Add(time.Duration(second)*time.Second), peekResult{waiting: 7}, stalled)
			require.Equal(t, finding{}, f)
		}
	})

	t.Run("a moving backlog still replaces the receiver", func(t *testing.T) {
		s, _ := suspicion{}.judge(at(0), peekResult{waiting: 7}, stalled)
		_, f := s.judge(at(1), peekResult{waiting: 8}, stalled)
		require.Equal(t, finding{replace: ReplacedSilent}, f)
	})

	t.Run("a moving backlog is not a stall", func(t *testing.T) {
		var s suspicion
		var f finding
		for minute := range 60 {
			s, f = s.judge(at(minute), peekResult{waiting: int64(minute + 1)}, stalled)
			require.False(t, f.stalled)
		}
	})

	t.Run("a rising delivery count is not a stall", func(t *testing.T) {
		var s suspicion
		var f finding
		for minute := range 60 {
			s, f = s.judge(at(minute), peekResult{waiting: 7, deliveries: uint32(1 + minute/3)}, stalled)
			require.False(t, f.stalled)
		}
	})

	t.Run("a failed peek replaces the receiver", func(t *testing.T) {
		s, f := suspicion{sequence: 7, since: start}.judge(at(1), peekResult{failed: true}, stalled)
		require.Equal(t, finding{replace: ReplacedNoAnswer, unreachable: true}, f)
		require.Equal(t, int64(7), s.sequence)
	})
}
