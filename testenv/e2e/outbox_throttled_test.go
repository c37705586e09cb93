package e2e_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/internal/simtime"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/workertest"
)

// A throttledFleet runs whole programs in simulated time, with a store round trip of about 5 ms.
type throttledFleet struct {
	*testing.T

	env      *workertest.Env
	next     policy.Transporter
	endpoint string
	settings []string
	padding  int // bytes in each outgoing message
	stops    []func()

	throughput int
	refused    atomic.Int64

	mu         sync.Mutex
	committers []*worker.Committer
	events     map[worker.EventKind]int
	throttled  int
	// charge is the cost of the work itself, without listings and lost races.
	charge float64
	// listings is the cost of the relays' queries.
	listings float64
	// longestRest is the longest time between two relayed outboxes.
	longestRest time.Duration
	relayedAt   time.Time
}

// throttledAccounts numbers the endpoints, because azcosmos keeps caches for each.
var throttledAccounts atomic.Uint32

func withThrottledFleet(t *testing.T, f func(*throttledFleet)) {
	t.Helper()
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		env := workertest.Start(t, func(o *testenv.Options) {
			o.Entities = &servicebus.Config{Queues: []servicebus.Queue{{Name: "orders"}, {Name: "stock"}}}
		})
		n := throttledAccounts.Add(1)
		fleet := &throttledFleet{
			T:        t,
			env:      env,
			next:     env.Services.Account.Transport(),
			endpoint: fmt.Sprintf("http://127.2.%d.%d", n>>8, n&255),
			events:   map[worker.EventKind]int{},
		}
		defer time.Sleep(time.Hour) // for the timeouts of stopped programs
		defer fleet.stop()

		f(fleet)
	})
}

// Do implements [policy.Transporter].
func (f *throttledFleet) Do(r *http.Request) (*http.Response, error) {
	time.Sleep(4*time.Millisecond + rand.N(2*time.Millisecond))

	response, err := f.next.Do(r)
	if err != nil {
		return nil, err
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	listing := r.Header.Get("Content-Type") == "application/query+json"
	charge, _ := strconv.ParseFloat(response.Header.Get("x-ms-request-charge"), 64)
	switch {
	case response.StatusCode == http.StatusTooManyRequests:
		f.throttled++
	case listing:
		f.listings += charge
	case r.Method == http.MethodGet, response.StatusCode < http.StatusMultiStatus:
		f.charge += charge
	}
	return response, nil
}

// Observe implements [worker.Observer].
func (f *throttledFleet) Observe(e worker.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if e.Kind == worker.EventRelayed {
		if f.events[e.Kind] > 0 {
			f.longestRest = max(f.longestRest, time.Since(f.relayedAt))
		}
		f.relayedAt = time.Now()
	}
	f.events[e.Kind]++
}

func (f *throttledFleet) count(kind worker.EventKind) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.events[kind]
}

func (f *throttledFleet) reserveStock(context.Context, worker.Message) (worker.Effects, error) {
	body := map[string]string{"note": strings.Repeat("x", f.padding)}
	return worker.Effects{
		Documents: []worker.Document{{Type: "order", Content: []byte(`{}`)}},
		Messages:  []worker.Outgoing{worker.JSONMessage("stock", "reserve", body)},
	}, nil
}

func (f *throttledFleet) run(replica func(context.Context)) {
	ctx, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	running.Go(func() { replica(ctx) })
	f.stops = append(f.stops, func() { cancel(); running.Wait() })
}

func (f *throttledFleet) serve(c *worker.Committer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.committers = append(f.committers, c)
}

// startProgram starts a replica of a program.
func (f *throttledFleet) startProgram() {
	services := f.env.Services
	program := app.Program{
		Name:         "shop",
		Destinations: []string{"stock"},
		Setup: func(_ context.Context, env *app.Env) (worker.Handler, error) {
			env.Observe(f)
			f.serve(env.Committer)
			return worker.HandlerFunc(f.reserveStock), nil
		},
	}

	var stderr strings.Builder
	process := app.Process{
		Args: []string{"run"},
		Environ: append([]string{
			"SERVICEBUS_CONNECTION_STRING=" + services.Broker.ConnectionString("localhost"),
			"SERVICEBUS_QUEUE=" + services.Queue.Name,
			"COSMOS_ENDPOINT=" + f.endpoint,
			"COSMOS_KEY=" + services.Account.Key(),
			"COSMOS_DATABASE=" + services.Database,
			"COSMOS_CONTAINER=" + services.Container,
			"WORKER_HEALTH_ADDRESS=off",
		}, f.settings...),
		Stdin:  strings.NewReader(""),
		Stdout: io.Discard,
		Stderr: &stderr,
	}

	f.run(func(ctx context.Context) {
		ctx = simtime.With(ctx, simtime.Network{Dial: services.Dial, Transport: f})
		assert.Zero(f, app.Run(ctx, program, process), &stderr)
	})
}

