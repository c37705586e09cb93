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

const (
	scheduleDelay = 20 * time.Second
	partName      = "line"
)

// handler turns the generated routes into handlers as a user would write them, with no precautions
// against concurrency.
func (r *replica) handler() worker.Handler {
	handlers := map[string]worker.Handler{}
	for i := range r.world.routes {
		handlers[subject(i)] = r.routeHandler(i, nil)
	}

	return worker.Route(worker.BySubject, handlers, r.world.unknownTypes())
}

func subject(route int) string { return fmt.Sprint("route", route) }

// routeHandler returns a route's handler for one attempt of a request, or with nil for the queue.
func (r *replica) routeHandler(i int, request *message) worker.Handler {
	if r.marks && r.world.routes[i].unclaimed {
		return worker.Unclaimed(r.plainHandler(i, request))
	}

	return r.plainHandler(i, request)
}

func (r *replica) plainHandler(i int, request *message) worker.Handler {
	h := generated{r, r.world.routes[i], request}
	switch {
	case r.world.reconcilesSteps:
		return stepReconciling{h}
	case h.route.call == reconciledCall:
		return reconciling{h}
	}

	return h
}

type generated struct {
	replica *replica
	route   route
	request *message
}

// arrivalOf returns the message that the handler was called for.
func (h generated) arrivalOf(m worker.Message) *message {
	if h.request != nil {
		return h.request
	}

	return h.replica.world.arrivalOf(m)
}

func (h generated) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	return worker.Typed(func(ctx context.Context, m worker.Message, body content) (worker.Effects, error) {
		u := run{generated: h, m: m, arrival: h.arrivalOf(m), amount: body.Amount}
		u.replica.log(opBegin, u.arrival, "", "")
		if m.Claim.Previous {
			u.replica.log(opDoubt, u.arrival, "", "takeover")
		}

		effects, err := u.handle(ctx)
		u.replica.log(opEnd, u.arrival, "", string(u.decided))

		return effects, err
	}).Handle(ctx, m)
}

// A run is one call of a generated handler.
type run struct {
	generated
	m       worker.Message
	arrival *message
	amount  int64
	decided verb // empty if the run fails

	read   documents
	etags  map[string]string
	savers map[string]func(document, lineEdit) worker.Change
}

func (u *run) handle(ctx context.Context) (worker.Effects, error) {
	if err := u.fail(ctx); err != nil {
		return worker.Effects{}, err
	}

	if u.route.call == onceFirst || u.route.call == twoSteps {
		if err := u.once(ctx, charge); err != nil {
			return worker.Effects{}, err
		}
	}
	if err := u.peek(ctx); err != nil {
		return worker.Effects{}, err
	}
	if err := u.readAll(ctx); err != nil {
		return worker.Effects{}, err
	}

	a, value := u.route.decide(u.read, u.amount)
	u.replica.log(opRun, u.arrival, "", fmt.Sprintf("read %v: %s %d", u.read, a.verb, value))
	done := u.occupy()
	u.think()
	done()
	if u.arrival.failure() == slow {
		time.Sleep(slowRun)
	}
	if err := u.stallIf(ctx, stallAfterReads); err != nil {
		return worker.Effects{}, err
	}

	if err := u.callBeforeCommit(ctx, a); err != nil {
		return worker.Effects{}, err
	}
	if err := u.replica.crashIf(ctx, u.arrival, crashInCall, crashInReconciler, crashAtEnd); err != nil {
		return worker.Effects{}, err
	}

	u.decided = a.verb
	switch a.verb {
	case reject:
		return u.besideRejection(ctx), worker.Reject(string(rejectedWith(value)), errors.New("rejected by a rule"))
	case ignore:
		return worker.Ignore("Rule"), nil
	}

	return u.effects(a, value)
}

func (u *run) callBeforeCommit(ctx context.Context, a action) error {
	switch step := u.route.call.lastStep(); {
	case u.route.call == onceToDecide:
		return u.once(ctx, charge)
	case step != "" && a.calls():
		return u.once(ctx, step)
	case step != "":
		return u.skip(ctx, step)
	case a.calls() && u.route.call != noCall && u.route.call != onceFirst:
		return u.call(ctx, charge)
	}

	return nil
}

// think lets other messages and incidents interleave with a handler.
func (u *run) think() {
	limit := 20 * time.Millisecond
	if u.replica.world.focus == groupCommits { // only fast handlers form large groups
		limit = 4 * time.Millisecond
	}

	time.Sleep(rand.N(limit))
}

var errGenerated = errors.New("generated failure")

// fail returns the error with which the handler fails before it does anything.
func (u *run) fail(ctx context.Context) error {
	f := u.arrival.failure()
	if f.temporary() && u.replica.world.elapsed() >= f.end() {
		return nil
	}

	switch f {
	case fatal:
		return u.replica.crashIf(ctx, u.arrival, crashAtStart)
	case saleCloses:
		return u.checkSale()
	case poisonPanic:
		panic(errGenerated)
	case poisonError, passingError:
		return errGenerated
	case retryAfter:
		return worker.RetryAfter(15*time.Second, errGenerated)
	case unavailable:
		return worker.Unavailable("payments", errGenerated)
	case dependencyHangs:
		<-ctx.Done()
		return worker.Unavailable("payments", ctx.Err())
	}

	return nil
}

func (u *run) effects(a action, value int64) (worker.Effects, error) {
	plain := document{N: value, By: u.arrival.number}

	var e worker.Effects
	for _, w := range a.writes {
		e.Changes = append(e.Changes, u.change(a, w, plain))
		if w.kind.versioned() {
			e = e.SetVersion(view, "/_version", u.amount)
		}
	}

	if a.create {
		e.Documents = []worker.Document{{Type: "entry", Content: encode(plain)}}
	}
	if a.part {
		e.Documents = append(e.Documents, worker.Document{Type: "entry", Name: partName, Content: encode(plain)})
	}
	if a.send {
		event := worker.JSONMessage(destination, "event", plain)
		event.SessionID = u.m.SessionID
		if a.scheduled {
			event.ScheduledAt = u.m.EnqueuedAt.Add(scheduleDelay)
		}
		e = u.converse(e.Send(event), a, plain)
	}
	if a.withoutRecord {
		e = e.WithoutRecord()
	}
	if u.arrival.via == viaHTTP {
		return u.respond(e, plain)
	}
	if !a.withoutRecord && !u.replica.world.embedded {
		e.Outcome = encode(plain)
	}

	return e, nil
}

func (u *run) change(a action, w write, d document) worker.Change {
	setN, setBy := worker.Set("/n", d.N), worker.Set("/by", d.By)

	switch w.kind {
	case save:
		return u.savers[w.id](d, a.edit)
	case replace:
		if etag, found := u.etags[w.id]; found {
			return worker.Replace(w.id, withCode(w.id, d), etag)
		}
	case increment:
		return worker.Patch(w.id, worker.Increment("/n", d.N), setBy)
	case insert:
		return orElse(worker.Insert(w.id, withCode(w.id, d)), a.otherwise)
	case patchIfBelow:
		return orElse(worker.Patch(w.id, setN, setBy).Where("c.n < @1", u.amount), a.otherwise)
	case remove, removeVersion:
		return worker.Delete(w.id, "")
	case upsertVersion:
		d.Version = u.amount
	case patchVersion:
		return worker.Patch(w.id, setN, setBy)
	}

	return worker.Upsert(w.id, withCode(w.id, d))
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
