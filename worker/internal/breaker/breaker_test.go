package breaker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
)

func TestBreaker_Transitions(t *testing.T) {
	down := Report{Response: Unavailable, Err: errors.New("down")}
	forbidden := Report{Response: Misconfigured, Err: errors.New("forbidden")}
	good := Report{Response: Wrote}
	unstorable := Report{Response: Responded}
	uncertain := Report{}

	config := Config{
		Failures: 5,
		Capacity: 4,
		Backoff:  backoff.Policy{Base: time.Second, Max: 30 * time.Second, Floor: time.Second / 8},
	}

	fresh := func() (*Breaker, *[]Change) {
		var changes []Change
		b := New(config)
		b.config.Notify = func(c Change) { changes = append(changes, c) }
		b.recordProbe(Report{})
		p, ok := b.TryAcquire(1)
		require.True(t, ok)
		b.Report(p, good) // a process begins with a trial
		return b, &changes
	}

	sequence := int64(100)
	try := func(t *testing.T, b *Breaker, r Report) {
		sequence++ // each try is another message
		p, err := b.Acquire(t.Context(), nil, sequence)
		require.NoError(t, err)
		b.Report(p, r)
	}

	state := func(b *Breaker) State { s, _ := b.Watch(); return s }

	t.Run("no permit before the first probe", func(t *testing.T) {
		b := New(config)
		stop := make(chan struct{})
		close(stop)
		_, err := b.Acquire(t.Context(), stop, 1)
		require.ErrorIs(t, err, ErrNoPermit)
		require.Zero(t, b.Room(0, 0))
		require.Zero(t, b.probeWait(), "the first probe is immediate")
	})

	t.Run("opens after five consecutive failures", func(t *testing.T) {
		b, changes := fresh()
		for range 4 {
			try(t, b, down)
		}

		try(t, b, good)
		for range 4 {
			try(t, b, down)
			try(t, b, uncertain)
		}

		require.Equal(t, Closed, state(b))
		try(t, b, down)
		require.Equal(t, Open, state(b))
		require.True(t, (*changes)[len(*changes)-1].Opened)
	})

	t.Run("an unstorable message resets the failure count", func(t *testing.T) {
		b, _ := fresh()
		for range 20 {
			try(t, b, down)
			try(t, b, unstorable)
		}
		require.Equal(t, Closed, state(b))
	})

	t.Run("opens immediately if misconfigured", func(t *testing.T) {
		b, changes := fresh()
		try(t, b, forbidden)
		require.Equal(t, Open, state(b))
		require.True(t, (*changes)[1].Misconfigured)
	})

	t.Run("one trial at a time, then a ramp, then closed", func(t *testing.T) {
		b, changes := fresh()
		try(t, b, forbidden)
		b.recordProbe(down)
		require.Equal(t, Open, state(b))

		b.recordProbe(Report{})
		require.Equal(t, Trial, state(b))
		require.Equal(t, 1, b.Room(0, 0))
		require.Zero(t, b.Room(1, 0))

		p, err := b.Acquire(t.Context(), nil, 1)
		require.NoError(t, err)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = b.Acquire(ended, nil, 1)
		require.ErrorIs(t, err, ErrNoPermit, "a second trial waits")

		b.Report(p, uncertain)
		require.Equal(t, Trial, state(b), "a message-specific failure is no evidence")

		try(t, b, good)
		require.Equal(t, Ramp, state(b))
		require.Equal(t, 1, b.Room(0, 0))
		for want := 2; want < 4; want++ {
			try(t, b, good)
			require.Equal(t, want, b.Room(0, 0))
		}

		try(t, b, good)
		require.Equal(t, Closed, state(b))
		require.Len(t, *changes, 3, "closed, opened, closed: %+v", *changes)
	})

	t.Run("a failed trial or ramp opens it again at the first failure", func(t *testing.T) {
		b, _ := fresh()
		try(t, b, forbidden)
		b.recordProbe(Report{})
		try(t, b, down)
		require.Equal(t, Open, state(b))

		b.recordProbe(Report{})
		try(t, b, good)
		try(t, b, down)
		require.Equal(t, Open, state(b))
	})

	t.Run("ignores permits from before it opened", func(t *testing.T) {
		b, _ := fresh()
		old, err := b.Acquire(t.Context(), nil, 1)
		require.NoError(t, err)

		try(t, b, forbidden)
		b.Report(old, good)
		require.Equal(t, Open, state(b))

		b.recordProbe(Report{})
		b.Report(old, down)
		require.Equal(t, Trial, state(b))
	})

	t.Run("an idle trial relies on the probe", func(t *testing.T) {
		b, changes := fresh()
		try(t, b, forbidden)
		b.recordProbe(Report{})
		b.endIdleTrial(0)
		require.Equal(t, Ramp, state(b))
		require.True(t, (*changes)[2].Closed)
	})

	t.Run("the probe delay is capped and honours retry-after", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b, _ := fresh()
			hinted := down
			hinted.RetryAfter = time.Minute
			for range 5 {
				try(t, b, hinted)
			}

			require.GreaterOrEqual(t, b.probeWait(), time.Minute)
			time.Sleep(time.Minute)
			for range 100 {
				require.LessOrEqual(t, b.probeWait(), config.Backoff.Max+config.Backoff.Base/8)
			}

			hinted.RetryAfter = 24 * time.Hour
			b.recordProbe(hinted)
			require.LessOrEqual(t, b.probeWait(), MaxHint, "retry-after is capped")
		})
	})
}

