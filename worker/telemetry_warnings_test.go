package worker_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
	"github.com/orderworker/orderworker/worker/workertest"
)

type (
	bareLine struct{ SKU string }
	keptLine struct {
		worker.Undeclared
		SKU string
	}
)

// loadingParcels loads a document with slices of T, and saves it or only reads it.
func loadingParcels[T any](save bool) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		doc, err := worker.Load[struct{ Parcels map[string][]T }](ctx, m, "o")
		if err != nil || !save {
			return worker.Apply(worker.Upsert("other", []byte(`{}`))), err
		}
		return worker.Apply(doc.Save()), nil
	}
}

func TestSave_WarnsOnceOfASliceWithoutUndeclared(t *testing.T) {
	t.Parallel()

	const stored = `{"Parcels":{"secret-key":[{"SKU":"secret-sku","secret-name":"secret-value"}]}}`

	for name, c := range map[string]struct {
		handler  worker.Handler
		warnings int
	}{
		"saved":      {loadingParcels[bareLine](true), 1},
		"only read":  {loadingParcels[bareLine](false), 0},
		"Undeclared": {loadingParcels[keptLine](true), 0},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, func(b *bank) {
				store, logs := storetest.NewMem(), &logBuffer{}
				b.commitTo(store, "0", returning(worker.Apply(worker.Upsert("o", []byte(stored))), nil))

				b.config.Logger = slog.New(slog.NewJSONHandler(logs, nil))
				p, err := worker.NewPipeline(b.config, store, c.handler)
				require.NoError(b, err)

				for _, id := range []string{"1", "2"} {
					r := p.Process(b.Context(), bankMessage(id, `{}`))
					require.True(b, r.Committed(), r.Err)
				}

				const want = `"type":"worker_test.bareLine","path":"/Parcels/*","fix":"Embed worker.Undeclared`
				require.Equal(b, c.warnings, strings.Count(logs.String(), want), logs.String())
				require.Equal(b, c.warnings, strings.Count(logs.String(), "a saved slice"))
				require.NotContains(b, logs.String(), "secret")
			})
		})
	}
}

func TestTakeOver_WarnsOfHiddenReconciler(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		logs := &logBuffer{}
		b.config.Logger = slog.New(slog.NewJSONHandler(logs, nil))
		h := bookingReconciler{returning(worker.Effects{}, errNoResponse)}

		b.process("1", h.Handle)
		require.NotContains(b, logs.String(), "worker.Wrap")

		b.process("1", h.Handle)
		require.Contains(b, logs.String(), "worker.Wrap")
	})
}

func TestWithoutRecord_PartitionedByID(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		env := workertest.Start(t, func(o *testenv.Options) { o.PartitionKey = "/id" })
		b := &bank{T: t, env: env, config: inPartition(t), options: env.StoreOptions()}
		b.options.InboxRecords = false

		p := b.replica(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			n, err := balanceOf(ctx, m, "p")
			effects := worker.Apply(worker.Patch("p", worker.Set("/n", n+1))).WithoutRecord()
			if m.MessageID == "versioned" {
				effects = effects.SetVersion("p", "/v", 1)
			}
			return effects, err
		}))

		process := func(ids ...string) {
			for _, id := range ids {
				r := p.Process(b.Context(), bankMessage(id, `{}`))
				require.True(b, r.Committed(), r.Err)
			}
		}

		b.write(setBalance("p", 1))
		process("versioned", "versioned")
		b.requireBalance("p", 2)

		process("1", "2", "1", "2")
		b.requireBalance("p", 4)
	})
}
