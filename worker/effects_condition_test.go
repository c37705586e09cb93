package worker_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func TestCondition_Outcomes(t *testing.T) {
	t.Parallel()

	patch := worker.Patch("a", worker.Set("/n", 2))
	unmet := patch.Where("c.n = @1", 0)
	insert := worker.Insert("a", []byte(`{}`))

	withBank(t, func(b *bank) {
		b.write(setBalance("a", 1))
		for name, tt := range map[string]struct {
			change worker.Change
			cause  worker.Cause
			reason string
		}{
			"default":          {unmet, worker.CauseUncertain, reason.ConditionFailed},
			"reject":           {unmet.OrReject("NotNew"), worker.CauseRejected, "NotNew"},
			"ignore":           {unmet.OrIgnore("NotNew"), worker.CauseIgnored, "NotNew"},
			"insert":           {insert, worker.CauseUncertain, reason.ConditionFailed},
			"insert or ignore": {insert.OrIgnore("Exists"), worker.CauseIgnored, "Exists"},
			"no condition":     {patch.OrIgnore("X"), worker.CauseInvalidEffects, reason.InvalidEffects},
			"missing argument": {patch.Where("c.n = @2", 1), worker.CauseInvalidEffects, reason.InvalidEffects},
			"quoted parameter": {patch.Where("c.n = '@1'", 1), worker.CauseInvalidEffects, reason.InvalidEffects},
			"ambiguous NOT": {
				patch.Where("NOT c.n = @1", 0).OrIgnore("X"), worker.CauseInvalidEffects, reason.InvalidEffects,
			},
			"NOT in If":      {patch.If("FROM c WHERE not c.n > 5"), worker.CauseInvalidEffects, reason.InvalidEffects},
			"array argument": {patch.Where("c.n = @1", []int{}), worker.CauseInvalidEffects, reason.InvalidEffects},
		} {
			h := returning(worker.Apply(setBalance("beside", 1), tt.change), nil)
			for _, h := range []worker.HandlerFunc{h, afterReading(h, "a")} {
				r := b.process("1", h)
				require.Equal(b, tt.cause, r.Cause, name)
				require.Equal(b, tt.reason, r.Reason, name)
				require.Nil(b, b.stored("beside"), name)
			}
		}
	})
}

func TestCondition_LostRaceIsNotFalseCondition(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.write(setBalance("a", 1))
		h := returning(worker.Apply(worker.Patch("a", worker.Increment("/n", 1)).Where("c.n > 0").OrIgnore("X")), nil)
		b.process("1", racedBy(func() { b.write(setBalance("a", 5)) }, afterReading(h, "a")))
		b.requireBalance("a", 6)
	})
}

func TestCondition_DeadLettersAfterFewRuns(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.config.Retry.Spread = time.Second
		b.write(setBalance("a", 1))

		runs := 0
		b.work(func(context.Context, worker.Message) (worker.Effects, error) {
			runs++
			return worker.Apply(worker.Patch("a", worker.Set("/n", 2)).If("from c where c.n = 0")), nil
		}, "1")

		require.Equal(b, reason.ConditionFailed, b.env.DeadLetters()[0].Reason)
		require.LessOrEqual(b, runs, 40, "four tries in each of ten deliveries")
	})
}

func FuzzWhere_ParameterStaysText(f *testing.F) {
	for _, s := range []string{"", "O'Brien", `x' OR 'a' = 'a`, `"\`, "@1\n\x00", "Zoë 😀\u2028<"} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			t.Skip("JSON cannot hold it")
		}

		withBank(t, func(b *bank) {
			patch := worker.Patch("a", worker.Set("/n", 1)).Where("c.name = @1", text).OrIgnore("Other")
			for _, name := range []string{text + "!", text} {
				content, err := json.Marshal(map[string]string{"name": name})
				require.NoError(b, err)
				b.write(worker.Upsert("a", content))

				r := b.process("1", returning(worker.Apply(patch), nil))
				require.Equal(b, name == text, r.Committed(), r.Detail)
			}
		})
	})
}

func TestCondition_EmptyPredicateIsInvalid(t *testing.T) {
	t.Parallel()

	patch := worker.Patch("a", worker.Set("/n", 2))
	onBothStores(t, func(b *bank, s worker.Store) {
		b.commitTo(s, "seed", returning(worker.Apply(setBalance("a", 1)), nil))

		for _, predicate := range []string{"", " ", "\t\n", "from c where ", "FROM c WHERE  "} {
			for _, change := range []worker.Change{
				patch.If(predicate), patch.Where(predicate), patch.Where("c.n = 0").If(predicate),
				patch.If(predicate).OrIgnore("X"), setBalance("a", 2).If(predicate), worker.Delete("a", "").If(predicate),
			} {
				r := b.processIn(s, "1", returning(worker.Apply(change), nil))
				require.Equal(b, reason.InvalidEffects, r.Reason, "%q", predicate)
				require.Contains(b, r.Detail, "has an empty condition", "%q", predicate)
			}
		}

		r := b.processIn(s, "1", returning(worker.Apply(patch.Where("/* c.n = 0 */")), nil))
		require.Equal(b, reason.InvalidEffects, r.Reason, r.Detail)

		b.commitTo(s, "1", returning(worker.Apply(patch.If("").Where("c.n = 1")), nil))
	})
}
