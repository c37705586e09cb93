package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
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

func requestWithKey(key string) worker.Request {
	return worker.Request{Caller: "web", Key: key, Properties: map[string]any{"account": "p"}}
}

func TestCommitter_ReportsOrIgnoreUnderClaims(t *testing.T) {
	t.Parallel()

	debit := worker.Patch("a", worker.Increment("/n", -70)).Where("c.n >= @1", 70).OrIgnore("TooLow")
	for _, onceOnly := range []bool{false, true} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.config.Claim.OnceOnly = onceOnly
			b.write(setBalance("a", 0))
			c, h := b.committer(), returning(worker.Apply(debit), nil)

			first, err := c.Commit(b.Context(), requestWithKey("1"), h)
			require.NoError(b, err)
			require.Equal(b, worker.Response{Ignored: "TooLow"}, first)

			b.write(setBalance("a", 100))
			repeat, err := c.Commit(b.Context(), requestWithKey("1"), h)
			require.NoError(b, err)

			if onceOnly { // no call was made, so the key is still unused
				require.Equal(b, worker.Response{}, repeat)
				b.requireBalance("a", 30)
				return
			}
			require.Equal(b, worker.Response{Ignored: "TooLow", Repeated: true}, repeat)
			b.requireBalance("a", 100)
		})
	}
}

func TestOnceOnly_WithoutRecordReusesKeysUnlessCallWasMade(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.config.Claim.OnceOnly = true
		for n := range 3 {
			p := b.replica(returning(worker.Apply(setBalance("a", n)).WithoutRecord(), nil))
			r := p.Process(b.Context(), bankMessage("1", fmt.Sprintf(`{"n":%d}`, n)))
			require.Equal(b, worker.Created, r.Judgement, r.Detail)
			b.requireBalance("a", n)
		}

		h := followedBy(b.topUp(nil), returning(worker.Apply(setBalance("a", 7)).WithoutRecord(), nil))
		require.Equal(b, worker.Created, b.process("2", h).Judgement)
		require.Equal(b, worker.Duplicate, b.process("2", h).Judgement)
		b.requireCharges(1)
	})
}

func TestClaim_OnlyReleasedClaimsExpire(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.options.InboxRecordTTL = time.Hour
		b.process("ignored", returning(worker.Ignore("NotForUs"), nil))
		b.process("rejected", returning(worker.Effects{}, worker.Reject("No", errors.New("no"))))
		b.process("doubtful", b.topUp(errNoResponse))

		require.EqualValues(b, 3600, b.stored("ignored~part.inbox-record")["ttl"])
		require.EqualValues(b, 3600, b.stored("rejected~part.inbox-record")["ttl"])
		require.NotContains(b, b.stored("doubtful~part.inbox-record"), "ttl")
	})
}

// alwaysDone is a reconciler that finds every call made, and finishes with its effects.
type alwaysDone worker.Effects

func (e alwaysDone) Reconcile(context.Context, worker.Message) (worker.Reconciliation, error) {
	return worker.Done(worker.Effects(e)), nil
}

func TestCommitter_RecordsReconciledOutcomeDespiteWithoutRecord(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		effects := worker.Apply(setBalance("a", 1)).WithoutRecord()
		effects.Outcome = []byte(`"charged"`)
		claim := worker.ClaimConfig{Lease: time.Minute, Reconciler: alwaysDone(effects)}
		c := ticketCommitter(t, worker.Config{Claim: claim}, storetest.NewMem())
		h := returning(worker.Effects{}, worker.InDoubt(errors.New("no response")))

		_, err := c.Commit(t.Context(), ticketRequest("k"), h)
		require.Error(t, err)

		for _, repeated := range []bool{false, true} {
			got, err := c.Commit(t.Context(), ticketRequest("k"), h)
			require.NoError(t, err)
			require.Equal(t, worker.Response{Outcome: effects.Outcome, Repeated: repeated}, got)
		}
	})
}

func TestReconciler_DoneLeavesNoStepInDoubt(t *testing.T) {
	t.Parallel()

	for _, effects := range []worker.Effects{worker.Apply(setBalance("a", 10)), worker.Ignore("Refunded")} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.config.Claim.Reconciler = alwaysDone(effects)
			c, h := b.committer(), b.topUp(errNoResponse)

			_, err := c.Commit(b.Context(), bankRequest(), h)
			require.Error(b, err)
			_, err = c.Commit(b.Context(), bankRequest(), h)
			require.NoError(b, err)

			want := []worker.Step{{Name: "charge", Result: []byte("null"), Supplied: true}}
			require.Equal(b, want, b.requestClaim(bankRequest()).Steps)
			b.requireCharges(1)
		})
	}
}

func TestReconciler_IgnoringCompletesClaimWithItsCode(t *testing.T) {
	t.Parallel()

	debit := worker.Patch("a", worker.Increment("/n", -70)).Where("c.n >= @1", 70).OrIgnore("TooLow")
	for _, effects := range []worker.Effects{worker.Apply(debit), worker.Ignore("TooLow")} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.write(setBalance("a", 0))
			b.config.Claim.Reconciler = alwaysDone(effects)
			c, h := b.committer(), returning(worker.Effects{}, worker.InDoubt(errors.New("no response")))

			_, err := c.Commit(b.Context(), requestWithKey("1"), h)
			require.Error(b, err)

			for _, repeated := range []bool{false, true} {
				got, err := c.Commit(b.Context(), requestWithKey("1"), h)
				require.NoError(b, err)
				require.Equal(b, worker.Response{Ignored: "TooLow", Repeated: repeated}, got)
				b.write(setBalance("a", 100))
			}
		})
	}
}

func TestReconciler_DoneBehindAPlainFunctionLeavesNoStepInDoubt(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		route := struct {
			worker.HandlerFunc
			alwaysDone
		}{b.topUp(errNoResponse), alwaysDone(worker.Apply(setBalance("a", 10)))}
		router := worker.Route(func(worker.Message) string { return "Pay" },
			map[string]worker.Handler{"Pay": route}, worker.RejectUnknown)

		b.process("1", router.Handle)
		require.True(b, b.process("1", router.Handle).Committed())
		b.requireSteps(worker.Step{Name: "charge", Result: []byte("null"), Supplied: true})
	})
}
