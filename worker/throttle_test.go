package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workertest"
)

// A throttledStore runs workers against the Cosmos DB emulator, with a round trip of about 5 ms.
type throttledStore struct {
	*testing.T

	env     *workertest.Env
	config  worker.Config
	handler worker.Handler
	// partitioned is true if config names a partition source.
	partitioned bool
	next        policy.Transporter
	// bucket, if not nil, throttles requests before they reach the emulator.
	bucket *tokenBucket

	throttled atomic.Int64
	stops     []func()

	mu        sync.Mutex
	events    map[worker.EventKind]int
	createdAt map[string]time.Time // by message ID
}

// A tokenBucket is a limit that refills continuously, unlike the emulator's. Azure does not
// document which it uses.
type tokenBucket struct {
	perSecond float64
	hint      time.Duration
	partition string // the only one that is limited, or ""

	mu      sync.Mutex
	used    float64
	countAt time.Time
}

// smallCreate is the charge for creating a small document, in request units.
const smallCreate = 5

func (b *tokenBucket) limits(r *http.Request) bool {
	key := r.Header.Get("x-ms-documentdb-partitionkey")
	return key != "" && strings.Contains(key, b.partition)
}

// take spends the charge of a small create. The true charge is known only from the response.
func (b *tokenBucket) take(r *http.Request) bool {
	if !b.limits(r) {
		return true
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	b.used = max(b.used-b.perSecond*time.Since(b.countAt).Seconds(), 0)
	b.countAt = time.Now()
	if b.used+smallCreate > b.perSecond {
		return false
	}

	b.used += smallCreate
	return true
}

func (b *tokenBucket) spend(requestUnits float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += requestUnits
}

func withThrottledStore(t *testing.T, f func(s *throttledStore)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &throttledStore{
			T:         t,
			env:       workertest.Start(t),
			handler:   worker.HandlerFunc(order),
			events:    map[worker.EventKind]int{},
			createdAt: map[string]time.Time{},
		}
		s.next = s.env.StoreOptions().Transport
		defer s.stop()

		f(s)
	})
}

// Do implements policy.Transporter.
func (s *throttledStore) Do(r *http.Request) (*http.Response, error) {
	time.Sleep(4*time.Millisecond + rand.N(2*time.Millisecond))

	if s.bucket != nil && !s.bucket.take(r) {
		s.throttled.Add(1)
		header := http.Header{"X-Ms-Retry-After-Ms": {strconv.FormatInt(s.bucket.hint.Milliseconds(), 10)}}
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: header, Body: http.NoBody, Request: r}, nil
	}

	response, err := s.next.Do(r)
	if err == nil && response.StatusCode == http.StatusTooManyRequests {
		s.throttled.Add(1)
	}
	if err == nil && s.bucket != nil && s.bucket.limits(r) {
		charge, _ := strconv.ParseFloat(response.Header.Get("x-ms-request-charge"), 64)
		s.bucket.spend(charge - smallCreate)
	}
	return response, err
}

// Observe implements [worker.Observer].
func (s *throttledStore) Observe(e worker.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.events[e.Kind]++
	if e.Kind == worker.EventCreated {
		s.createdAt[e.MessageID] = time.Now()
	}
}

func (s *throttledStore) count(kind worker.EventKind) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.events[kind]
}

func (s *throttledStore) limit(requestUnits int) {
	require.NoError(s, s.env.Services.Account.LimitThroughput(requestUnits))
}

func (s *throttledStore) open() *cosmosstore.Store {
	options := s.env.StoreOptions()
	options.Transport = s
	options.InboxRecords = s.config.Claim.Lease > 0 || s.partitioned

	store, err := cosmosstore.Open(s.Context(), options)
	require.NoError(s, err)
	s.Cleanup(func() { _ = store.Close() })
	return store
}

