package worker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// retryRequests are the ways in which a handler can have itself retried.
var retryRequests = map[string]func(error) error{
	"plain":       func(err error) error { return err },
	"RetryAfter":  func(err error) error { return worker.RetryAfter(time.Minute, err) },
	"Unavailable": func(err error) error { return worker.Unavailable("mail", err) },
}

// retryPeriod is shorter than the default, because simulating hours of retries takes seconds.
const retryPeriod = 10 * time.Minute

func withRetryPeriod(t *testing.T, policy worker.ClaimPolicy, f func(b *bank)) {
	t.Helper()
	withClaims(t, policy, func(b *bank) {
		b.config.Retry.Spread = retryPeriod
		f(b)
	})
}

// reprocess processes the only dead letter, as the command does.
func (b *bank) reprocess(h worker.HandlerFunc) worker.Result {
	dead := b.env.DeadLetters()
	require.Len(b, dead, 1)

	m := bankMessage("1", `{}`)
	m.DeadLetterReason = new(dead[0].Reason)
	return b.replica(h).Process(b.Context(), m)
}

func TestOnce_LoopThatHidesItsErrorsEndsWithTheRetryPeriod(t *testing.T) {
	t.Parallel()

	for name, retry := range retryRequests {
		for _, steps := range []string{"Abc", "aBc", "AbC"} {
			t.Run(name+" "+steps, func(t *testing.T) {
				withRetryPeriod(t, worker.Intervene, func(b *bank) {
					made, answer := map[rune]int{}, counting
					h := callingEach(steps, made, func(errs []error) error { return retry(answer(errs)) })

					began := time.Now()
					b.work(h, "1")
					require.InDelta(b, retryPeriod.Minutes(), time.Since(began).Minutes(), 2)

					dead := b.env.DeadLetters()
					require.Len(b, dead, 1)
					require.Equal(b, reason.StepSkipped, dead[0].Reason)
					require.Regexp(b, `step "[AB]" was not called.*errors.Join.*1 calls failed`, dead[0].Description)
					require.Len(b, made, 2)

					answer = func(errs []error) error { return errors.Join(errs...) }
					require.Equal(b, worker.Created, b.reprocess(h).Judgement)
					for _, step := range steps {
						require.Equal(b, 1, made[step], string(step))
					}
				})
			})
		}
	}
}

func TestOnce_ReprocessingMakesTheWithheldCall(t *testing.T) {
	t.Parallel()

	withRetryPeriod(t, worker.Intervene, func(b *bank) {
		made := map[rune]int{}
		h := callingEach("Ab", made, counting)
		b.work(h, "1")

		b.reprocess(h)
		require.Equal(b, map[rune]int{'A': 1, 'b': 1}, made)
	})
}

func TestOnce_ReprocessingDuringADeclaredOutageKeepsTheFallback(t *testing.T) {
	t.Parallel()

	for _, name := range []string{"RetryAfter", "Unavailable"} {
		withRetryPeriod(t, worker.Intervene, func(b *bank) {
			finish := returning(worker.Effects{}, retryRequests[name](errors.New("no stock service")))
			h := b.withFallback(func(error) worker.HandlerFunc { return finish })
			b.work(h, "1")
			require.Equal(b, reason.StepSkipped, b.reprocess(h).Reason)

			finish = booking(10)
			require.Equal(b, worker.Created, b.reprocess(h).Judgement)
			b.requireCharges(1)
		})
	}
}

func TestCommit_LoopThatHidesItsErrorsGetsAFinalAnswer(t *testing.T) {
	t.Parallel()

	for name, retry := range retryRequests {
		t.Run(name, func(t *testing.T) {
			withRetryPeriod(t, worker.Intervene, func(b *bank) {
				made := map[rune]int{}
				h := callingEach("Abc", made, func(errs []error) error { return retry(counting(errs)) })

				const pause = 45 * time.Second
				for waited := time.Duration(0); waited < 2*retryPeriod; waited += pause {
					_, err := b.committer().Commit(b.Context(), bankRequest(), h)
					require.ErrorIs(b, err, worker.ErrUncommittedCall)

					_, final := errors.AsType[*worker.FailedError](err)
					require.Equal(b, waited >= retryPeriod, final, "after %v: %v", waited, err)
					time.Sleep(pause)
				}

				require.Equal(b, worker.AwaitingOperator, b.requestClaim(bankRequest()).Claim.Awaiting)
				require.Equal(b, map[rune]int{'b': 1, 'c': 1}, made)
			})
		})
	}
}

func TestCommit_LoopThatReturnsItsErrorsNeedsOneRetry(t *testing.T) {
	t.Parallel()

	for name, retry := range retryRequests {
		for policy, answer := range map[worker.ClaimPolicy]func([]error) error{
			worker.Intervene: func(errs []error) error { return fmt.Errorf("calls failed: %v", errs) },
			worker.TakeOver:  counting,
		} {
			t.Run(fmt.Sprint(name, policy), func(t *testing.T) {
				withClaims(t, policy, func(b *bank) {
					made := map[rune]int{}
					each := callingEach("Abc", made, func(errs []error) error { return retry(answer(errs)) })

					_, err := b.committer().Commit(b.Context(), bankRequest(), each)
					require.Error(b, err)
					_, err = b.committer().Commit(b.Context(), bankRequest(), each)
					require.NoError(b, err)
					require.Equal(b, map[rune]int{'A': 1, 'b': 1, 'c': 1}, made)
				})
			})
		}
	}
}

