package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

// reading reads documents, takes d, and stores a document of its own.
func reading(d time.Duration, ids ...string) worker.HandlerFunc {
	return afterReading(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		time.Sleep(d)
		return worker.Apply(setBalance("by-"+m.MessageID, 1)), nil
	}, ids...)
}

// touch commits a reader of documents on another replica, which changes their ETags.
func (b *bank) touch(id string, ids ...string) {
	require.Equal(b, worker.Created, b.process(id, reading(0, ids...)).Judgement)
}

// amongReaders calls f while two other replicas keep reading documents.
func (b *bank) amongReaders(f func(), ids ...string) {
	ctx, stop := context.WithCancel(b.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()

	for i := range 2 {
		p := b.replica(reading(0, ids...))
		readers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				p.Process(ctx, bankMessage(fmt.Sprint("fast", i, "-", n), `{}`))
				time.Sleep(time.Duration(70+13*i) * time.Millisecond)
			}
		})
	}
	f()
}

func TestRefreshETags_SlowRunAmongReadersRunsOnce(t *testing.T) {
	t.Parallel()

	slowly := func(effects worker.Effects, err error) worker.HandlerFunc {
		return afterReading(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			time.Sleep(400 * time.Millisecond)
			_, _ = m.Read(ctx, "settings")
			return effects, err
		}, "settings", "prices")
	}
	falsePatch := worker.Patch("a", worker.Increment("/n", 1)).Where("c.n > @1", 5).OrIgnore("Low")

	for name, tt := range map[string]struct {
		handler worker.HandlerFunc
		claim   worker.ClaimConfig
		want    worker.Cause
	}{
		"reads":  {handler: slowly(worker.Apply(setBalance("b", 1)), nil), want: worker.CauseCommitted},
		"writes": {handler: slowly(worker.Apply(setBalance("prices", 2)), nil), want: worker.CauseCommitted},
		"rejects": {
			handler: slowly(worker.Effects{}, worker.Reject("No", errors.New("no"))),
			want:    worker.CauseRejected,
		},
		"fails a condition": {handler: slowly(worker.Apply(falsePatch), nil), want: worker.CauseIgnored},
		"is claimed": {
			handler: slowly(worker.Apply(setBalance("b", 1)), nil),
			claim:   worker.ClaimConfig{Lease: time.Minute},
			want:    worker.CauseCommitted,
		},
		"saves": {
			handler: func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				prices, err := worker.Load[map[string]any](ctx, m, "prices")
				if err != nil {
					return worker.Effects{}, err
				}

				time.Sleep(400 * time.Millisecond)
				prices.Value["n"] = 2
				return worker.Apply(prices.Save()), nil
			},
			want: worker.CauseCommitted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(b *bank) {
				b.write(setBalance("settings", 1), setBalance("prices", 1), setBalance("a", 0))
				b.addStoreLatency()

				b.amongReaders(func() {
					b.config.Claim = tt.claim
					r := b.process("slow", tt.handler)
					require.Equal(b, tt.want, r.Cause, r.Detail)
					require.Equal(b, 1, r.HandlerRuns)
				}, "settings", "prices")
			})
		})
	}
}

func TestRefreshETags_ReadersOfAFenceCauseNoRun(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		offer := setBalance("offer", 1)
		offer.TTL = time.Hour
		b.write(offer, setBalance("a", 0)) // with a second change, so that it writes a fence

		var readers int
		commits := fault.On(history.ExecuteBatch).Key("m~part.inbox-record").Times(8)
		b.env.Services.Faults.Add(commits.Before(fault.Call(func() {
			readers++
			b.touch(fmt.Sprint("reader", readers), "offer")
		})))

		r := b.process("m", reading(0, "offer"))
		require.True(b, r.Committed(), r.Cause)
		require.Equal(b, 8, readers)
		require.Equal(b, 1, r.HandlerRuns)
	})
}

