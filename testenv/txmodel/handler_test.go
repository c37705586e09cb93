package txmodel_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker"
)

const (
	declined = "Declined"
	charge   = "charge"
	notify   = "notify"
)

var errGenerated = errors.New("generated failure")

// A run is one call of the handler or the reconciler. Its id is in all that it commits.
type run struct {
	*message

	id         string
	documentID string
	verdict    verdict
}

// A call is a request to the external system, which does not deduplicate.
type call struct {
	*run

	step string
	// inDoubt is true if the engine told the run that an earlier attempt may have made the call.
	inDoubt bool
}

type handler struct{ *replica }

func (h handler) begin(m worker.Message) *run {
	w := h.world
	w.mu.Lock()
	defer w.mu.Unlock()

	u := &run{message: w.messages[m.ApplicationProperties["number"].(int64)-1], documentID: m.DocumentID}
	u.id = fmt.Sprintf(`{"run":%d}`, len(w.runs))
	u.verdict = u.final
	if count(w.runs, func(other *run) bool { return other.content == u.content }) < u.earlyRuns {
		u.verdict = u.early
	}

	w.runs = append(w.runs, u)
	w.log("%s: %s of #%d %s, claim %+v", h.name, u.id, u.number, u.verdict, m.Claim)
	return u
}

func (h handler) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	u := h.begin(m)

	var err error
	switch {
	case u.call == onceBefore, u.call == onceAround:
		err = h.once(ctx, m, u, charge)
	case u.call == directCall && u.verdict == accepts: // any other answer would deny the call
		err = h.call(m, u, charge)
	}
	if err == nil {
		err = work(ctx, m, u)
	}
	if err == nil && u.call == onceAround {
		err = h.once(ctx, m, u, notify)
	}
	if err != nil {
		return worker.Effects{}, err
	}

	time.Sleep(u.thinks)
	return conclude(u)
}

// work books the amount, in two entries if the run both opens and queues.
func work(ctx context.Context, m worker.Message, u *run) (err error) {
	tx, e := txOf(ctx, m), entry{account: u.account, amount: u.amount, run: u}
	if u.work != queues {
		err = tx.book(ctx, e)
	}
	if u.work != opens {
		err = errors.Join(err, tx.queue(e))
	}

	if u.swallows {
		return nil
	}
	return err
}

func conclude(u *run) (worker.Effects, error) {
	switch u.verdict {
	case rejects:
		return worker.Effects{}, worker.Reject(declined, errGenerated)
	case ignores:
		return worker.Ignore(declined), nil
	case panics:
		panic(errGenerated)
	case hangs:
		time.Sleep(handlerTimeout + 5*time.Second)
		return worker.Effects{}, errGenerated
	case fails:
		return worker.Effects{}, errGenerated
	}

	var effects worker.Effects
	if u.request {
		effects.Outcome = []byte(u.id)
	}
	if u.sends {
		effects = effects.Send(worker.Outgoing{Name: "booked", To: destination, Body: []byte(u.id)})
	}
	return effects, nil
}

func (h handler) once(ctx context.Context, m worker.Message, u *run, step string) error {
	_, err := worker.Once(ctx, m, step, func(context.Context) (bool, error) { return true, h.call(m, u, step) })
	return err
}

func (h handler) call(m worker.Message, u *run, step string) error {
	if h.store.dead.Load() {
		return errGenerated
	}

	w := h.world
	first := !w.wasCalled(u, step)

	w.mu.Lock()
	w.calls = append(w.calls, call{run: u, step: step, inDoubt: m.Claim.Previous})
	w.mu.Unlock()

	w.log("%s: %s calls %s", h.name, u.id, step)
	travel()
	if u.losesResponse && first {
		return worker.InDoubt(errGenerated)
	}
	return nil
}

func (w *world) wasCalled(u *run, step string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.calls, func(c call) bool { return c.content == u.content && c.step == step })
}

// reconciling asks the external system. It does its work first, which must count only if it then
// finds the message done and accepts it.
type reconciling struct{ handler }

func (h reconciling) Reconcile(ctx context.Context, m worker.Message) (worker.Reconciliation, error) {
	u := h.begin(m)
	if err := work(ctx, m, u); err != nil {
		return worker.Unknown(), err
	}

	switch step := m.Claim.PendingStep; {
	case step != "" && h.world.wasCalled(u, step):
		reach("reconciler supplies a step")
		return worker.StepDone(step, true), nil
	case step != "", u.call != directCall, !h.world.wasCalled(u, charge):
		return worker.NotDone(), nil
	}

	reach("reconciler " + string(u.verdict))
	effects, err := conclude(u)
	return worker.Done(effects), err
}

func count[T any](all []T, match func(T) bool) (n int) {
	for _, v := range all {
		if match(v) {
			n++
		}
	}
	return n
}
