package worker_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

const unappliedWarning = "effects were not applied after an external call"

// chargeThen charges with Once, and then returns effects.
func (b *bank) chargeThen(effects worker.Effects) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) {
			b.charges.Add(1)
			return "ch_1", nil
		})
		return effects, err
	}
}

func TestOnce_StepOutlivesEffectsThatTheStoreDeclines(t *testing.T) {
	t.Parallel()

	patch := worker.Patch("a", worker.Set("/paid", true))
	for name, effects := range map[string]worker.Effects{
		"stale upsert":               worker.Apply(setBalance("a", 1)).SetVersion("a", "/n", 1),
		"stale patch":                worker.Apply(patch).SetVersion("a", "/n", 1),
		"stale delete":               worker.Apply(worker.Delete("a", "")).SetVersion("a", "/n", 1),
		"stale without a record":     worker.Apply(setBalance("a", 1)).SetVersion("a", "/n", 1).WithoutRecord(),
		"false condition":            worker.Apply(patch.Where("c.n = @1", 1).OrIgnore("Moved")),
		"existing document":          worker.Apply(worker.Insert("a", []byte(`{}`)).OrIgnore("Exists")),
		"condition without a record": worker.Apply(patch.Where("c.n = @1", 1).OrIgnore("Moved")).WithoutRecord(),
	} {
		t.Run(name, func(t *testing.T) {
			for _, onceOnly := range []bool{false, true} {
				withClaims(t, worker.TakeOver, func(b *bank) {
					var logs bytes.Buffer
					b.config.Logger = slog.New(slog.NewTextHandler(&logs, nil))
					b.config.Claim.OnceOnly = onceOnly
					b.write(setBalance("a", 5))
					before := b.stored("a")

					b.work(b.chargeThen(effects), "1", "1")

					require.Empty(b, b.env.DeadLetters())
					require.Equal(b, before, b.stored("a"))
					require.Nil(b, b.requireSteps(completedCharge).Claim)
					b.requireCharges(1)
					require.Regexp(b, `level=WARN msg="`+unappliedWarning+`".* steps=\[charge\]`, logs.String())
					require.NotContains(b, logs.String(), "ch_1")
				})
			}
		})
	}
}

func TestOnce_NoWarningForHandlersOwnAnswer(t *testing.T) {
	t.Parallel()

	for _, effects := range []worker.Effects{worker.Ignore("Declined"), worker.Apply(setBalance("a", 1))} {
		withClaims(t, worker.TakeOver, func(b *bank) {
			var logs bytes.Buffer
			b.config.Logger = slog.New(slog.NewTextHandler(&logs, nil))

			b.process("1", b.chargeThen(effects))

			b.requireSteps(completedCharge)
			require.NotContains(b, logs.String(), unappliedWarning)
		})
	}
}
