package model_test

import (
	"context"
	"net/http"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// applyUnstorableRequest sends a request that only changes a document to some programs without
// separate inbox records, which have nowhere to keep its response. The queue must still recover from
// a later outage.
func (d dice) applyUnstorableRequest(s *scenario) {
	if !s.embedded || s.migration != noMigration || !d.percent(25) {
		return
	}

	s.unstorableRequest = true
	s.outagesOnly = !s.storeFaults
	s.storeFaults = true
	for i := range s.replicas {
		s.incidents = append(s.incidents, incident{at: time.Second / 2, kind: unstorableRequest, target: i})
	}
	s.incidents = append(s.incidents, incident{at: d.moment(time.Millisecond), kind: storeOutage, length: time.Minute})
}

// sendUnstorable checks that the client is not told to retry what can never succeed.
func (w *world) sendUnstorable(target int) {
	w.fleetMu.Lock()
	r := w.fleet[target]
	w.fleetMu.Unlock()

	if r.inboxRecords {
		return
	}

	greet := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		change := worker.Apply(worker.Upsert(view, encode(document{})))
		return workerhttp.Respond(change, http.StatusOK, document{})
	})
	send := func(c connection) {
		got := r.post(c, &message{key: "unstorable", via: viaHTTP}, greet)
		if got.Status < http.StatusInternalServerError || got.Retry && !w.randomStoreFaults() {
			w.t.Errorf("seed %d: an unstorable request gets %+v", w.seed, got)
		}
	}

	select {
	case r.requests <- send:
	case <-time.After(time.Second / 4): // faults have delayed its start
	}
}