// enqueue adds messages to each of the accounts in turn. Their IDs begin with the account.
func (s *throttledStore) enqueue(n int, accounts ...string) {
	for i := range n {
		account := accounts[i%len(accounts)]
		_, err := s.env.Services.Broker.Send(s.env.Services.Queue.Name, servicebus.Message{
			Properties:            &servicebus.Properties{MessageID: fmt.Sprint(account, "-", i)},
			ApplicationProperties: servicebus.Map{{Key: "account", Value: account}},
			BodyKind:              servicebus.BodyData,
			Data:                  [][]byte{[]byte(`{}`)},
		})
		require.NoError(s, err)
	}
}

func (s *throttledStore) start(replicas int) {
	s.config.Observer = s
	for range replicas {
		w, err := worker.New(s.config, s.env.Broker(), s.open(), s.handler)
		require.NoError(s, err)

		ctx, cancel := context.WithCancel(s.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = w.Run(ctx) })
		s.stops = append(s.stops, func() { cancel(); running.Wait() })
	}
}

func (s *throttledStore) stop() {
	for _, stop := range s.stops {
		stop()
	}
}

// drain returns how long it takes until n messages are committed, each in its first delivery and
// without an outage.
func (s *throttledStore) drain(n int) time.Duration {
	began := time.Now()
	for s.count(worker.EventCreated) < n && time.Since(began) < 10*time.Minute {
		time.Sleep(50 * time.Millisecond)
	}

	took := time.Since(began)
	redelivered := s.env.Services.History.Count(func(e history.Event) bool {
		return e.Op == history.Lock && e.Delivery > 1
	})
	s.Logf("%v, %.2f throttled requests per message, %d openings, %d redeliveries, %d retries", took,
		float64(s.throttled.Load())/float64(n), s.count(worker.EventBreakerOpened), redelivered,
		s.count(worker.EventRetried))

	require.Equal(s, n, s.count(worker.EventCreated))
	require.Zero(s, s.count(worker.EventBreakerOpened))
	require.Zero(s, redelivered)
	return took
}

// claim makes the handler a claimed one with a single external call.
func (s *throttledStore) claim(lease time.Duration, call func(worker.Message)) {
	s.config.Claim.Lease = lease
	s.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (bool, error) {
			call(m)
			return true, nil
		})
		if err != nil {
			return worker.Effects{}, err
		}
		return order(ctx, m)
	})
}

// Package pace tries more hints, without the emulators.
func TestThrottling_SlowsTheWorker(t *testing.T) {
	simulation.Long(t)

	// A claimed message writes its claim, the intent and result of its call, and its commit.
	const claimed = smallCreate + 10 + 10 + 15

	for _, c := range []struct {
		replicas, requestUnits, messages, charge int
		// atFirst is the number of 429s that are allowed besides. Every slot takes a claim before the
		// first 429, and those messages then compete for several seconds.
		atFirst int
	}{
		{replicas: 1, requestUnits: 1000, messages: 1000, charge: smallCreate},
		{replicas: 10, requestUnits: 1000, messages: 2000, charge: smallCreate},
		{replicas: 1, requestUnits: 1000, messages: 300, charge: claimed},
		{replicas: 10, requestUnits: 1000, messages: 1000, charge: claimed, atFirst: 5 * 10 * 16},
	} {
		for _, hint := range []time.Duration{0, 3 * time.Millisecond, 500 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d replicas, %d RU a message, hint %v", c.replicas, c.charge, hint), func(t *testing.T) {
				withThrottledStore(t, func(s *throttledStore) {
					if hint == 0 {
						s.limit(c.requestUnits) // whose hint is the rest of the second
					} else {
						s.bucket = &tokenBucket{perSecond: float64(c.requestUnits), hint: hint}
					}
					if c.charge == claimed {
						s.claim(time.Minute, func(worker.Message) { time.Sleep(20 * time.Millisecond) })
					}

					s.enqueue(c.messages, "a")
					s.start(c.replicas)
					ideal := time.Duration(c.messages*c.charge) * time.Second / time.Duration(c.requestUnits)
					require.LessOrEqual(s, s.drain(c.messages), ideal*11/10)
					require.LessOrEqual(s, s.throttled.Load(), int64(c.messages/5+c.atFirst))

					var spent float64
					for _, e := range s.env.Services.History.Events() {
						spent += e.Charge
					}
					require.GreaterOrEqual(s, spent, float64(c.messages*c.charge), "the ideal is too long")
				})
			})
		}
	}
}

