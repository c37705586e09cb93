package pace_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/pace"
)

// A store accepts a number of writes per second. With a hint it refills continuously. Otherwise it
// resets each second, and its hint is the rest of the second.
type store struct {
	perSecond float64
	hint      time.Duration

	mu        sync.Mutex
	used      float64
	countedAt time.Time
	throttled int
}

func (s *store) write() (hint time.Duration, accepted bool) {
	time.Sleep(4*time.Millisecond + rand.N(2*time.Millisecond))

	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	hint = s.hint
	if hint == 0 {
		now = now.Truncate(time.Second)
		hint = time.Until(now.Add(time.Second))
	}

	s.used = max(s.used-s.perSecond*now.Sub(s.countedAt).Seconds(), 0)
	s.countedAt = now
	if s.used+1 > s.perSecond {
		s.throttled++
		return hint, false
	}

	s.used++
	return 0, true
}

// commit makes one attempt at a message, as the worker and the store do together.
func (s *store) commit(ctx context.Context) bool {
	tracker := pace.From(ctx)
	if token := tracker.Start("p"); token != nil {
		<-token.Ready()
	}

	repeats := tracker.Repeats(ctx)
	for {
		hint, accepted := s.write()
		if accepted {
			tracker.Wrote()
			return true
		}
		if !repeats.Wait(ctx, hint) {
			return false
		}
	}
}

// drain returns the time for a backlog as a multiple of the ideal, and the 429s per message.
func (s *store) drain(t *testing.T, replicas, messages int) (slowness, throttled float64) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()

		var taken atomic.Int64
		var slots sync.WaitGroup
		for range replicas {
			var pacer pace.Pacer
			for range 16 {
				slots.Go(func() {
					for taken.Add(1) <= int64(messages) {
						for ctx := pacer.WithTracker(t.Context()); !s.commit(ctx); {
							time.Sleep(rand.N(time.Second))
						}
					}
				})
			}
		}
		slots.Wait()

		slowness = time.Since(began).Seconds() * s.perSecond / float64(messages)
	})
	return slowness, float64(s.throttled) / float64(messages)
}

func TestPacer_UsesTheThroughputWithFewThrottledRequests(t *testing.T) {
	const ms = time.Millisecond

	for _, c := range []struct {
		replicas, messages int
		perSecond          float64
	}{{1, 1500, 200}, {3, 1500, 200}, {10, 1500, 200}, {10, 2500, 80}} {
		for _, hint := range []time.Duration{0, ms, 5 * ms, 20 * ms, 100 * ms, 500 * ms} {
			t.Run(fmt.Sprintf("%d replicas, %v a second, hint %v", c.replicas, c.perSecond, hint), func(t *testing.T) {
				slowness, throttled := (&store{perSecond: c.perSecond, hint: hint}).drain(t, c.replicas, c.messages)
				require.LessOrEqual(t, slowness, 1.1)
				require.LessOrEqual(t, throttled, 0.2)
			})
		}
	}
}

// throttle starts a message, and has its second request throttled and repeated.
func throttle(t *testing.T, p *pace.Pacer, partition string) {
	ctx := p.WithTracker(t.Context())
	tracker := pace.From(ctx)
	if token := tracker.Start(partition); token != nil {
		<-token.Ready()
	}

	tracker.Wrote()
	require.True(t, tracker.Repeats(ctx).Wait(ctx, 0))
}

func start(t *testing.T, p *pace.Pacer, partition string) *pace.Token {
	return pace.From(p.WithTracker(t.Context())).Start(partition)
}

func TestPacer_PacesOnlyAfterThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		requireUnpaced := func() {
			for range 1000 {
				require.Nil(t, start(t, &p, "p"))
			}
		}

		requireUnpaced()
		throttle(t, &p, "p")
		for range 100 {
			start(t, &p, "p")
		}
		require.NotNil(t, start(t, &p, "p"))

		time.Sleep(time.Minute)
		requireUnpaced()
	})
}