// startCommitter starts a replica of a service that receives no messages.
func (f *throttledFleet) startCommitter() {
	options := f.env.StoreOptions()
	options.Transport = f
	options.InboxRecords = true
	store, err := cosmosstore.Open(f.Context(), options)
	require.NoError(f, err)

	outbox := worker.OutboxConfig{Sender: worker.NewSender(f.env.Client), Destinations: []string{"stock"}}
	committer, err := worker.NewCommitter(worker.Config{Outbox: outbox, Observer: f}, store)
	require.NoError(f, err)

	f.serve(committer)
	f.run(func(ctx context.Context) {
		committer.Run(ctx)
		assert.NoError(f, store.Close())
	})
}

func (f *throttledFleet) stop() {
	var stopping sync.WaitGroup
	for _, stop := range f.stops {
		stopping.Go(stop)
	}
	stopping.Wait()

	f.stops = nil
	f.committers = nil
}

// enqueue adds n messages. Every ten in a row have the same account.
func (f *throttledFleet) enqueue(prefix string, n int) {
	for i := range n {
		_, err := f.env.Services.Broker.Send(f.env.Services.Queue.Name, servicebus.Message{
			Properties:            &servicebus.Properties{MessageID: fmt.Sprint(prefix, i)},
			ApplicationProperties: servicebus.Map{{Key: "account", Value: fmt.Sprint(prefix, i/10)}},
			BodyKind:              servicebus.BodyData,
			Data:                  [][]byte{[]byte(`{}`)},
		})
		require.NoError(f, err)
	}
}

func (f *throttledFleet) await(kind worker.EventKind, n int) {
	f.Helper()
	reached := simulation.Await(10*time.Minute, func() bool { return f.count(kind) >= n })
	require.True(f, reached, "%d of %d %s events", f.count(kind), n, kind)
}

// leaveOutboxes commits n messages during an outage of their destination, and stops the program.
func (f *throttledFleet) leaveOutboxes(n int) {
	require.NoError(f, f.env.Services.Broker.SetStatus("stock", servicebus.SendDisabled))
	f.enqueue("early-", n)
	f.startProgram()
	f.await(worker.EventCreated, n)
	f.stop()
}

// endOutage lets the running replicas notice the outage, and then limits the store and ends the
// outage. It returns when the first outbox has been relayed.
func (f *throttledFleet) endOutage(throughput int) {
	time.Sleep(100 * time.Second)

	f.mu.Lock()
	clear(f.events)
	f.charge, f.listings = 0, 0
	f.mu.Unlock()

	f.throughput = throughput
	require.NoError(f, f.env.Services.Account.LimitThroughput(throughput))
	require.NoError(f, f.env.Services.Broker.SetStatus("stock", servicebus.Active))
	for f.count(worker.EventRelayed) == 0 {
		time.Sleep(50 * time.Millisecond)
	}
}

// request makes two requests a second, to each replica in turn, until done returns true.
func (f *throttledFleet) request(done func() bool) {
	placeOrder := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{Documents: []worker.Document{{Type: "order", Content: []byte(`{}`)}}}, nil
	})

	var requests sync.WaitGroup
	defer requests.Wait()

	for i := 0; !done(); i++ {
		require.Less(f, i, 1200, "the backlog is still there after ten minutes")

		committer := f.committers[i%len(f.committers)]
		requests.Go(func() {
			key := strconv.Itoa(i)
			request := worker.Request{
				Caller:     "client",
				Key:        key,
				Body:       []byte(`{}`),
				Properties: map[string]any{"account": key},
			}
			if _, err := committer.Commit(f.Context(), request, placeOrder); err != nil {
				f.refused.Add(1)
				f.Logf("request %d: %v", i, err)
			}
		})
		time.Sleep(500 * time.Millisecond)
	}
}

// drain makes requests until done returns true, and checks the targets for n outboxes and messages.
// The listings may take maxListings of the throughput.
//
// They have a target of their own because their number is a matter of chance: relays begin at
// random outboxes, and list again each time they meet. The ideal time is what the throughput allows
// for the work and those listings, if no race is lost.
func (f *throttledFleet) drain(n int, maxListings float64, done func() bool) {
	began := time.Now()
	f.request(done)
	available := time.Since(began).Seconds() * float64(f.throughput)

	f.mu.Lock()
	defer f.mu.Unlock()

	// A relay that has sent less than a sixth of its listing leaves the remainder to the others. With
	// more than six, all of them may do so, and nothing is sent until the first sweeps again.
	var unused float64
	if len(f.stops) > 6 {
		f.Logf("the longest rest took %v", f.longestRest.Round(time.Second))
		assert.LessOrEqual(f, f.longestRest, 90*time.Second, "the longest wait for a sweep")
		unused = f.longestRest.Seconds() * float64(f.throughput)
	}

	slowdown := (available - unused) / (f.charge + f.listings)
	listings := f.listings / available
	throttled := float64(f.throttled) / float64(n)
	f.Logf("%.3f of the ideal time, %.3f for listings, %.3f throttled requests each", slowdown, listings, throttled)

	assert.Zero(f, f.refused.Load(), "refused requests")
	assert.Zero(f, f.events[worker.EventBreakerOpened])
	assert.Zero(f, f.events[worker.EventNotReady])
	assert.LessOrEqual(f, throttled, 0.1*float64(max(2, len(f.stops)/2)), "each relay begins unpaced")
	assert.LessOrEqual(f, listings, maxListings)

	// When a fast relay leaves the rest to a slow one, that one's pacer needs up to ten seconds to
	// speed up, which is a tenth of these backlogs.
	maxSlowdown := 1.05
	if len(f.stops) > 1 {
		maxSlowdown += 0.1
	}
	assert.LessOrEqual(f, slowdown, maxSlowdown)
}