// The messages in flight need more request units than the store has in a whole store timeout.
func TestThrottling_OutlastsTheStoreTimeout(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.config.Concurrency = 100
		s.limit(50)

		s.enqueue(600, "a")
		s.start(3)
		require.LessOrEqual(s, s.drain(600), 90*time.Second, "the ideal is a minute")
		require.Zero(s, s.count(worker.EventOwn), "a write was thought to be lost")
	})
}

func TestThrottling_IsLoggedOnceAMinute(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		var log strings.Builder
		s.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.limit(10)

		s.enqueue(180, "a") // for 90 seconds
		s.start(1)
		s.drain(180)
		s.stop()

		require.Equal(s, 2, strings.Count(log.String(), "store_throttled"))
		require.Regexp(s, `(?s)event=store_throttled count=1 .*event=store_throttled count=\d\d+ `, log.String())
	})
}

func TestThrottling_HotPartitionLetsOthersPass(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.config = inPartition(s.T)
		s.partitioned = true
		s.bucket = &tokenBucket{perSecond: 200, hint: 20 * time.Millisecond, partition: "hot"}

		began := time.Now()
		s.enqueue(800, "hot", "cold", "hot", "cool")
		s.start(1)
		require.LessOrEqual(s, s.drain(800), 22*time.Second)
		require.LessOrEqual(s, s.throttled.Load(), int64(800/5))

		for id, at := range s.createdAt {
			if !strings.HasPrefix(id, "hot") {
				require.Less(s, at.Sub(began), 4*time.Second, id)
			}
		}
	})
}

func TestThrottling_KeepsClaims(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.config.StoreTimeout = 4 * time.Second
		s.config.Concurrency = 32
		s.limit(200)

		var calls atomic.Int64
		var calledAt sync.Map // by message ID, which is also the partition
		s.claim(12*time.Second, func(m worker.Message) {
			calls.Add(1)
			calledAt.Store(strconv.Quote(m.MessageID), time.Now())
			if strings.HasSuffix(m.MessageID, "0") {
				time.Sleep(30 * time.Second)
			}
		})

		s.enqueue(200, "a")
		s.start(2)
		s.drain(200)
		require.EqualValues(s, 200, calls.Load())

		written, renewed := map[string]time.Time{}, 0
		for _, e := range s.env.Services.History.Events() {
			if len(e.Writes) == 0 {
				continue
			}

			// Until its call, a message may release its claim and take another.
			if at, ok := calledAt.Load(e.Partition); ok && e.At.After(at.(time.Time)) {
				renewed++
				require.Less(s, e.At.Sub(written[e.Partition]), s.config.Claim.Lease, "%s lost its claim", e.Partition)
			}
			written[e.Partition] = e.At
		}
		require.Greater(s, renewed, 200)
	})
}

func TestThrottling_OfEverythingIsAnOutage(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.bucket = &tokenBucket{perSecond: 1000, hint: 20 * time.Millisecond}
		setLimit := func(requestUnits float64) {
			s.bucket.mu.Lock()
			defer s.bucket.mu.Unlock()
			s.bucket.perSecond = requestUnits
		}

		s.enqueue(1000, "a")
		s.start(1)
		time.Sleep(time.Second)

		setLimit(0)
		time.Sleep(15 * time.Second)
		require.Equal(s, 1, s.count(worker.EventBreakerOpened))

		setLimit(1e6)
		for s.count(worker.EventBreakerClosed) == 0 {
			time.Sleep(time.Second)
		}

		time.Sleep(5 * time.Second)
		require.Greater(s, s.count(worker.EventCreated), 900, "the outage must not leave a low rate behind")
	})
}

