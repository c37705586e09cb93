package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// provider is a fake payment provider. It deduplicates by idempotency key unless keyless is set.
type provider struct {
	mu      sync.Mutex
	keyless bool
	latency time.Duration
	ledger  []charge
	hook    func(after bool) // called before and after each effect
	random  *rand.Rand       // if set, drops some responses
	calls   int
}

type charge struct {
	message string
	attempt int
}

var errNoResponse = errors.New("no response from the provider")

// charge charges a card. A killed worker can neither charge nor receive the response.
func (p *provider) charge(ctx context.Context, m worker.Message, alive func() bool) error {
	p.mu.Lock()
	latency := p.latency
	p.mu.Unlock()

	if latency > 0 {
		select {
		case <-time.After(latency):
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	p.runHook(false)
	if !alive() {
		return errKilled
	}

	p.mu.Lock()
	p.calls++
	if p.keyless || p.chargesLocked(m.IdempotencyKey("charge")) == 0 {
		p.ledger = append(p.ledger, charge{m.IdempotencyKey("charge"), m.Claim.Attempt})
	}

	lost := p.random != nil && p.random.IntN(5) == 0
	p.mu.Unlock()
	p.runHook(true)
	if lost || !alive() {
		return errNoResponse
	}

	return nil
}

func (p *provider) runHook(after bool) {
	p.mu.Lock()
	hook := p.hook
	p.mu.Unlock()
	if hook != nil {
		hook(after)
	}
}

// update runs f under the provider's lock.
func (p *provider) update(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *provider) chargesLocked(key string) int {
	n := 0
	for _, c := range p.ledger {
		if c.message == key {
			n++
		}
	}
	return n
}

func (p *provider) callCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls
}

// charges returns how often a message was charged.
func (p *provider) charges(id string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.chargesLocked(id + "~part.charge")
}

// payer charges a card for each message and stores the payment and its receipt.
type payer struct {
	provider *provider
	alive    func() bool

	mu       sync.Mutex
	attempts []int
	doubts   int
}

// runs returns the attempt number of each run, and how many runs had Claim.Previous set.
func (h *payer) runs() (attempts []int, doubts int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.attempts), h.doubts
}

func (h *payer) ran() []int {
	attempts, _ := h.runs()
	return attempts
}

// Handle implements [worker.Handler].
func (h *payer) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	h.mu.Lock()
	h.attempts = append(h.attempts, m.Claim.Attempt)
	if m.Claim.Previous {
		h.doubts++
	}

	h.mu.Unlock()
	if err := h.provider.charge(ctx, m, h.alive); err != nil {
		return worker.Effects{}, worker.InDoubt(err)
	}

	e := worker.Create(worker.Document{Type: "payment", Content: m.Body}, worker.Document{
		Name:    "receipt",
		Type:    "receipt",
		Content: []byte(`{"sent":false}`),
	})

	if m.Claim.Attempt > 0 { // an outcome needs an inbox record
		e.Outcome = fmt.Appendf(nil, `{"attempt":%d}`, m.Claim.Attempt)
	}

	return e, nil
}

const claimLease = 40 * time.Second

// startPayer starts a worker with claims.
func (w *env) startPayer(p *provider, policy worker.ClaimPolicy, adjust ...func(*worker.Config)) (*runner, *payer) {
	w.t.Helper()
	var r *runner
	started := make(chan struct{})
	h := &payer{provider: p, alive: func() bool { <-started; return !r.gate.isCut() }}
	r = w.startWith(h, nil, append([]func(*worker.Config){func(c *worker.Config) {
		c.Claim = worker.ClaimConfig{Lease: claimLease, OnExpired: policy}
	}}, adjust...)...)

	close(started)
	return r, h
}

// expectClaims configures the store and the final checks for claimed messages.
func (w *env) expectClaims() {
	w.records = true
	w.skipAudit = true
	w.expect.Reasons = []string{"ClaimExpired"}
	w.expect.Changes = func(id string) history.Change {
		if strings.HasSuffix(id, "~part.inbox-record") {
			return history.Freely
		}
		return history.Never
	}

	w.expect.Guard = func(id string) (string, bool) {
		base, part, _ := strings.Cut(id, "~part.")
		return base, part == "receipt"
	}
}

