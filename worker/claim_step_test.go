package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func TestOnce_NestedStepIsReplayedWithItsOuterStep(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		checkout := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "checkout", func(ctx context.Context) (int, error) {
				return worker.Once(ctx, m, "pay", func(ctx context.Context) (int, error) {
					_, err := b.topUp(nil)(ctx, m)
					return 10, err
				})
			})
			require.NoError(b, err)
			return booking(10)(ctx, m)
		}

		b.process("1", followedBy(checkout, returning(worker.Effects{}, errors.New("next step failed"))))
		r := b.process("1", checkout)
		require.Equal(b, worker.Created, r.Judgement, r.Detail)
		b.requireOneTopUp()
	})
}

// withFallback charges at a second provider if the first fails, which it does on its first call.
// finish gets the first one's error.
func (b *bank) withFallback(finish func(first error) worker.HandlerFunc) worker.HandlerFunc {
	down := true
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "first", func(context.Context) (int64, error) {
			if down {
				down = false
				return 0, errors.New("refused")
			}
			return b.charges.Add(1), nil
		})
		if err != nil {
			_, _ = b.topUp(nil)(ctx, m)
		}
		return finish(err)(ctx, m)
	}
}

func TestOnce_RerunDoesNotCallTheStepThatAFallbackReplaced(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		race := sync.OnceFunc(func() { b.write(setBalance("a", 5)) })
		b.work(b.withFallback(func(error) worker.HandlerFunc { return racedBy(race, booking(10)) }), "1")

		require.Empty(b, b.env.DeadLetters())
		b.requireBalance("a", 15)
		b.requireCharges(1)
	})
}

func TestOnce_RerunThatMissesTheFallbackMakesNoCall(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.process("1", b.withFallback(func(error) worker.HandlerFunc { return returning(worker.Effects{}, nil) }))

		r := b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			charge := func(context.Context) (int64, error) { return b.charges.Add(1), nil }
			_, err := worker.Once(ctx, m, "first", charge)
			return worker.Effects{}, err
		})
		require.Equal(b, reason.StepSkipped, r.Reason)
		b.requireCharges(1)
	})
}

func TestOnce_HandlersOwnErrorKeepsTheFallback(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		finish := returning(worker.Effects{}, errors.New("the ledger refused")) // has the text of the step's error
		h := b.withFallback(func(error) worker.HandlerFunc { return finish })

		require.Equal(b, worker.CauseHandlerError, b.process("1", h).Cause)
		require.Contains(b, b.process("1", h).Detail, `step "first" was not called`)

		finish = booking(10)
		require.Equal(b, worker.Created, b.process("1", h).Judgement)
		b.requireCharges(1)
	})
}

var errProviderDown = errors.New("down")

// callingEach makes one call for each letter, and counts those that succeed. The first try of an
// upper-case letter fails. The handler fails with what answer makes of the steps' errors.
func callingEach(names string, made map[rune]int, answer func(errs []error) error) worker.HandlerFunc {
	tried := map[rune]bool{}
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		var errs []error
		for _, name := range names {
			_, err := worker.Once(ctx, m, string(name), func(context.Context) (int, error) {
				if unicode.IsUpper(name) && !tried[name] {
					tried[name] = true
					return 0, errProviderDown
				}
				made[name]++
				return 1, nil
			})
			if err != nil {
				errs = append(errs, err)
			}
		}

		if len(errs) == 0 {
			return worker.Ignore("Done"), nil
		}
		return worker.Effects{}, answer(errs)
	}
}

func TestOnce_FailedStepIsRetriedIfTheHandlerReturnsItsError(t *testing.T) {
	t.Parallel()

	for name, answer := range map[string]func([]error) error{
		"joined": func(errs []error) error { return errors.Join(errs...) },
		"quoted": func(errs []error) error { return fmt.Errorf("calls failed: %v", errs) },
		"first":  func(errs []error) error { return errs[0] },
		"last":   func(errs []error) error { return fmt.Errorf("a call: %w", errs[len(errs)-1]) },
	} {
		for _, steps := range []string{"Ab", "ABc", "AbC", "AbCd"} {
			t.Run(name+" "+steps, func(t *testing.T) {
				withClaims(t, worker.Intervene, func(b *bank) {
					made := map[rune]int{}
					b.work(callingEach(steps, made, answer), "1")

					require.Empty(b, b.env.DeadLetters())
					for _, step := range steps {
						require.Equal(b, 1, made[step], string(step))
					}
				})
			})
		}
	}
}

func counting(errs []error) error { return fmt.Errorf("%d calls failed", len(errs)) }