func TestOnce_FallbackOutlastsTheOutageOfALaterStep(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		recovered := time.Now().Add(20 * time.Minute)
		ship := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "ship", func(context.Context) (int, error) {
				if time.Now().Before(recovered) {
					return 0, worker.Unavailable("carrier", errProviderDown)
				}
				return 1, nil
			})
			return worker.Effects{}, err
		}
		b.work(b.withFallback(func(error) worker.HandlerFunc { return followedBy(ship, booking(10)) }), "1")

		require.Empty(b, b.env.DeadLetters())
		b.requireOneTopUp()
	})
}

// afterOutage books once the outage has passed, and until then asks for a retry.
func afterOutage(outage time.Duration, retry func(error) error) func(error) worker.HandlerFunc {
	back := time.Now().Add(outage)
	return func(error) worker.HandlerFunc {
		if time.Now().Before(back) {
			return returning(worker.Effects{}, retry(errors.New("no stock service")))
		}
		return booking(10)
	}
}

func TestOnce_FallbackOutlastsTheOutageOfAnotherService(t *testing.T) {
	t.Parallel()

	for name, retry := range retryRequests {
		for _, outage := range []time.Duration{20 * time.Second, retryPeriod * 3 / 4} {
			t.Run(fmt.Sprint(name, " ", outage), func(t *testing.T) {
				withRetryPeriod(t, worker.Intervene, func(b *bank) {
					b.work(b.withFallback(afterOutage(outage, retry)), "1")

					require.Empty(b, b.env.DeadLetters())
					b.requireOneTopUp()
				})
			})
		}
	}
}

func TestCommit_FallbackOutlastsTheOutageOfAnotherService(t *testing.T) {
	t.Parallel()

	clients := map[string]struct{ outage, pause time.Duration }{
		"eager":   {20 * time.Second, time.Second},
		"patient": {retryPeriod * 3 / 4, time.Minute},
		"rare":    {retryPeriod * 3 / 2, retryPeriod + time.Minute},
	}
	for name, retry := range retryRequests {
		for kind, client := range clients {
			t.Run(name+" "+kind, func(t *testing.T) {
				withRetryPeriod(t, worker.Intervene, func(b *bank) {
					committer, began := b.committer(), time.Now()
					h := b.withFallback(afterOutage(client.outage, retry))

					for {
						_, err := committer.Commit(b.Context(), bankRequest(), h)
						if err == nil {
							break
						}

						_, final := errors.AsType[*worker.FailedError](err)
						require.False(b, final, "after %v: %v", time.Since(began), err)
						require.Less(b, time.Since(began), client.outage+client.pause)
						time.Sleep(client.pause)
					}

					require.GreaterOrEqual(b, time.Since(began), client.outage)
					b.requireCharges(1)
				})
			})
		}
	}
}

func TestOnce_TooManyStepsEndTheMessage(t *testing.T) {
	t.Parallel()

	for _, policy := range []worker.ClaimPolicy{worker.Intervene, worker.TakeOver} {
		withRetryPeriod(t, policy, func(b *bank) {
			made := map[rune]int{}
			summary := func(errs []error) error { return worker.Unavailable("mail", counting(errs)) }
			b.work(callingEach("abcdefghijklmnopq", made, summary), "1")

			dead := b.env.DeadLetters()
			require.Len(b, dead, 1)
			require.Contains(b, dead[0].Description, `step "q" was not called: a message can have at most 16`)
			require.Len(b, made, 16)
		})
	}
}

func TestOnce_FallbackInDoubtIsKeptAlthoughBothErrorsAreReturned(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		h := b.withFallbackFailing(errNoResponse)
		require.Equal(b, reason.ClaimExpired, b.process("1", h).Reason)

		r := b.replica(h).ResolveStep(b.Context(), bankMessage("1", `{}`), "charge", true, []byte("10"))
		require.True(b, r.Committed(), r.Detail)
		b.requireOneTopUp()
	})
}

// withFallbackFailing returns the errors of two providers. The first is busy once, and the second
// charges the card and returns failure.
func (b *bank) withFallbackFailing(failure error) worker.HandlerFunc {
	busy := true
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, first := worker.Once(ctx, m, "first", func(context.Context) (int64, error) {
			if busy {
				busy = false
				return 0, errProviderDown
			}
			return b.charges.Add(1), nil
		})
		if first == nil {
			return booking(10)(ctx, m)
		}

		effects, second := b.topUp(failure)(ctx, m)
		if second != nil {
			return worker.Effects{}, errors.Join(first, second)
		}
		return effects, nil
	}
}