// verifyPayments returns the number of stored payments. It asserts that each message was either
// stored and charged once, or dead-lettered and charged at most once.
func (w *env) verifyPayments(p *provider, ids ...string) (payments int) {
	w.t.Helper()
	dead := map[string]bool{}
	causes := map[string]string{}
	for _, d := range w.deadLetters() {
		dead[d.Key] = true
		causes[d.Key] = d.DeadLetterReason + ": " + d.DeadLetterErrorDescription
	}

	for _, id := range ids {
		n := p.charges(id)
		_, payment := w.Account.Document(w.Database, w.Container, id)
		_, receipt := w.Account.Document(w.Database, w.Container, id+"~part.receipt")
		require.Equal(w.t, payment, receipt, "payment and receipt of %s", id)

		if payment {
			payments++
			require.Equal(w.t, 1, n, "charges for stored message %s", id)
			require.False(w.t, dead[id] && !p.keyless, "%s is stored and dead-lettered: %s", id, causes[id])
			continue
		}

		require.True(w.t, dead[id], "%s is neither stored nor dead-lettered", id)
		require.LessOrEqual(w.t, n, 1, "charges for dead letter %s", id)
	}

	return payments
}

// killAt kills a worker at the nth occurrence of op, which is a history operation or "provider".
func (w *env) killAt(victim *runner, p *provider, op string, n int, after bool) {
	kill := fault.Call(func() { victim.kill() })
	if op == "provider" {
		seen := 0
		p.update(func() {
			p.hook = func(a bool) {
				if a == after {
					seen++
					if seen == n {
						victim.kill()
					}
				}
			}
		})
		return
	}

	rule := fault.On(op).Nth(n)
	if op == history.CreateDocument { // do not match the write probe
		rule.Key("1~part.inbox-record")
	}

	if after {
		w.Faults.Add(rule.After(kill))
	} else {
		w.Faults.Add(rule.Before(dropRequest(kill)))
	}
}

// claimSteps are the receive, claim, charge, commit and settlement of a claimed message.
var claimSteps = []struct {
	op string
	n  int
}{{history.Lock, 1}, {history.CreateDocument, 1}, {"provider", 1}, {history.ExecuteBatch, 1}, {history.Complete, 1}}

func TestClaim_CrashAtEveryStep(t *testing.T) {
	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		for _, s := range claimSteps {
			for _, after := range []bool{false, true} {
				t.Run(fmt.Sprintf("policy %d, %s %d after %v", policy, s.op, s.n, after), func(t *testing.T) {
					inBubble(t, testenv.Options{}, func(w *env) {
						w.expectClaims()
						p := &provider{keyless: policy == worker.Intervene, latency: time.Second}
						victim, _ := w.startPayer(p, policy)
						w.killAt(victim, p, s.op, s.n, after)
						w.send(order("1", `{"amount":40}`))
						w.waitFor(time.Minute, "the worker to die", func() bool { return victim.gate.isCut() })
						w.startPayer(p, policy)
						w.waitDrained(10 * time.Minute)
						payments := w.verifyPayments(p, "1")
						if policy == worker.TakeOver {
							require.Equal(t, 1, payments)
						}
					})
				})
			}
		}
	}
}

func TestClaim_CrashDuringTakeover(t *testing.T) {
	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		for n := 1; n <= 12; n++ {
			for _, after := range []bool{false, true} {
				t.Run(fmt.Sprintf("policy %d, operation %d after %v", policy, n, after), func(t *testing.T) {
					inBubble(t, testenv.Options{}, func(w *env) {
						w.expectClaims()
						p := &provider{keyless: policy == worker.Intervene}
						victim, _ := w.startPayer(p, policy)
						w.killAt(victim, p, "provider", 1, true)
						w.send(order("1", `{"amount":40}`))
						w.waitFor(time.Minute, "the first worker to die", func() bool { return victim.gate.isCut() })
						p.update(func() { p.hook = nil })
						second, _ := w.startPayer(p, policy)
						w.killAt(second, p, "cosmosdb.*", n, after)
						time.Sleep(5 * time.Minute)
						w.Faults.Clear()
						w.startPayer(p, policy)
						w.waitDrained(10 * time.Minute)

						payments := w.verifyPayments(p, "1")
						require.Equal(t, policy == worker.TakeOver, payments == 1)
						require.Equal(t, 1, p.charges("1"))
					})
				})
			}
		}
	}
}

