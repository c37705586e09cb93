package worker_test

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestOnce_StepInDoubtIsTakenOverAlthoughStateMoved(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.work(worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			for _, id := range []string{"a", "b"} {
				if _, err := balanceOf(ctx, m, id); err != nil {
					return worker.Effects{}, err
				}
			}

			_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) {
				if b.charges.Add(1) > 1 {
					return "ch_1", nil
				}
				b.write(setBalance("b", 1))
				return "", errNoResponse
			})
			return worker.Apply(setBalance("a", 10)), err
		}), "1")

		require.Empty(b, b.env.DeadLetters())
		b.requireBalance("a", 10)
		b.requireCharges(2)
	})
}

// withOptionalMail charges, ignores the lost response to its first email, and goes on with then.
func (b *bank) withOptionalMail(mails *int, then worker.HandlerFunc) worker.HandlerFunc {
	return followedBy(b.topUp(nil), func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, _ = worker.Once(ctx, m, "mail", func(context.Context) (bool, error) {
			*mails++
			if *mails == 1 {
				return false, io.EOF
			}
			return true, nil
		})
		return then(ctx, m)
	})
}

func TestOnce_PolicyDecidesAfterAnIgnoredDoubtAndALostRace(t *testing.T) {
	t.Parallel()

	for policy, wantMails := range map[worker.ClaimPolicy]int{worker.TakeOver: 2, worker.Intervene: 1} {
		withClaims(t, policy, func(b *bank) {
			mails, race := 0, sync.OnceFunc(func() { b.write(setBalance("a", 5)) })
			b.work(b.withOptionalMail(&mails, racedBy(race, booking(10))), "1")

			require.Equal(b, wantMails, mails)
			b.requireCharges(1)

			dead := b.env.DeadLetters()
			if policy == worker.Intervene {
				require.Len(b, dead, 1)
				require.Contains(b, dead[0].Description, `would repeat the steps ["mail"]`)
				return
			}
			require.Empty(b, dead)
			b.requireBalance("a", 15)
		})
	}
}

func TestOnce_IgnoreCommitsWithAStepInDoubt(t *testing.T) {
	t.Parallel()

	for _, policy := range []worker.ClaimPolicy{worker.TakeOver, worker.Intervene} {
		withClaims(t, policy, func(b *bank) {
			logs := &logBuffer{}
			b.config.Logger = slog.New(slog.NewTextHandler(logs, nil))

			mails := 0
			b.work(b.withOptionalMail(&mails, returning(worker.Ignore("Done"), nil)), "1")

			require.Empty(b, b.env.DeadLetters())
			require.Equal(b, 1, strings.Count(logs.String(), "event=call_in_doubt"))
			b.requireSteps(worker.Step{Name: "charge", Result: []byte("10")}, worker.Step{Name: "mail"})
		})
	}
}
