package breaker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBreaker_SlowRunsMakeRoom(t *testing.T) {
	for _, tt := range []struct {
		state      State
		runs, want int
		took       time.Duration
	}{
		{state: Trial, runs: 1, took: slowAfter / 2, want: 1},
		{state: Trial, runs: 1, took: 2 * slowAfter, want: 2},
		{state: Trial, runs: 9, took: 2 * slowAfter, want: 4},
		{state: Ramp, runs: 2, took: 2 * slowAfter, want: 3},
		{state: Closed, runs: 2, took: 2 * slowAfter, want: 4},
		{state: Open, runs: 2, took: 2 * slowAfter, want: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Config{Capacity: 4})
			b.state = tt.state
			b.limit = 1
			before := b.Room(0, 0)

			var ends []func()
			for range tt.runs {
				ends = append(ends, b.Running())
			}
			time.Sleep(tt.took)
			require.Equal(t, tt.want, b.Room(0, 0), "%+v", tt)

			for _, end := range ends {
				end()
			}
			time.Sleep(time.Minute)
			require.Equal(t, before, b.Room(0, 0), "%+v", tt)
		})
	}
}

func TestBreaker_SlowRunLendsItsPermit(t *testing.T) {
	for _, reopens := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Config{Capacity: 4, Failures: 1, InFlight: func(int64) bool { return true }, Notify: func(Change) {}})
			b.state = Trial
			held, _ := b.TryAcquire(1)
			done := b.RunningWith(held)

			time.Sleep(slowAfter / 2)
			_, ok := b.TryAcquire(2)
			require.False(t, ok)

			time.Sleep(slowAfter)
			lent, ok := b.TryAcquire(2)
			require.True(t, ok)
			_, ok = b.TryAcquire(3)
			require.False(t, ok, "it is still a trial")

			b.Report(lent, Report{Response: map[bool]Response{false: Wrote, true: Unavailable}[reopens]})
			done()
			b.Report(held, Report{})
			require.Zero(t, b.active)
			require.Zero(t, b.slow)
		})
	}
}

func TestHistory_TooFewToTell(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for name, tt := range map[string]struct {
		failing, inFlight int64
		after             time.Duration
		want              bool
	}{
		"at first":                {failing: 1, inFlight: 1, after: time.Minute},
		"alone":                   {failing: 1, inFlight: 1, after: writeFailureTime, want: true},
		"one of a few":            {failing: 4, inFlight: 4, after: writeFailureTime, want: true},
		"one of many":             {failing: 5, inFlight: 5, after: time.Hour},
		"the rest were abandoned": {failing: 5, inFlight: 1, after: 2 * writeFailureTime},
		"the rest have gone":      {failing: 5, inFlight: 1, after: time.Hour, want: true},
	} {
		b := history{seen: map[int64]*failures{}, inFlight: func(message int64) bool { return message <= tt.inFlight }}
		for message := range tt.failing {
			b.failed(message+1, true, start)
		}
		require.Equal(t, tt.want, b.tooFewToTell(1, 5, start.Add(tt.after)), name)
	}
}