func TestClaim_ConcurrentDuplicatesWait(t *testing.T) {
	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		for _, copies := range []int{2, 50} {
			t.Run(fmt.Sprintf("policy %d, %d copies", policy, copies), func(t *testing.T) {
				inBubble(t, testenv.Options{}, func(w *env) {
					w.expectClaims()
					w.Faults.Add(fault.On(history.CreateDocument).Always().Before(fault.Wait(time.Second)))
					p := &provider{keyless: true, latency: 3 * time.Minute}
					for range copies {
						w.send(order("1", `{"amount":40}`))
					}

					created, duplicates := 0, 0
					var workers []*runner
					for range 4 {
						r, _ := w.startPayer(p, policy, func(c *worker.Config) { c.HandlerTimeout = 10 * time.Minute })
						workers = append(workers, r)
					}

					w.waitDrained(10 * time.Minute)
					for _, r := range workers {
						r.stopAndWait()
						created += r.saw(worker.EventCreated)
						duplicates += r.saw(worker.EventDuplicate)
						require.Zero(t, r.saw(worker.EventBreakerOpened))
						require.Zero(t, r.saw(worker.EventAbandoned))
					}

					require.Equal(t, 1, created)
					require.Equal(t, copies-1, duplicates)
					require.Equal(t, 1, w.verifyPayments(p, "1"))
					require.Equal(t, 1, p.callCount())
				})
			})
		}
	}
}

var timestampPattern = regexp.MustCompile(`"_ts":(\d+)`)

// skewedTransport simulates a local clock that is behind by d, by adding d to store timestamps.
type skewedTransport struct {
	*gateway
	d time.Duration
}

// Do implements policy.Transporter.
func (s skewedTransport) Do(r *http.Request) (*http.Response, error) {
	resp, err := s.gateway.Do(r)
	if err != nil || s.d == 0 {
		return resp, err
	}
	if at, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		resp.Header.Set("Date", at.Add(s.d).UTC().Format(http.TimeFormat))
	}

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}

	body = timestampPattern.ReplaceAllFunc(body, func(m []byte) []byte {
		ts, _ := strconv.ParseInt(string(m[len(`"_ts":`):]), 10, 64)
		return fmt.Appendf(nil, `"_ts":%d`, ts+int64(s.d/time.Second))
	})
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.ContentLength = int64(len(body))
	return resp, nil
}

// Despite clock skew, a duplicate waits while the claim holder lives and takes over one lease after
// it dies.
func TestClaim_LeaseUsesStoreClock(t *testing.T) {
	for _, skews := range [][2]time.Duration{
		{0, 0},
		{10 * time.Minute, -10 * time.Minute},
		{-10 * time.Minute, 10 * time.Minute},
	} {
		t.Run(fmt.Sprint(skews), func(t *testing.T) {
			inBubble(t, testenv.Options{}, func(w *env) {
				w.expectClaims()
				p := &provider{keyless: true, latency: 5 * time.Minute}
				start := func(d time.Duration) (*runner, *payer) {
					w.skew = d
					return w.startPayer(p, worker.TakeOver, func(c *worker.Config) {
						c.HandlerTimeout = 10 * time.Minute
					})
				}

				first, _ := start(skews[0])
				w.send(order("1", `{"amount":40}`))
				w.waitFor(time.Minute, "the claim", func() bool {
					return w.count(history.CreateDocument, "1~part.inbox-record", true) == 1
				})

				_, second := start(skews[1])
				w.send(order("1", `{"amount":40}`))
				time.Sleep(4 * time.Minute)
				require.Empty(t, second.ran(), "the first worker still holds the claim")

				first.kill()
				died := time.Now()
				p.update(func() { p.latency = 0 })
				w.waitFor(time.Hour, "the payment", func() bool { return p.charges("1") == 1 })

				require.Less(t, time.Since(died), claimLease+30*time.Second)
				require.Greater(t, time.Since(died), claimLease/2)
				w.waitDrained(10 * time.Minute)

				require.Equal(t, []int{2}, second.ran())
				require.Equal(t, 1, w.verifyPayments(p, "1"))
			})
		})
	}
}

