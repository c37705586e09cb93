package app_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// guideClaim has the settings that the manual recommends.
var guideClaim = worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}

// A fatalCase is a deployment that meets an order which kills the process.
type fatalCase struct {
	fleetConfig
	crash    string
	replicas int
}

func (c fatalCase) String() string {
	return fmt.Sprintf("%s the step, sessions %t, lease %v, intervene %t, once only %t, %d replicas, restart in %v",
		c.crash, !c.noSessions, c.claim.Lease, c.claim.OnExpired == worker.Intervene, c.claim.OnceOnly, c.replicas,
		c.restartDelay)
}

// want returns the reason of the dead letter, and the number of crashes before it.
func (c fatalCase) want() (string, int) {
	inDoubt := c.crash == "inside" || c.crash == "before" && !c.claim.OnceOnly
	switch {
	case inDoubt && c.claim.OnExpired == worker.Intervene:
		return reason.ClaimExpired, 1
	case c.noSessions:
		return "MaxDeliveryCountExceeded", 10
	}
	return reason.HandlerPanic, 3
}

func (c fatalCase) test(t *testing.T) {
	t.Parallel()

	runFleet(t, c.fleetConfig, func(f *fleet) {
		f.send("a-1", fmt.Sprintf(`{"crash":%q}`, c.crash))
		f.send("a-2", `{}`)
		for range c.replicas {
			f.start()
		}
		f.awaitSettled(2 * time.Hour)

		wantReason, crashes := c.want()
		require.Equal(f, map[string]string{"a-1": wantReason}, f.deadLetters())
		require.Equal(f, crashes, f.crashCount())
		require.Equal(f, []string{"a-2"}, f.applied())

		switch {
		case c.crash == "before":
			require.Zero(f, f.charged("a-1"))
		case c.crash == "after", c.claim.OnExpired == worker.Intervene:
			require.Equal(f, 1, f.charged("a-1"))
		}
	})
}

func TestCrash_ClaimedMessageIsDeadLettered(t *testing.T) {
	t.Parallel()

	takeOver := worker.ClaimConfig{Lease: time.Minute}
	for _, c := range []fatalCase{
		{fleetConfig{claim: guideClaim, restartDelay: 10 * time.Second}, "before", 1},
		{fleetConfig{claim: guideClaim, restartDelay: 10 * time.Second}, "inside", 1},
		{fleetConfig{claim: guideClaim, restartDelay: 10 * time.Second}, "after", 2},
		{fleetConfig{claim: takeOver}, "inside", 1},
		{fleetConfig{claim: guideClaim, noSessions: true}, "after", 1},
	} {
		t.Run(c.String(), c.test)
	}
}

func TestCrash_ClaimedMessageIsDeadLetteredWithAnySettings(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	// A lease can end before the restart, or outlast the time for which a delivery is held.
	timings := []struct {
		lease, restart time.Duration
		replicas       int
	}{
		{30 * time.Second, 0, 3},
		{time.Minute, 10 * time.Second, 1},
		{time.Minute, 5 * time.Minute, 1},
		{7 * time.Minute, 2 * time.Minute, 2},
	}

	for i := range 8 {
		for _, crash := range []string{"before", "inside", "after"} {
			for _, timing := range timings {
				c := fatalCase{crash: crash, replicas: timing.replicas}
				c.restartDelay = timing.restart
				c.noSessions = i&1 != 0
				c.claim = worker.ClaimConfig{Lease: timing.lease, OnceOnly: i&2 != 0}
				if i&4 != 0 {
					c.claim.OnExpired = worker.Intervene
				}
				t.Run(c.String(), c.test)
			}
		}
	}
}

