package worker_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func querying[T any](predicate string) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Query[T](ctx, m, predicate)
		return worker.Apply(setBalance("found", 1)), err
	}
}

func TestQuery_SwallowedMistakeFailsRun(t *testing.T) {
	t.Parallel()

	fallbacks := map[string]worker.HandlerFunc{
		"ignore":      returning(worker.Ignore("None"), nil),
		"reject":      returning(worker.Effects{}, worker.Reject("None", errDeclined)),
		"write":       returning(worker.Apply(setBalance("a", 0)), nil),
		"other query": querying[struct{}]("true"),
	}

	withBank(t, func(b *bank) {
		b.write(setBalance("a", 50))

		for predicate, want := range map[string]string{
			"c.order = 1":     "order is a reserved word",
			"NOT c.n = 1":     "Add parentheses",
			"c.n = @2":        "@2 has no argument",
			"true) OR (false": "unbalanced",
			"NOSUCH(c.n)":     "NOSUCH is not a built-in function",
			"c.n = 50":        `document "a" does not decode`,
		} {
			for name, fallback := range fallbacks {
				r := b.process(name+predicate, orElse(querying[struct{ N string }](predicate), fallback))
				require.Equal(b, worker.CauseHandlerError, r.Cause, "%s after %s", name, predicate)
				require.Contains(b, r.Detail, want)
			}
		}

		b.requireBalance("a", 50)
	})
}

func TestQuery_CanBeDecodedAgain(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.write(setBalance("a", 50))
		r := b.process("1", orElse(querying[struct{ N string }]("true"), querying[struct{ N int }]("true")))
		require.True(b, r.Committed(), r.Detail)
	})
}

func TestQuery_TooLargeAllowsFallback(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		for _, id := range []string{"a", "b", "c"} {
			b.write(worker.Upsert(id, []byte(`{"text":"`+strings.Repeat("x", 1500_000)+`"}`)))
		}

		var err error
		r := b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err = worker.Query[struct{}](ctx, m, "true")
			return worker.Apply(setBalance("many", 1)), nil
		})
		require.ErrorIs(b, err, worker.ErrQueryTooLarge)
		require.True(b, r.Committed(), r.Detail)
	})
}

func TestClaim_SwallowedInvalidQueryRepeatsNoCall(t *testing.T) {
	t.Parallel()

	invalid := querying[struct{}]("c.order = 1")

	withClaims(t, worker.TakeOver, func(b *bank) {
		r := b.process("before", orElse(invalid, b.topUp(nil)))
		require.Equal(b, worker.CauseHandlerError, r.Cause)
		b.requireCharges(0)

		r = b.process("after", b.charging(orElse(invalid, returning(worker.Ignore("None"), nil))))
		require.Equal(b, reason.ClaimExpired, r.Reason)
		b.requireCharges(1)
	})
}