// Loses the request or response of each claim write. A worker that failed to recognise its own
// write would need a second attempt.
func TestClaim_RecognisesOwnWrites(t *testing.T) {
	for _, tt := range []struct {
		name, op, key string
		n             int

		attempts []int
	}{
		{"the claim", history.CreateDocument, "1~part.inbox-record", 1, []int{1}},
		{"a renewal", history.ExecuteBatch, "1~part.inbox-record", 1, []int{1}},
		{"the last renewal", history.ExecuteBatch, "1~part.inbox-record", 7, []int{1}},
		{"the completion", history.ExecuteBatch, "1", 1, []int{1}},
	} {
		for _, after := range []bool{false, true} {
			for name, a := range map[string]fault.Action{
				"dropped": fault.DropReply(),
				"silent":  {Kind: fault.Silence},
				"503":     fault.Reply(503, 0),
				"408":     fault.Reply(408, 0),
			} {
				t.Run(fmt.Sprintf("%s, %s, after %v", tt.name, name, after), func(t *testing.T) {
					inBubble(t, testenv.Options{}, func(w *env) {
						w.expectClaims()
						rule := fault.On(tt.op).Key(tt.key).Nth(tt.n)
						if after {
							w.Faults.Add(rule.After(a))
						} else {
							w.Faults.Add(rule.Before(a))
						}

						p := &provider{keyless: true, latency: 100 * time.Second}
						_, h := w.startPayer(p, worker.Intervene)
						w.send(order("1", `{"amount":40}`))
						w.waitDrained(10 * time.Minute)
						require.Equal(t, tt.attempts, h.ran())
						require.Equal(t, 1, w.verifyPayments(p, "1"))
						require.Equal(t, 1, w.Faults.Applied())
					})
				})
			}
		}
	}
}

func TestClaim_LostReleaseIsNotInDoubt(t *testing.T) {
	for _, after := range []bool{false, true} {
		inBubble(t, testenv.Options{}, func(w *env) {
			w.expectClaims()
			rule := fault.On(history.ExecuteBatch).Key("1~part.inbox-record")
			if after {
				w.Faults.Add(rule.After(fault.DropReply()))
			} else {
				w.Faults.Add(rule.Before(fault.DropReply()))
			}

			var mu sync.Mutex
			var attempts []int
			w.startWith(worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
				mu.Lock()
				defer mu.Unlock()
				attempts = append(attempts, m.Claim.Attempt)
				if len(attempts) == 1 {
					return worker.Effects{}, errors.New("declined for now")
				}

				require.False(t, m.Claim.Previous)
				return worker.Create(worker.Document{Type: "payment", Content: m.Body}), nil
			}), nil, func(c *worker.Config) {
				c.Claim = worker.ClaimConfig{Lease: claimLease, OnExpired: worker.Intervene}
			})

			w.send(order("1", `{"amount":40}`))
			w.waitDrained(time.Minute)
			mu.Lock()
			defer mu.Unlock()

			require.Equal(t, []int{1, 2}, attempts)
			require.Empty(t, w.deadLetters())
		})
	}
}

// The first worker loses the store until another takes over, and reconnects at various times.
func TestClaim_SupersededWorkerCannotCommit(t *testing.T) {
	for _, outage := range []time.Duration{90 * time.Second, 2 * time.Minute, 5 * time.Minute} {
		t.Run(outage.String(), func(t *testing.T) {
			inBubble(t, testenv.Options{}, func(w *env) {
				w.expectClaims()
				slow, fast := &provider{latency: 4 * time.Minute}, &provider{latency: time.Minute}
				first, h := w.startPayer(slow, worker.TakeOver, func(c *worker.Config) {
					c.HandlerTimeout = 10 * time.Minute
					c.Concurrency = 1
				})

				w.send(order("1", `{"amount":40}`))
				w.waitFor(time.Minute, "the claim", func() bool { return len(h.ran()) == 1 })
				first.gate.storeDown.Store(true)
				w.send(order("1", `{"amount":40}`))
				_, second := w.startPayer(fast, worker.TakeOver)
				time.Sleep(outage)
				first.gate.storeDown.Store(false)
				w.waitDrained(20 * time.Minute)

				require.Equal(t, []int{2}, second.ran())
				require.Equal(t, 1, w.verifyPayments(fast, "1"))
				record, err := first.store.Find(w.t.Context(), "", "1")
				require.NoError(t, err)
				require.JSONEq(t, `{"attempt":2}`, string(record.Outcome), "the first worker's result is discarded")
				require.Equal(t, 1, w.History.Count(func(e history.Event) bool {
					return e.Op == history.ExecuteBatch && e.Effect && e.Key == "1"
				}))
			})
		})
	}
}

