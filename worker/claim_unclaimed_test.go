package worker_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func passThrough(next worker.Handler) worker.Handler { return worker.HandlerFunc(next.Handle) }

// bySubject routes the subject "pay" to pay, and "book" to an unclaimed book.
func bySubject(pay, book worker.Handler) worker.Handler {
	routes := map[string]worker.Handler{"pay": pay, "book": worker.Unclaimed(book)}
	return worker.Route(worker.BySubject, routes, worker.RejectUnknown)
}

func processSubject(ctx context.Context, p *worker.Pipeline, id, subject string) worker.Result {
	m := bankMessage(id, `{}`)
	m.Subject = &subject
	return p.Process(ctx, m)
}

func TestUnclaimed_IsFoundUnlessHidden(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		var claimed bool
		h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			claimed = m.Claim.Attempt > 0
			return booking(1)(ctx, m)
		})

		for name, c := range map[string]struct {
			h       worker.Handler
			subject string
			claimed bool
		}{
			"alone":         {worker.Unclaimed(h), "book", false},
			"route":         {bySubject(h, h), "book", false},
			"other route":   {bySubject(h, h), "pay", true},
			"whole router":  {worker.Unclaimed(bySubject(h, h)), "pay", false},
			"in middleware": {worker.Use(bySubject(h, h), passThrough), "book", false},
			"hidden":        {passThrough(bySubject(h, h)), "book", true},
		} {
			r := processSubject(b.Context(), b.replica(c.h), name, c.subject)
			require.Equal(b, worker.Created, r.Judgement, "%s: %s", name, r.Detail)
			require.Equal(b, c.claimed, claimed, name)

			request := bankRequest()
			request.Key = name
			request.Operation = c.subject
			_, err := b.committer().Commit(b.Context(), request, c.h)
			require.NoError(b, err, name)
			require.Equal(b, c.claimed, claimed, "request %s", name)
		}
	})
}

func TestUnclaimed_OnceFailsBeforeItsCall(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		h := worker.Unclaimed(b.topUp(nil))
		require.ErrorContains(b, b.replica(h).Process(b.Context(), bankMessage("1", `{}`)).Err, "remove Unclaimed")

		_, err := h.Handle(b.Context(), worker.Message{})
		require.ErrorContains(b, err, "remove Unclaimed", "a unit test must fail too")
		b.requireCharges(0)
	})
}

func TestUnclaimed_MiddlewareCannotRerouteToAClaimedRoute(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		h := worker.Use(bySubject(b.charging(booking(1)), booking(1)), func(next worker.Handler) worker.Handler {
			return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				m.Subject = "pay"
				return next.Handle(ctx, m)
			})
		})

		require.ErrorContains(b, processSubject(b.Context(), b.replica(h), "1", "book").Err, "needs a claim")
		b.requireCharges(0)
	})
}

func TestUnclaimed_RejectsNilHandler(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		_, err := worker.NewPipeline(b.config, b.open(), bySubject(booking(1), nil))
		require.ErrorContains(b, err, "Unclaimed: handler is nil")
	})
}

func TestUnclaimed_RespectsTheClaimOfAnEarlierDeployment(t *testing.T) {
	t.Parallel()

	failing := returning(worker.Effects{}, errors.New("failed"))
	inDoubt := func(*bank) worker.HandlerFunc { return returning(worker.Effects{}, errNoResponse) }
	pending := func(b *bank) worker.HandlerFunc { return b.topUp(errNoResponse) }
	completed := func(b *bank) worker.HandlerFunc { return followedBy(b.topUp(nil), failing) }

	for name, c := range map[string]struct {
		policy  worker.ClaimPolicy
		earlier func(*bank) worker.HandlerFunc
		reason  string
	}{
		"released":            {worker.Intervene, func(*bank) worker.HandlerFunc { return failing }, ""},
		"in doubt, TakeOver":  {worker.TakeOver, inDoubt, ""},
		"in doubt, Intervene": {worker.Intervene, inDoubt, reason.ClaimExpired},
		"pending step":        {worker.TakeOver, pending, reason.ClaimExpired},
		"completed step":      {worker.TakeOver, completed, reason.StepSkipped},
	} {
		for _, lookFirst := range []bool{false, true} {
			withClaims(t, c.policy, func(b *bank) {
				b.config.LookFirst = lookFirst
				b.process("1", c.earlier(b))

				r := b.replica(worker.Unclaimed(booking(10))).Process(b.Context(), bankMessage("1", `{}`))
				require.Equal(b, c.reason, r.Reason, "%s: %s", name, r.Detail)
				require.Equal(b, c.reason == "", r.Committed(), name)
			})
		}
	}
}

func TestUnclaimed_OperatorResolvesAnEarlierClaim(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", b.topUp(errNoResponse))

		p := b.replica(worker.Unclaimed(worker.HandlerFunc(
			func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				amount, _, err := worker.OnceResult[int](ctx, m, "charge")
				require.NoError(b, err)
				return booking(amount)(ctx, m)
			})))

		r := p.ResolveStep(b.Context(), bankMessage("1", `{}`), "charge", true, []byte("10"))
		require.Equal(b, worker.Created, r.Judgement, r.Detail)
		b.requireOneTopUp()
	})
}

func TestUnclaimed_KeyClaimedForAnotherTypeIsAConflict(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		p := b.replica(bySubject(b.topUp(errNoResponse), booking(1)))
		processSubject(b.Context(), p, "1", "pay")
		require.Equal(b, worker.Conflict, processSubject(b.Context(), p, "1", "book").Judgement)
	})
}

func TestUnclaimed_WaitsForTheTurnOfAClaimedReader(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		slow := b.charging(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			defer time.Sleep(time.Minute / 4)
			return booking(10)(ctx, m)
		})
		p := b.replica(bySubject(slow, booking(1)))

		var wg sync.WaitGroup
		results := make([]worker.Result, 2)
		for i, subject := range []string{"pay", "book"} {
			wg.Go(func() { results[i] = processSubject(b.Context(), p, subject, subject) })
			synctest.Wait()
		}
		wg.Wait()

		require.Equal(b, worker.Created, results[0].Judgement, results[0].Detail)
		b.requireBalance("a", 11)
	})
}