// sends returns the number of messages that have reached the destination, including copies.
func (f *throttledFleet) sends() int {
	return f.env.Services.History.Count(func(e history.Event) bool {
		return e.Op == history.Send && e.Entity == "stock" && e.Effect
	})
}

func TestThrottledRelay_LeavesRoomForRequests(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		programs, committers int
		settings             []string
		// maxListings is higher with more relays, because each lists the backlog.
		maxListings float64
	}{
		{name: "one replica", programs: 1, maxListings: 0.04},
		{name: "two replicas", programs: 2, maxListings: 0.12},
		{name: "eight replicas", programs: 8, maxListings: 0.22},
		{name: "only committers", committers: 2, maxListings: 0.12},
		{name: "programs and committers", programs: 2, committers: 2, maxListings: 0.18},
		{name: "shared partitions", programs: 2, settings: []string{"WORKER_PARTITION=property:account"}, maxListings: 0.12},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulation.Long(t)

			withThrottledFleet(t, func(f *throttledFleet) {
				const outboxes = 2000
				f.settings = tt.settings
				f.leaveOutboxes(outboxes)

				for range tt.programs {
					f.startProgram()
				}
				for range tt.committers {
					f.startCommitter()
				}

				f.endOutage(400)
				f.drain(outboxes, tt.maxListings, func() bool { return f.count(worker.EventRelayed) >= outboxes })
				require.Equal(f, outboxes, f.sends())
			})
		})
	}
}

func TestThrottledRelay_ListsLargeOutboxesSeldomDuringOutage(t *testing.T) {
	simulation.Long(t)

	withThrottledFleet(t, func(f *throttledFleet) {
		const throughput, outage = 400, 5 * time.Minute
		f.padding = 20_000
		f.leaveOutboxes(1000)

		require.NoError(f, f.env.Services.Account.LimitThroughput(throughput))
		for range 3 {
			f.startProgram()
		}
		time.Sleep(5 * time.Second)

		began := time.Now()
		f.request(func() bool { return time.Since(began) > outage })
		f.stop()

		share := f.listings / (throughput * outage.Seconds())
		f.Logf("the listings took %.2f of the throughput", share)
		assert.Less(f, share, 0.4)
		assert.Zero(f, f.count(worker.EventBreakerOpened))

		// A page of 4 MB costs more than a second's throughput, so a request that meets the pages of
		// several relays can still be refused.
		const requests = 2 * int(outage/time.Second)
		assert.Less(f, int(f.refused.Load()), requests/20, "refused requests")
	})
}

// The shares are those of one replica's pacer. A second replica would give all of its tokens to
// messages while its relay waits for the next sweep, which can take as long as this backlog.
func TestThrottledRelay_SharesWithIncomingMessages(t *testing.T) {
	simulation.Long(t)

	withThrottledFleet(t, func(f *throttledFleet) {
		const each = 1000
		f.leaveOutboxes(each)
		f.startProgram()
		f.endOutage(400)
		f.enqueue("late-", each)

		behind := 0 // the progress of the slower backlog, while the other lasts
		f.drain(2*each, 0.04, func() bool {
			relayed, created := f.count(worker.EventRelayed), f.count(worker.EventCreated)
			if max(relayed, created) < each*9/10 {
				behind = min(relayed, created)
			}
			return min(relayed, created) >= each
		})
		f.Logf("the slower backlog had reached %d", behind)
		require.Greater(f, behind, each*2/3)
	})
}

func TestThrottledRelay_StopLeavesWaitingOutboxesUntouched(t *testing.T) {
	withThrottledFleet(t, func(f *throttledFleet) {
		const outboxes = 80
		f.leaveOutboxes(outboxes)
		f.startProgram()
		f.endOutage(60)

		f.request(func() bool { return f.count(worker.EventRelayed) >= outboxes/2 })
		require.Zero(f, f.refused.Load(), "refused requests")

		began := time.Now()
		f.stop()
		require.Less(f, time.Since(began), 3*time.Second)
		require.Less(f, f.sends(), outboxes, "some were waiting for a token")

		f.startProgram()
		f.await(worker.EventRelayed, outboxes)
		require.Equal(f, outboxes, f.sends())
	})
}