func TestCrash_CountsDeathsInAndAfterAReconciler(t *testing.T) {
	t.Parallel()

	var asked sync.Map // by replica
	for name, reconcile := range map[string]reconcileFunc{
		"it crashes": func(ctx context.Context, r *replica) (worker.Reconciliation, error) {
			return worker.Unknown(), r.crash(ctx)
		},
		"it has to ask twice": func(_ context.Context, r *replica) (worker.Reconciliation, error) {
			if _, again := asked.LoadOrStore(r, true); !again {
				return worker.Unknown(), worker.RetryAfter(time.Second, errors.New("the provider lags"))
			}
			return worker.NotDone(), nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			runFleet(t, fleetConfig{claim: guideClaim, reconcile: reconcile}, func(f *fleet) {
				f.send("a-1", `{"crash":"inside"}`)
				f.send("a-2", `{}`)
				f.start()
				f.awaitSettled(10 * time.Minute)

				require.Equal(f, map[string]string{"a-1": reason.HandlerPanic}, f.deadLetters())
				require.Equal(f, 3, f.crashCount())

				time.Sleep(2 * guideClaim.Lease)
				require.Contains(f, f.run("deadletter", "show", "1"), "claim-in-doubt")
			})
		})
	}
}

// Each process finds the store failing for a while, at the lookup or at the handler's own read.
func TestCrash_StoreFailuresKeepTheCount(t *testing.T) {
	t.Parallel()

	for _, document := range []string{"a-1", "prices"} {
		for name, failure := range map[string]fault.Action{
			"outage":     fault.Reply(http.StatusServiceUnavailable, 0),
			"throttling": fault.Throttle(10 * time.Second),
		} {
			t.Run(name+" at "+document, func(t *testing.T) {
				t.Parallel()

				runFleet(t, fleetConfig{}, func(f *fleet) {
					var met sync.Map // by replica
					f.beforeStore.Store(new(func(r *replica, request *http.Request) error {
						if !mentions(request, document) {
							return nil
						}
						if _, again := met.LoadOrStore(r, true); !again {
							f.services.Faults.Add(fault.On("cosmosdb.*").Always().Before(failure))
							time.AfterFunc(20*time.Second, f.services.Faults.Clear)
						}
						return nil
					}))

					f.send("a-1", `{"crash":"before"}`)
					f.start()
					f.awaitSettled(10 * time.Minute)

					require.Equal(f, map[string]string{"a-1": reason.HandlerPanic}, f.deadLetters())
					require.Equal(f, 3, f.crashCount())
					require.GreaterOrEqual(f, f.services.Faults.Applied(), 3)
				})
			})
		}
	}
}

// mentions reports whether a request is for a document, alone or in a batch.
func mentions(request *http.Request, document string) bool {
	var body []byte
	if request.Body != nil {
		body, _ = io.ReadAll(request.Body)
		request.Body = io.NopCloser(bytes.NewReader(body))
	}
	return strings.Contains(request.URL.Path+string(body), document)
}

// After a slow restart, every lease has ended, so the first message to arrive is claimed at once.
func TestCrash_SparesTheClaimedMessagesBesideIt(t *testing.T) {
	t.Parallel()

	for _, tt := range []struct {
		fatal string
		fleetConfig
	}{
		{"b-1", fleetConfig{}},
		{"b-1", fleetConfig{noSessions: true}},
		{"a-1", fleetConfig{noSessions: true, restartDelay: 2 * time.Minute}},
		{"b-1", fleetConfig{noSessions: true, restartDelay: 2 * time.Minute}},
		{"c-1", fleetConfig{noSessions: true, restartDelay: 2 * time.Minute}},
	} {
		name := fmt.Sprintf("%s, sessions %t, restart in %v", tt.fatal, !tt.noSessions, tt.restartDelay)
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			tt.claim = guideClaim
			runFleet(t, tt.fleetConfig, func(f *fleet) {
				f.start()
				f.send("warm-1", `{}`)
				f.awaitSettled(time.Minute)

				healthy := []string{"warm-1"}
				for _, id := range []string{"a-1", "b-1", "c-1"} {
					if id == tt.fatal {
						f.send(id, `{"crash":"after"}`)
					} else {
						f.send(id, `{"seconds":20}`)
						healthy = append(healthy, id)
					}
				}
				f.awaitSettled(time.Hour)

				require.Len(f, f.deadLetters(), 1)
				require.ElementsMatch(f, healthy, f.applied())
				require.Equal(f, 3, f.charged("a-1")+f.charged("b-1")+f.charged("c-1"))
			})
		})
	}
}