func TestRefreshETags_ChangedStateStillRunsAgain(t *testing.T) {
	t.Parallel()

	expiring := worker.Upsert("settings", []byte(`{"n":9007199254740993,"ttl":100}`))
	lasting := worker.Upsert("settings", []byte(`{"n":9007199254740993}`))
	for name, race := range map[string][2]worker.Change{
		"a digit that a double lacks": {lasting, worker.Upsert("settings", []byte(`{"n":9007199254740992}`))},
		"a new member":                {lasting, worker.Patch("settings", worker.Set("/m", nil))},
		"a delete":                    {lasting, worker.Delete("settings", "")},
		"a new expiry":                {expiring, expiring},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(b *bank) {
				b.write(race[0], setBalance("prices", 1))
				r := b.process("m", racedBy(func() {
					b.touch("reader", "prices")
					b.write(race[1])
				}, reading(0, "prices", "settings")))

				require.True(b, r.Committed())
				require.Equal(b, 2, r.HandlerRuns)
			})
		})
	}
}

func TestRefreshETags_WriteAfterTheRereadIsNotLost(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.write(setBalance("a", 0))
		r := b.process("m", racedBy(func() {
			b.touch("reader", "a")
			second := fault.On(history.ExecuteBatch).Key("m~part.inbox-record").Nth(2)
			b.env.Services.Faults.Add(second.Before(fault.Call(func() { b.write(setBalance("a", 10)) })))
		}, booking(1)))

		require.Equal(b, 2, r.HandlerRuns)
		b.requireBalance("a", 11)
	})
}

func TestRefreshETags_GuardOfAQueryStillConflicts(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.write(setBalance("guard", 0))
		takeOnlySeat := afterReading(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			taken, err := worker.Query[struct{}](ctx, m, "c.n = @1", 1)
			if len(taken) > 0 {
				return worker.Ignore("Taken"), nil
			}
			return worker.Apply(setBalance("guard", 0), setBalance("seat-"+m.MessageID, 1)), err
		}, "guard")

		b.env.Services.Account.SetLag(cosmosdb.Lag{})
		r := b.process("m", racedBy(func() { b.process("other", takeOnlySeat) }, takeOnlySeat))
		require.Equal(b, worker.CauseIgnored, r.Cause)
	})
}

// flippingStore moves the only coin to the other account before each read of one.
type flippingStore struct {
	worker.Store

	mu    sync.Mutex
	bank  *bank
	flips int
}

func (s *flippingStore) Read(ctx context.Context, partition, id string) (worker.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.flips > 0 {
		s.flips--
		other := map[string]string{"a": "b", "b": "a"}[id]
		s.bank.write(setBalance(id, 0), setBalance(other, 1))
	}
	return s.Store.Read(ctx, partition, id)
}

func TestRefreshETags_RejectionNeedsStateThatExisted(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		store := &flippingStore{Store: b.open(), bank: b, flips: 6}
		p, err := worker.NewPipeline(b.config, store, worker.HandlerFunc(
			func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				first, errA := balanceOf(ctx, m, "a")
				second, errB := balanceOf(ctx, m, "b")
				if first+second == 0 {
					return worker.Effects{}, worker.Reject("NoCoin", errors.New("no coin"))
				}
				return worker.Apply(setBalance("c", 1)), errors.Join(errA, errB)
			}))
		require.NoError(b, err)

		require.Equal(b, worker.CauseCommitted, p.Process(b.Context(), bankMessage("m", `{}`)).Cause)
	})
}

func TestRefreshETags_CachedReadMayBeFormattedOtherwise(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		written := worker.Upsert("a", []byte(`{"x":{"z":1.10, "a":"\u0041"}}`))
		results := b.queued(
			afterReading(func(context.Context, worker.Message) (worker.Effects, error) {
				time.Sleep(time.Second)
				return worker.Apply(written), nil
			}, "a"),
			racedBy(func() { b.touch("reader", "a") }, reading(0, "a")),
		)

		require.True(b, results[1].Committed())
		require.Equal(b, 1, results[1].HandlerRuns)
	})
}

func TestRefreshETags_SlowReadersRunSideBySide(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.write(setBalance("settings", 1))
		b.addStoreLatency()

		handlers := slices.Repeat([]worker.HandlerFunc{reading(time.Second, "settings")}, 40)
		began := time.Now()
		for _, r := range b.queued(handlers...) {
			require.True(b, r.Committed())
			require.Equal(b, 1, r.HandlerRuns)
		}
		require.Less(b, time.Since(began), 20*time.Second)
	})
}
