//go:build compat

package programs

import (
	"context"
	"errors"

	"github.com/orderworker/orderworker/worker"
)

func init() {
	const topic = "at-most-once"
	topics[topic] = map[string]func(*world){}

	c := partitioned()
	c.Claim = worker.AtMostOnce()
	failure := errors.New("status 503")

	for name, err := range map[string]error{
		"unmarked":    failure,
		"timeout":     context.DeadlineExceeded,
		"NoEffect":    worker.NoEffect(failure),
		"Unavailable": worker.Unavailable("provider", failure),
		"rejection":   worker.Reject("Invalid", worker.NoEffect(failure)),
	} {
		for use, handler := range map[string]func(*world) worker.HandlerFunc{
			"ignored": func(w *world) worker.HandlerFunc { return mailing(w, createOrder, err) },
			"returned": func(w *world) worker.HandlerFunc {
				return (&provider{w: w, script: []error{err}}).Handle
			},
		} {
			topics[topic][name+" is "+use+", message"] = func(w *world) { asMessage(w, c, handler(w)) }
			topics[topic][name+" is "+use+", request"] = func(w *world) { asRequest(w, c, handler(w)) }
		}
	}
}