func TestClaim_ChargesOnceUnderRandomFaults(t *testing.T) {
	for n := range max(1, seedCount()/4) {
		seed := *firstSeed + uint64(n)
		for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
			t.Run(fmt.Sprintf("%d, policy %d", seed, policy), func(t *testing.T) {
				t.Parallel()

				o := testenv.Options{
					Faults: fault.Seed(seed, randomFaults()...),
					Adjust: func(q *servicebus.Queue) { q.MaxDeliveryCount = 100 },
				}

				inBubble(t, o, func(w *env) {
					w.seed = seed
					w.expectClaims()
					rng := rand.New(rand.NewPCG(seed, 11))
					p := &provider{
						keyless: policy == worker.Intervene,
						latency: time.Duration(rng.IntN(50)) * time.Second,
						random:  rand.New(rand.NewPCG(seed, 13)),
					}

					start := func() *runner { r, _ := w.startPayer(p, policy); return r }
					alive := []*runner{start(), start()}
					var ids []string
					for range 5 {
						for range 1 + rng.IntN(3) {
							ids = append(ids, fmt.Sprint(len(ids)))
							for range 1 + rng.IntN(3) {
								w.send(order(ids[len(ids)-1], `{"amount":40}`))
							}
						}

						time.Sleep(time.Duration(rng.IntN(90_000)) * time.Millisecond)
						if i := rng.IntN(2); rng.IntN(2) == 0 {
							alive[i].kill()
							alive[i] = start()
						}
					}

					w.Faults.Clear()
					p.update(func() { p.random = nil })
					start()
					w.waitDrained(3 * time.Hour)
					payments := w.verifyPayments(p, ids...)
					if policy == worker.TakeOver {
						require.Equal(t, len(ids), payments)
					}
				})
			})
		}
	}
}

// When a handler is interrupted but its process survives, the next worker sees the claim as in
// doubt without waiting for the lease.
func TestClaim_InterruptedHandlerEndsLease(t *testing.T) {
	const long = 20 * time.Minute
	for name, end := range map[string]func(w *env, r *runner){
		"the worker stops": func(_ *env, r *runner) { r.stop() },
		"the lock is lost": func(w *env, _ *runner) {
			w.Faults.Add(fault.On(history.Renew).Before(fault.Reject("com.microsoft:message-lock-lost")))
		},
		"the handler times out": func(*env, *runner) {},
	} {
		for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
			t.Run(fmt.Sprintf("%s, policy %d", name, policy), func(t *testing.T) {
				inBubble(t, testenv.Options{}, func(w *env) {
					w.expectClaims()
					p, quick := &provider{latency: long}, &provider{}
					longLease := func(c *worker.Config) { c.Claim.Lease = long }
					first, h := w.startPayer(p, policy, longLease, func(c *worker.Config) {
						c.HandlerTimeout = 90 * time.Second
						c.DrainTimeout = time.Second
					})

					w.send(order("1", `{"amount":40}`))
					w.waitFor(time.Minute, "the handler", func() bool { return len(h.ran()) == 1 })
					_, second := w.startPayer(quick, policy, longLease)
					end(w, first)
					time.Sleep(100 * time.Second)
					first.stop()
					w.waitDrained(5 * time.Minute)

					if policy == worker.Intervene {
						require.Len(t, w.deadLetters(), 1)
						require.Empty(t, second.ran())
						return
					}

					attempts, doubts := second.runs()
					require.Equal(t, []int{2}, attempts)
					require.Equal(t, 1, doubts)
					require.Equal(t, 1, w.verifyPayments(quick, "1"))
				})
			})
		}
	}
}

// After the second worker dies, the first discards its stale result and starts a new attempt within
// the same delivery.
func TestClaim_SupersededWorkerTakesOverAgain(t *testing.T) {
	for _, atCommit := range []bool{false, true} {
		t.Run(fmt.Sprintf("reconnects at commit %v", atCommit), func(t *testing.T) { takesOverAgain(t, atCommit) })
	}
}