func TestBreaker_LoneFailureRunsAfterUnprovenIncident(t *testing.T) {
	down := Report{Response: Unavailable, Err: errors.New("down")}
	b := New(Config{Failures: 5, Capacity: 4, Notify: func(Change) {}})
	b.recordProbe(down)
	b.recordProbe(Report{})

	p, ok := b.TryAcquire(1)
	require.True(t, ok)
	b.Report(p, down)
	b.recordProbe(Report{})

	_, ok = b.TryAcquire(1)
	require.False(t, ok, "other messages go first")

	_, changed := b.Watch()
	b.endIdleTrial(0) // a parked message does not count as in flight
	select {
	case <-changed:
	default:
		t.Fatal("waiting messages were not woken")
	}

	_, ok = b.TryAcquire(1)
	require.True(t, ok)
}

// Inconclusive retries, such as those of a patch whose target is missing, must not extend the trial.
func TestBreaker_LoneFailureRunsBesideInconclusiveRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := Report{Response: Unavailable, Err: errors.New("down")}
		b := New(Config{Failures: 5, Capacity: 4, Notify: func(Change) {}})
		b.recordProbe(down)
		b.recordProbe(Report{})

		p, _ := b.TryAcquire(1)
		b.Report(p, down)
		b.recordProbe(Report{})

		ctx, cancel := context.WithTimeout(t.Context(), 2*trialWait)
		defer cancel()

		go b.Run(ctx, func(context.Context) Report { return Report{} }, func() int { return 2 })
		go func() {
			for backoff.Sleep(ctx, time.Second) {
				if p, ok := b.TryAcquire(2); ok {
					b.Report(p, Report{Response: NoEvidence})
				}
			}
		}()

		_, err := b.Acquire(ctx, nil, 1)
		require.NoError(t, err)
	})
}

func TestBreaker_LoneFailureWaitsForTheTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Failures: 5, Capacity: 4, Backoff: backoff.Policy{Base: time.Second, Max: time.Minute}})
		b.config.Notify = func(Change) {}
		b.recordProbe(Report{})
		trial, ok := b.TryAcquire(1)
		require.True(t, ok)
		b.history.failed(2, true, time.Now())
		require.True(t, b.history.failsAlone(2))

		result := make(chan error, 1)
		go func() {
			_, err := b.Acquire(t.Context(), nil, 2)
			result <- err
		}()
		synctest.Wait()
		require.Empty(t, result)

		b.Report(trial, Report{Response: Wrote})
		require.NoError(t, <-result)
	})
}

func TestBreaker_IgnoresExemptReports(t *testing.T) {
	b := New(Config{Failures: 1, Capacity: 4, Notify: func(Change) {}})
	before, _ := b.Watch()

	b.Report(UncountedPermit(1), Report{Response: Unavailable})
	b.Report(UncountedPermit(2), Report{Response: Wrote})

	after, _ := b.Watch()
	require.Equal(t, before, after)
	require.Zero(t, b.active)
}