func TestThrottling_StopsWithinTheDrain(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.config.Concurrency = 64
		s.config.DrainTimeout = 12 * time.Second
		s.limit(20)

		s.enqueue(300, "a")
		s.start(1)
		time.Sleep(20 * time.Second)

		began := time.Now()
		s.stop()
		require.Less(s, time.Since(began), s.config.DrainTimeout)

		synctest.Wait()
		counts, err := s.env.Services.Broker.Counts(s.env.Services.Queue.Name)
		require.NoError(s, err)
		require.Equal(s, 300, counts.Active+s.count(worker.EventCreated), "%+v", counts)
	})
}

func TestThrottling_ReturnsWaitingClaimedMessagesAtOnce(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		var calls atomic.Int64
		s.claim(time.Minute, func(worker.Message) { calls.Add(1) })
		s.bucket = &tokenBucket{perSecond: 80, hint: 20 * time.Millisecond} // two messages a second

		s.enqueue(300, "a")
		s.start(1)
		time.Sleep(30 * time.Second)

		// Of the 16 messages in the slots, all but a few are waiting for a token.
		go s.stop()
		time.Sleep(100 * time.Millisecond)
		require.GreaterOrEqual(s, s.count(worker.EventAbandoned), 10)

		s.stop()
		require.EqualValues(s, s.count(worker.EventCreated), calls.Load())

		synctest.Wait()
		counts, err := s.env.Services.Broker.Counts(s.env.Services.Queue.Name)
		require.NoError(s, err)
		require.Equal(s, 300, counts.Active+s.count(worker.EventCreated), "%+v", counts)
	})
}

func TestThrottling_LetsRequestsPassTheBacklog(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		s.bucket = &tokenBucket{perSecond: 400, hint: 3 * time.Millisecond}
		committer, err := worker.NewCommitter(s.config, s.open())
		require.NoError(s, err)
		defer committer.Close()

		commit := func(key int) error {
			request := worker.Request{Caller: "shop", Key: strconv.Itoa(key), Body: []byte(`{}`)}
			_, err := committer.Commit(s.Context(), request, s.handler)
			return err
		}

		s.enqueue(600, "a")
		s.start(3)
		for key := range 50 {
			began := time.Now()
			require.NoError(s, commit(key))
			require.Less(s, time.Since(began), 3*time.Second)
			time.Sleep(100 * time.Millisecond)
		}
		s.drain(600)
		s.stop()

		s.bucket = &tokenBucket{hint: 700 * time.Millisecond}
		began := time.Now()
		unavailable := &worker.UnavailableError{}
		require.ErrorAs(s, commit(50), &unavailable)
		require.Equal(s, 700*time.Millisecond, unavailable.RetryAfter)
		require.False(s, unavailable.Ambiguous)
		require.Less(s, time.Since(began), 6*time.Second)
	})
}

func TestThrottling_RepeatsQueriesAndBatchesAndCountsThem(t *testing.T) {
	withThrottledStore(t, func(s *throttledStore) {
		reader := sdkmetric.NewManualReader()
		s.config = inPartition(s.T)
		s.config.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
		s.partitioned = true
		s.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if _, err := worker.Query[map[string]any](ctx, m, "c.type = 'order'"); err != nil {
				return worker.Effects{}, err
			}
			return order(ctx, m)
		})

		s.start(1)
		time.Sleep(time.Second)
		inBatch := fault.Action{Kind: fault.Refuse, Status: 207, Body: `[{"statusCode":424},{"statusCode":429}]`}
		s.env.Services.Faults.Add(
			fault.On(history.QueryDocuments).Times(5).Before(fault.Throttle(time.Millisecond)),
			fault.On(history.ExecuteBatch).Times(2).Before(inBatch),
		)

		s.enqueue(1, "a")
		require.Less(s, s.drain(1), 3*time.Second)

		var collected metricdata.ResourceMetrics
		require.NoError(s, reader.Collect(s.Context(), &collected))
		metrics := collected.ScopeMetrics[0].Metrics
		i := slices.IndexFunc(metrics, func(m metricdata.Metrics) bool {
			return m.Name == "orderworker.store.throttled"
		})
		require.EqualValues(s, 7, metrics[i].Data.(metricdata.Sum[int64]).DataPoints[0].Value)
	})
}