func takesOverAgain(t *testing.T, atCommit bool) {
	inBubble(t, testenv.Options{}, func(w *env) {
		w.expectClaims()
		p := &provider{latency: 3 * time.Minute}
		first, h := w.startPayer(p, worker.TakeOver, func(c *worker.Config) {
			c.HandlerTimeout = 10 * time.Minute
			c.Concurrency = 1
		})

		w.send(order("1", `{"amount":40}`))
		w.waitFor(time.Minute, "the claim", func() bool { return len(h.ran()) == 1 })
		first.gate.storeDown.Store(true)
		w.send(order("1", `{"amount":40}`))
		second, taker := w.startPayer(&provider{latency: time.Hour}, worker.TakeOver)
		w.waitFor(3*time.Minute, "the takeover", func() bool { return len(taker.ran()) == 1 })
		second.kill()

		if atCommit { // a renewal would detect the takeover earlier
			p.update(func() { p.hook = func(bool) { first.gate.storeDown.Store(false) } })
		} else {
			first.gate.storeDown.Store(false)
		}

		w.waitDrained(20 * time.Minute)
		require.Equal(t, []int{1, 3}, h.ran())
		require.Equal(t, 1, w.verifyPayments(p, "1"))
		require.Zero(t, first.saw(worker.EventAbandoned))
	})
}

// A new worker with slow handlers reaches full concurrency before its first commit.
func TestClaim_ProvesStoreIsWritable(t *testing.T) {
	inBubble(t, testenv.Options{}, func(w *env) {
		w.expectClaims()
		p := &provider{latency: time.Minute}
		for n := range 5 {
			w.send(order(fmt.Sprint(n), `{"amount":40}`))
		}

		_, h := w.startPayer(p, worker.TakeOver)
		time.Sleep(30 * time.Second)
		require.Len(t, h.ran(), 5)

		w.waitDrained(5 * time.Minute)
		require.Equal(t, 5, w.verifyPayments(p, "0", "1", "2", "3", "4"))
	})
}

// Completing the claim and storing the outbox must be atomic.
func TestClaim_WithOutboxSurvivesCrash(t *testing.T) {
	for _, s := range []struct{ op, key string }{
		{history.CreateDocument, "1~part.inbox-record"},
		{history.ExecuteBatch, "1"},
		{history.Send, ""},
		{history.DeleteDocument, "1~part.outbox"},
		{history.Complete, "1"},
	} {
		for _, after := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s of %s, after %v", s.op, s.key, after), func(t *testing.T) {
				outboxEnv(t, true, time.Hour, func(w *env) {
					start := func() *runner {
						return w.startReserver(func(c *worker.Config) {
							c.Claim = worker.ClaimConfig{Lease: claimLease}
						})
					}

					victim := start()
					w.waitFor(time.Minute, "ready", func() bool { return victim.worker.Health().Ready })
					kill, rule := fault.Call(victim.kill), fault.On(s.op).Key(s.key)
					if s.op == history.Send {
						rule = fault.On(s.op).Entity("stock")
					}

					if after {
						w.Faults.Add(rule.After(kill))
					} else {
						w.Faults.Add(rule.Before(dropRequest(kill)))
					}

					w.send(order("1", `{"amount":40}`))
					w.waitFor(time.Minute, "the worker to die", func() bool { return victim.gate.isCut() })
					start()
					w.requireDelivered("1")
					record, _ := w.Account.Document(w.Database, w.Container, "1~part.inbox-record")
					require.NotContains(t, record.Body, "claim")
				})
			})
		}
	}
}

// The worker must not mistake its own claim for a competing commit.
func TestClaim_RejectionAfterReadDeadLetters(t *testing.T) {
	inBubble(t, testenv.Options{}, func(w *env) {
		w.expectClaims()
		w.expect.Reasons = []string{"UnknownAccount"}
		var runs atomic.Int32
		w.startWith(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			runs.Add(1)
			_, err := m.Read(ctx, "account")
			require.ErrorIs(t, err, worker.ErrNotFound)
			return worker.Effects{}, worker.Reject("UnknownAccount", err)
		}), nil, func(c *worker.Config) { c.Claim.Lease = claimLease })

		w.send(order("1", `{"amount":40}`))
		w.waitDrained(time.Minute)
		require.Len(t, w.deadLetters(), 1)
		require.EqualValues(t, 1, runs.Load())
	})
}