func TestOnce_TakeOverRetriesAStepWhoseErrorIsHidden(t *testing.T) {
	t.Parallel()

	for _, steps := range []string{"Ab", "ABc", "AbC", "AbCd"} {
		for _, nested := range []bool{false, true} {
			withClaims(t, worker.TakeOver, func(b *bank) {
				logs := &logBuffer{}
				b.config.Logger = slog.New(slog.NewTextHandler(logs, nil))

				made := map[rune]int{}
				each := callingEach(steps, made, counting)
				h := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					if !nested {
						return each(ctx, m)
					}
					_, err := worker.Once(ctx, m, "all", func(ctx context.Context) (int, error) {
						_, err := each(ctx, m)
						return 0, err
					})
					return worker.Ignore("Done"), err
				}

				require.Equal(b, worker.CauseHandlerError, b.process("1", h).Cause)
				require.NotEqual(b, worker.CauseHandlerError, b.process("1", h).Cause, "one retry is enough")
				require.Contains(b, logs.String(), "a fallback may have replaced it")
				for _, step := range steps {
					require.Equal(b, 1, made[step], string(step))
				}
			})
		}
	}
}

func TestOnce_TakeOverKeepsTheFallbackWhileALaterStepFails(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		finish := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, _ = worker.Once(ctx, m, "mail", func(context.Context) (int, error) { return 0, errProviderDown })
			return worker.Effects{}, errors.New("no mail")
		})
		h := b.withFallback(func(error) worker.HandlerFunc { return finish })
		for range 3 {
			require.Equal(b, worker.CauseHandlerError, b.process("1", h).Cause)
		}

		finish = booking(10)
		require.Equal(b, worker.Created, b.process("1", h).Judgement)
		b.requireCharges(1)
	})
}

func TestOnce_LaterStepsErrorKeepsTheFallback(t *testing.T) {
	t.Parallel()

	for _, steps := range []string{"AbC", "AbCd"} {
		withClaims(t, worker.Intervene, func(b *bank) {
			made := map[rune]int{}
			h := callingEach(steps, made, func(errs []error) error {
				if len(errs) == 1 { // b stands in for A
					return worker.Reject("Finished", errors.New("every call is made"))
				}
				return errs[1]
			})
			b.work(h, "1")

			require.Zero(b, made['A'])
			require.Equal(b, 1, made['C'])
		})
	}
}

func TestOnceResult_SaysWhetherAFailedStepIsInDoubt(t *testing.T) {
	t.Parallel()

	for cause, want := range map[error]bool{
		errProviderDown:          false,
		worker.NoEffect(io.EOF):  false,
		io.EOF:                   true,
		context.DeadlineExceeded: true,
		errNoResponse:            true,
	} {
		withClaims(t, worker.TakeOver, func(b *bank) {
			// A refusal does not clear an earlier doubt.
			for _, cause := range []error{cause, errProviderDown} {
				b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) { return 0, cause })
					assert.Equal(t, cause, err)

					_, _, doubt := worker.OnceResult[int](ctx, m, "charge")
					assert.Equal(t, want, doubt != nil, cause)
					return worker.Effects{}, err
				})
			}
		})
	}
}

func TestOnce_CommitWithStepInDoubtIsReported(t *testing.T) {
	t.Parallel()

	for cause, reported := range map[error]bool{io.EOF: true, errProviderDown: false, worker.NoEffect(io.EOF): false} {
		withClaims(t, worker.Intervene, func(b *bank) {
			logs := &logBuffer{}
			b.config.Logger = slog.New(slog.NewTextHandler(logs, nil))

			r := b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				_, _ = worker.Once(ctx, m, "mail", func(context.Context) (int, error) { return 0, cause })
				return booking(10)(ctx, m)
			})
			require.Equal(b, worker.Created, r.Judgement)

			if !reported {
				require.Empty(b, logs.String())
				return
			}
			require.Regexp(b, `^[^\n]*level=WARN .*event=call_in_doubt .*document_id=1 .*mail.*\n$`, logs.String())
			b.requireSteps(worker.Step{Name: "mail"})
		})
	}
}

func TestCommit_ResponseWithStepInDoubtIsReported(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		logs := &logBuffer{}
		b.config.Logger = slog.New(slog.NewTextHandler(logs, nil))
		h := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, _ = b.topUp(io.EOF)(ctx, m)
			return worker.Effects{Outcome: []byte(`"failed"`)}, nil
		})

		_, err := b.committer().Commit(b.Context(), bankRequest(), h)
		require.NoError(b, err)
		require.Contains(b, logs.String(), "event=call_in_doubt")
	})
}
