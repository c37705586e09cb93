package txmodel_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// A request is taken by any replica that is up.
type request func(*replica, *worker.Committer)

// serve accepts requests until ctx ends, and then finishes those in flight, as an HTTP server does.
func (r *replica) serve(ctx context.Context, c *worker.Committer) {
	var relay, inFlight sync.WaitGroup
	relayCtx, stopRelay := context.WithCancel(context.WithoutCancel(ctx))
	relay.Go(func() { c.Run(relayCtx) })

	for ctx.Err() == nil {
		select {
		case serve := <-r.world.requestQueue:
			inFlight.Go(func() { serve(r, c) })
		case <-ctx.Done():
		}
	}

	inFlight.Wait()
	stopRelay()
	relay.Wait()
}

// request plays an HTTP client, which retries with the same key until it has an answer.
func (w *world) request(m *message) {
	for try := 1; ; try++ {
		response, err := w.attempt(m)
		w.log("client of #%d: %+v, %v", m.number, response, err)

		e := ending{at: w.elapsed(), response: response}
		rejection, rejected := errors.AsType[*worker.RejectError](err)
		switch {
		case err == nil:
		case rejected:
			e.reason = rejection.Reason
		case errors.Is(err, worker.ErrKeyReused):
			e.reason = reason.ContentConflict
		case errors.Is(err, worker.ErrRequestInDoubt):
			e.reason = reason.ClaimExpired
		case m.poison() && try > m.earlyRuns+2, w.elapsed() > giveUp:
			e.reason = gaveUp
		default:
			time.Sleep(rand.N(min(time.Duration(try)*time.Second, 15*time.Second)))
			continue
		}

		w.end(m, e)
		return
	}
}

func (w *world) attempt(m *message) (response worker.Response, err error) {
	answered := make(chan struct{})
	w.requestQueue <- func(r *replica, c *worker.Committer) {
		defer close(answered)

		response, err = c.Commit(w.t.Context(), worker.Request{
			Caller:     "client",
			Key:        m.key,
			Operation:  "book",
			Body:       m.body(),
			Properties: map[string]any{"number": m.number, "account": m.account, "alias": m.alias()},
		}, r.handler())
		if r.store.dead.Load() {
			err = errCut
		}
	}

	<-answered
	return response, err
}

func (m *message) body() []byte  { return fmt.Appendf(nil, `{"amount":%d}`, m.amount) }
func (m *message) alias() string { return "alias-" + m.account }