// The message was running when its process was killed, so it returns with one crash.
func TestCrash_StopsDoNotCountAgainstAHealthyMessage(t *testing.T) {
	t.Parallel()

	// asking returns when a replica has begun a slow request about the message's claim.
	asking := func(f *fleet, skip int32) {
		var requests atomic.Int32
		f.beforeStore.Store(new(func(_ *replica, request *http.Request) error {
			about := strings.Contains(request.Header.Get("x-ms-documentdb-partitionkey"), "a-1")
			if about && requests.Add(1) > skip {
				time.Sleep(time.Second)
			}
			return nil
		}))
		f.await(5*time.Minute, "the replica asks for the claim", func() bool { return requests.Load() > skip })
	}
	aMinute := func(*fleet) { time.Sleep(time.Minute) }

	const long = 10 * time.Minute // outlasts all the stops

	for name, tt := range map[string]struct {
		lease    time.Duration
		await    func(*fleet)
		graceful bool
	}{
		"killed in its first pass": {lease: long, await: func(f *fleet) { asking(f, 0) }},
		"killed in a later pass":   {lease: long, await: func(f *fleet) { asking(f, 12) }},
		"killed between passes":    {lease: long, await: aMinute},
		"stopped in a pass":        {lease: long, await: func(f *fleet) { asking(f, 0) }, graceful: true},
		"stopped in a long run":    {lease: 30 * time.Second, await: aMinute, graceful: true},
	} {
		for _, noSessions := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", sessions ", !noSessions), func(t *testing.T) {
				t.Parallel()

				c := fleetConfig{claim: guideClaim, noSessions: noSessions}
				c.settings = []string{"WORKER_HANDLER_TIMEOUT=4m"}
				c.claim.Lease = tt.lease
				runFleet(t, c, func(f *fleet) {
					f.send("a-1", `{"seconds":180}`)
					first := f.start()
					time.Sleep(10 * time.Second)
					first.kill()

					for range 3 {
						r := f.start()
						tt.await(f)
						if tt.graceful {
							f.stopAll()
						} else {
							r.kill()
						}
					}

					f.beforeStore.Store(nil)
					f.start()
					f.awaitSettled(time.Hour)

					require.Empty(f, f.deadLetters())
					require.Equal(f, []string{"a-1"}, f.applied())
					require.Equal(f, 1, f.charged("a-1"))
				})
			})
		}
	}
}

// The earlier message returns first, although the count is that of the later one.
func TestCrash_CountSurvivesAnUncompletedPredecessor(t *testing.T) {
	t.Parallel()

	runFleet(t, fleetConfig{}, func(f *fleet) {
		refusal := fault.Reject("com.microsoft:server-busy")
		refusal.Delay = 100 * time.Millisecond // the next message has begun by then
		f.services.Faults.Add(fault.On(history.Complete).Key("a-1").Before(refusal))

		f.send("a-1", `{}`)
		f.send("a-2", `{"crash":"before"}`)
		f.start()
		f.awaitSettled(10 * time.Minute)

		require.Equal(f, map[string]string{"a-2": reason.HandlerPanic}, f.deadLetters())
		require.Equal(f, 3, f.crashCount())
	})
}

func TestCrash_CountingCostsTwoWritesPerMessage(t *testing.T) {
	t.Parallel()

	runFleet(t, fleetConfig{claim: guideClaim}, func(f *fleet) {
		f.send("a-1", `{}`)
		f.send("a-2", `{}`)
		f.start()
		f.awaitSettled(time.Minute)

		writesState := func(e history.Event) bool { return e.Op == history.SetSessionState && e.Effect }
		require.Equal(f, 4, f.services.History.Count(writesState))
	})
}
