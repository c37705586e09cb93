package model_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// The external calls.
const (
	charge = "charge"
	notify = "notify"
)

// handler turns the generated routes into handlers as a user would write them, with no precautions
// against concurrency.
func (r *replica) handler() worker.Handler {
	handlers := map[string]worker.Handler{}
	for i, route := range r.world.routes {
		var h worker.Handler = generated{r, route}
		if route.call == reconciledCall {
			h = reconciling{generated{r, route}}
		}
		if r.world.reconcilesSteps {
			h = stepReconciling{generated{r, route}}
		}
		handlers[fmt.Sprint("route", i)] = h
	}

	return worker.Route(worker.BySubject, handlers, worker.RejectUnknown)
}

type generated struct {
	replica *replica
	route   route
}

type reconciling struct{ generated }

func (h reconciling) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	if _, called := h.replica.world.called.Load(m.MessageID + " " + charge); !called {
		return worker.NotDone(), nil
	}

	h.route.call = noCall
	effects, err := h.Handle(ctx, m)

	return worker.Done(effects), err
}

func (h generated) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	r, route := h.replica, h.route

	var body content
	if err := json.Unmarshal(m.Body, &body); err != nil {
		return worker.Effects{}, err
	}
	if err := r.fail(body.Failure); err != nil {
		return worker.Effects{}, err
	}

	// The amount passes through the step's result, so a wrong result shows in the documents.
	once := func(step string) (err error) {
		body.Amount, err = worker.Once(ctx, m, step, func(context.Context) (int64, error) {
			r.call(m, step)
			return body.Amount, nil
		})
		return err
	}
	if route.call == onceFirst || route.call == twoSteps {
		if err := once(charge); err != nil {
			return worker.Effects{}, err
		}
	}

	read, etags, err := r.readAll(ctx, m, route.reads)
	if err != nil {
		return worker.Effects{}, err
	}

	a, value := route.decide(read, body.Amount)
	r.log(opRun, m, fmt.Sprintf("read %v: %s %d", read, a.verb, value))
	r.think()

	switch a.verb {
	case reject:
		return worker.Effects{}, worker.Reject(string(rejectedWith(value)), errors.New("rejected by a rule"))
	case ignore:
		return worker.Ignore("Rule"), nil
	}

	switch route.call {
	case directCall, reconciledCall:
		r.call(m, charge)
	case onceLast:
		err = once(charge)
	case twoSteps:
		err = once(notify)
	}

	return effectsOf(a, m, body.Amount, value, etags), err
}

// think lets other messages and incidents interleave with a handler.
func (r *replica) think() {
	limit := 20 * time.Millisecond
	if r.world.focus == groupCommits { // only fast handlers form large groups
		limit = 4 * time.Millisecond
	}

	time.Sleep(rand.N(limit))
}

func (r *replica) fail(f failure) error {
	err := errors.New("generated failure")
	switch {
	case f == poisonPanic:
		panic(err)
	case f == poisonError:
		return err
	case f == "" || r.world.elapsed() >= f.end():
		return nil
	case f == unavailable:
		return worker.Unavailable("payments", err)
	case f == retryAfter:
		return worker.RetryAfter(15*time.Second, err)
	}

	return err
}

// call stands for a request to an external system that cannot deduplicate.
func (r *replica) call(m worker.Message, step string) {
	if r.dead.Load() {
		return
	}
	r.world.called.Store(m.MessageID+" "+step, true)

	op := opCall
	if m.Claim.Previous {
		op = opCallInDoubt
	}

	r.log(op, m, fmt.Sprintf("claim %d: %s", m.Claim.Attempt, step))
	r.world.afterCall(r)
	r.think()
}

func (r *replica) readAll(ctx context.Context, m worker.Message, ids []string) (documents, map[string]string, error) {
	read, etags := documents{}, map[string]string{}
	for _, id := range ids {
		r.think()

		state, err := m.Read(ctx, id)
		if errors.Is(err, worker.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}

		var d document
		if err := json.Unmarshal(state.Content, &d); err != nil {
			return nil, nil, err
		}
		read[id] = d
		etags[id] = state.ETag
	}

	return read, etags, nil
}

func effectsOf(a action, m worker.Message, amount, value int64, etags map[string]string) worker.Effects {
	plain := document{N: value, By: m.SequenceNumber}
	versioned := document{N: value, By: m.SequenceNumber, Version: amount}
	setBy := worker.Set("/by", m.SequenceNumber)

	var e worker.Effects
	for _, w := range a.writes {
		change := worker.Upsert(w.id, withCode(w.id, plain))
		switch w.kind {
		case replace:
			if etag, found := etags[w.id]; found {
				change = worker.Replace(w.id, withCode(w.id, plain), etag)
			}
		case increment:
			change = worker.Patch(w.id, worker.Increment("/n", value), setBy)
		case insert:
			change = orElse(worker.Insert(w.id, withCode(w.id, plain)), a.otherwise)
		case patchIfBelow:
			change = orElse(worker.Patch(w.id, worker.Set("/n", value), setBy).Where("c.n < @1", amount), a.otherwise)
		case remove, removeVersion:
			change = worker.Delete(w.id, "")
		case upsertVersion:
			change = worker.Upsert(w.id, withCode(w.id, versioned))
		case patchVersion:
			change = worker.Patch(w.id, worker.Set("/n", value), setBy)
		}

		e.Changes = append(e.Changes, change)
		if w.id == view {
			e = e.SetVersion(view, "/_version", amount)
		}
	}

	if a.create {
		e.Documents = []worker.Document{{Type: "entry", Content: encode(plain)}}
	}
	if a.send {
		e = e.Send(worker.Outgoing{Name: "event", To: destination, SessionID: m.SessionID, Body: encode(plain)})
	}
	if a.withoutRecord {
		e = e.WithoutRecord()
	}

	return e
}

func orElse(c worker.Change, otherwise verb) worker.Change {
	switch otherwise {
	case reject:
		return c.OrReject(string(conditionRejected))
	case ignore:
		return c.OrIgnore("Condition")
	}

	return c
}

func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}

	return text
}