// The handler may already have charged the card when its commit conflicts.
func TestClaim_ETagConflictIsInDoubt(t *testing.T) {
	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		inBubble(t, testenv.Options{}, func(w *env) {
			w.expectClaims()
			w.expect.Changes = func(string) history.Change { return history.Freely }
			w.skipCheck = true
			require.NoError(t, w.Account.Seed(w.Database, w.Container, `{"id":"account","pk":"1","n":0}`))

			var mu sync.Mutex
			var previous []bool
			w.startWith(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				state, err := m.Read(ctx, "account")
				require.NoError(t, err)
				mu.Lock()
				defer mu.Unlock()

				previous = append(previous, m.Claim.Previous)
				if len(previous) == 1 {
					state.ETag = `"old"`
				}
				return worker.Apply(worker.Replace("account", []byte(`{"n":1}`), state.ETag)), nil
			}), nil, func(c *worker.Config) { c.Claim = worker.ClaimConfig{Lease: claimLease, OnExpired: policy} })

			w.send(order("1", `{"amount":40}`))
			w.waitDrained(time.Minute)
			mu.Lock()
			defer mu.Unlock()

			if policy == worker.TakeOver {
				require.Equal(t, []bool{false, true}, previous)
				require.Empty(t, w.deadLetters())
				return
			}

			require.Equal(t, []bool{false}, previous)
			require.Equal(t, "ClaimExpired", w.deadLetters()[0].DeadLetterReason)
			require.Contains(t, w.deadLetters()[0].DeadLetterErrorDescription, `"account"`)
			require.Contains(t, w.deadLetters()[0].DeadLetterErrorDescription, "may have taken effect")
		})
	}
}

// Simulates a rollout that enables claims. The provider must deduplicate, because replicas without
// claims call it unconditionally.
func TestClaim_MixedFleetCommitsOnce(t *testing.T) {
	for n := range max(1, seedCount()/10) {
		seed := *firstSeed + uint64(n)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()

			o := testenv.Options{
				Faults: fault.Seed(seed, randomFaults()...),
				Adjust: func(q *servicebus.Queue) { q.MaxDeliveryCount = 100 },
			}

			inBubble(t, o, func(w *env) {
				w.seed = seed
				w.expectClaims()
				rng := rand.New(rand.NewPCG(seed, 17))
				p := &provider{latency: time.Duration(rng.IntN(50)) * time.Second}
				plain := func() {
					w.startPayer(p, worker.TakeOver, func(c *worker.Config) { c.Claim = worker.ClaimConfig{} })
				}

				plain()
				claiming, _ := w.startPayer(p, worker.TakeOver)
				var ids []string
				for range 5 {
					ids = append(ids, fmt.Sprint(len(ids)))
					for range 1 + rng.IntN(4) {
						w.send(order(ids[len(ids)-1], `{"amount":40}`))
					}

					time.Sleep(time.Duration(rng.IntN(60_000)) * time.Millisecond)
					if rng.IntN(2) == 0 {
						claiming.kill()
						claiming, _ = w.startPayer(p, worker.TakeOver)
					}
				}

				w.Faults.Clear()
				plain()
				w.waitDrained(3 * time.Hour)
				require.Equal(t, len(ids), w.verifyPayments(p, ids...))
			})
		})
	}
}

// A message committed before claims were enabled has no separate inbox record to block the claim.
// Only LookFirst avoids running the handler.
func TestClaim_EarlierCommitIsDuplicate(t *testing.T) {
	for _, lookFirst := range []bool{false, true} {
		inBubble(t, testenv.Options{}, func(w *env) {
			w.expectClaims()
			w.records = false
			p := &provider{}
			before, _ := w.startPayer(p, worker.TakeOver, func(c *worker.Config) { c.Claim = worker.ClaimConfig{} })
			w.send(order("1", `{"amount":40}`))
			w.waitDrained(time.Minute)
			before.stopAndWait()
			w.records = true
			after, h := w.startPayer(p, worker.Intervene, func(c *worker.Config) { c.LookFirst = lookFirst })
			for range 2 {
				w.send(order("1", `{"amount":40}`))
				w.waitDrained(time.Minute)
			}

			require.Equal(t, 2, after.saw(worker.EventDuplicate))
			require.Equal(t, !lookFirst, len(h.ran()) > 0)
			require.Equal(t, 1, w.verifyPayments(p, "1"))
			record, err := after.store.Find(w.t.Context(), "", "1")
			require.NoError(t, err)
			require.Nil(t, record.Claim)
		})
	}
}