// Other replicas have crowded this one out, and then stop.
func TestPacer_RecoversFromTheLowestRateInSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		for range 50 {
			throttle(t, &p, "p")
		}

		began := time.Now()
		for range 100 {
			if token := start(t, &p, "p"); token != nil {
				<-token.Ready()
			}
		}
		require.Greater(t, time.Since(began), 5*time.Second, "the rate must have been low")
		require.Less(t, time.Since(began), 12*time.Second)
	})
}

// The queue is empty, and the other replicas have finished, but this one still holds its messages.
func TestPacer_HurriesAtTheEndOfABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		for range 8 {
			throttle(t, &p, "p")
		}

		began := time.Now()
		var tokens []*pace.Token
		for range 16 {
			tokens = append(tokens, start(t, &p, "p"))
		}

		<-tokens[0].Ready()
		require.Greater(t, time.Since(began), 250*time.Millisecond, "the rate must have been low")
		<-tokens[15].Ready()
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

func TestPacer_RepeatsGoFirstAndUrgentOnesDoNotQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		throttle(t, &p, "p")
		for range 100 {
			start(t, &p, "p")
		}

		repeat := func(ctx context.Context) time.Duration {
			began := time.Now()
			ctx = p.WithTracker(ctx)
			if !pace.From(ctx).Repeats(ctx).Wait(ctx, 0) {
				t.Error("the request was given up")
			}
			return time.Since(began)
		}
		require.Less(t, repeat(t.Context()), 100*time.Millisecond)

		var commits sync.WaitGroup
		for range 50 {
			commits.Go(func() { repeat(t.Context()) })
		}
		time.Sleep(100 * time.Millisecond)
		require.LessOrEqual(t, repeat(pace.Urgent(t.Context())), 20*time.Millisecond)
		commits.Wait()
	})
}

func TestRepeats_CostlyRequestGivesWayUntilStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hint = time.Second

		waits := func(ctx context.Context) []time.Duration {
			ctx = new(pace.Pacer).WithTracker(ctx)
			repeats := pace.From(ctx).Repeats(ctx)

			var took []time.Duration
			for began := time.Now(); repeats.Wait(ctx, hint); began = time.Now() {
				took = append(took, time.Since(began))
			}
			return took
		}

		const later = hint + 20*time.Millisecond
		require.Equal(t, []time.Duration{hint, hint, hint, hint}, waits(pace.Urgent(t.Context())))
		require.Equal(t, []time.Duration{later, later, later, hint}, waits(pace.Costly(t.Context())))
	})
}

func TestPacer_RepeatsStopQueueingWhileNothingIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		throttle(t, &p, "p")

		began := time.Now()
		var commits sync.WaitGroup
		for range 1000 { // far more than get a token before they are given up
			commits.Go(func() {
				ctx := p.WithTracker(t.Context())
				if !pace.From(ctx).Repeats(ctx).Wait(ctx, 0) {
					t.Error("the request was given up")
				}
			})
		}

		commits.Wait()
		require.InDelta(t, 2.5, time.Since(began).Seconds(), 0.1)
	})
}

func TestPacer_PartitionIsHotOnlyAmongOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		for range 10 {
			throttle(t, &p, "hot")
		}
		require.False(t, start(t, &p, "cold").Hot())

		throttle(t, &p, "hot")
		require.True(t, start(t, &p, "hot").Hot())
		for range 100 {
			require.Nil(t, start(t, &p, "cold"))
		}
	})
}

func TestRepeats_LeaveHalfOfTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pace.Pacer
		for _, othersWrite := range []bool{false, true} {
			ctx, cancel := context.WithTimeout(p.WithTracker(t.Context()), 4*time.Second)
			tracker := pace.From(ctx)
			if othersWrite {
				tracker.Wrote()
			}

			began, repeats := time.Now(), tracker.Repeats(ctx)
			for repeats.Wait(ctx, 300*time.Millisecond) {
			}
			cancel()

			require.LessOrEqual(t, time.Since(began), 2*time.Second)
			require.Equal(t, othersWrite, tracker.CrowdedOut())
			require.False(t, tracker.CrowdedOut())
		}
	})
}
