//go:build compat

package programs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func init() {
	const topic = "timeouts"
	harmless := worker.NoEffect(context.DeadlineExceeded)

	addVariants(topic, "NoEffect is returned", true, func(w *world) worker.HandlerFunc {
		return (&provider{w: w, script: []error{harmless}}).Handle
	})
	addVariants(topic, "NoEffect and Unavailable", true, func(w *world) worker.HandlerFunc {
		return (&provider{w: w, script: []error{worker.Unavailable("provider", harmless)}}).Handle
	})
	addVariants(topic, "NoEffect is ignored", true, func(w *world) worker.HandlerFunc {
		return mailing(w, createOrder, harmless)
	})
	addVariants(topic, "NoEffect is ignored before a race", true, func(w *world) worker.HandlerFunc {
		return losingOneRace(w, mailing(w, createOrder, harmless))
	})
	addVariants(topic, "doubt is ignored", true, func(w *world) worker.HandlerFunc {
		return mailing(w, createOrder, context.DeadlineExceeded)
	})
}

// fallingBack charges with a second provider if the first has certainly failed, and then runs rest.
// The first provider fails only once, so a run that calls it again charges the card twice.
func fallingBack(w *world, rest worker.HandlerFunc) worker.HandlerFunc {
	first := &remote{w: w, name: "first", script: []error{errors.New("status 503")}}
	second := &remote{w: w, name: "second"}

	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		charge, err := first.step(ctx, m)
		if err != nil {
			if _, _, doubt := worker.OnceResult[string](ctx, m, "first"); doubt != nil {
				return worker.Effects{}, err
			}
			if charge, err = second.step(ctx, m); err != nil {
				return worker.Effects{}, err
			}
		}

		if _, err := rest(ctx, m); err != nil {
			return worker.Effects{}, err
		}
		return worker.Create(worker.Document{Type: "receipt", Content: fmt.Appendf(nil, `{"charge":%q}`, charge)}), nil
	}
}

func init() {
	const topic = "fallbacks"

	addVariants(topic, "race", true, func(w *world) worker.HandlerFunc {
		return losingOneRace(w, fallingBack(w, createOrder))
	})

	for i, name := range []string{"one error", "two errors", "three errors"} {
		addVariants(topic, name, true, func(w *world) worker.HandlerFunc {
			var runs atomic.Int32

			return fallingBack(w, func(context.Context, worker.Message) (worker.Effects, error) {
				if int(runs.Add(1)) <= i+1 {
					return worker.Effects{}, errors.New("no tax rate")
				}
				return worker.Effects{}, nil
			})
		})
	}

	addVariants(topic, "later step is down", true, func(w *world) worker.HandlerFunc {
		back := time.Now().Add(time.Hour)

		return fallingBack(w, func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "ship", func(context.Context) (bool, error) {
				if time.Now().Before(back) { // not noted, because jitter varies the number of attempts
					return false, worker.Unavailable("carrier", errors.New("status 503"))
				}

				w.note("calls", "ship")
				return true, nil
			})
			return worker.Effects{}, err
		})
	})
}

func init() {
	refund := worker.Effects{}.Send(worker.JSONMessage("events", "Refund", 40))

	for name, effects := range map[string]worker.Effects{"no effects": {}, "a refund": refund} {
		addVariants("read-rejections", name, true, func(w *world) worker.HandlerFunc {
			card := &remote{w: w, name: "charge"}

			return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if _, err := card.step(ctx, m); err != nil {
					return worker.Effects{}, err
				}
				if _, _, err := worker.OnceResult[string](ctx, m, "charge"); err != nil {
					return worker.Effects{}, err
				}
				return effects, workerhttp.Reject(http.StatusPaymentRequired, "Declined", "the card was declined")
			}
		})
	}
}

func init() {
	listing := func(method string) func(*world) {
		return serving(worker.Config{}, func(w *world) worker.Handler {
			w.put("a", `"status":"open"`)
			w.put("b", `"status":"paid"`)
			require.NoError(w.t, w.Services.Account.Seed(w.Services.Database, w.Services.Container,
				`{"id":"c","pk":"q","status":"open"}`))

			return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				open, err := worker.QueryAll[struct{ ID string }](ctx, m, "c.status = @1", "open")
				if err != nil {
					return worker.Effects{}, err
				}

				var ids []string
				for _, o := range open {
					ids = append(ids, o.ID)
				}
				slices.Sort(ids)
				return workerhttp.Respond(worker.Effects{}, http.StatusOK, ids)
			})
		}, call{method, "secret", `"k1"`, ""})
	}

	topics["query-all"] = map[string]func(*world){"read": listing(http.MethodGet), "commit": listing(http.MethodPost)}
}

// addWaits adds a program that waits for another service, once for each length of the outage and each
// way to ask for a retry. The service returns an error until its outage ends.
func addWaits(name string, handler func(w *world, service func() error) worker.HandlerFunc) {
	down := errors.New("status 503")
	failures := map[string]error{
		"error":       down,
		"RetryAfter":  worker.RetryAfter(30*time.Second, down),
		"Unavailable": worker.Unavailable("service", down),
	}

	for kind, failure := range failures {
		for _, outage := range []time.Duration{20 * time.Second, time.Minute, time.Hour} {
			addVariants("waits", fmt.Sprintf("%s, %s for %v", name, kind, outage), true, func(w *world) worker.HandlerFunc {
				back := time.Now().Add(outage)

				return handler(w, func() error {
					if time.Now().Before(back) {
						return failure
					}
					return nil
				})
			})
		}
	}
}

// needing creates the order once the service is back.
func needing(service func() error) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if err := service(); err != nil {
			return worker.Effects{}, err
		}
		return createOrder(ctx, m)
	}
}

// shipping calls the service in a step. Only the success is noted, because jitter varies the number
// of attempts.
func shipping(w *world, service func() error) worker.HandlerFunc {
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "ship", func(context.Context) (bool, error) {
			if err := service(); err != nil {
				return false, err
			}

			w.note("calls", "ship")
			return true, nil
		})
		if err != nil {
			return worker.Effects{}, err
		}
		return createOrder(ctx, m)
	}
}

func init() {
	addWaits("after a charge", func(w *world, service func() error) worker.HandlerFunc {
		return mailing(w, needing(service))
	})
	addWaits("after a fallback", func(w *world, service func() error) worker.HandlerFunc {
		return fallingBack(w, needing(service))
	})
	addWaits("in a step after a fallback", func(w *world, service func() error) worker.HandlerFunc {
		return fallingBack(w, shipping(w, service))
	})
	addWaits("after an ignored email", func(w *world, service func() error) worker.HandlerFunc {
		mail := &remote{w: w, name: "mail", script: []error{errors.New("status 503")}}
		card := &remote{w: w, name: "charge"}

		return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, _ = mail.step(ctx, m)
			if _, err := card.step(ctx, m); err != nil {
				return worker.Effects{}, err
			}
			return needing(service)(ctx, m)
		}
	})
	addWaits("in a loop", func(w *world, service func() error) worker.HandlerFunc {
		mail := &remote{w: w, name: "mail"}

		return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			effects, unshipped := shipping(w, service)(ctx, m)
			_, unsent := mail.step(ctx, m)
			return effects, errors.Join(unshipped, unsent)
		}
	})
}
