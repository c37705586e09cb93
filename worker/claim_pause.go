package worker

import (
	"context"
	"slices"
	"sync"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/steps"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// A stepGate keeps one run from beginning a step that is paused, and reports how its calls have
// ended. Package waitlist decides when a step is paused. A run that is held is discarded, like one
// that a graceful stop cuts short, so its handler cannot act on the pause.
//
// It is safe for concurrent use. A nil gate holds nothing: only a queue message under [AtMostOnce]
// has one.
type stepGate struct {
	caller *waitlist.Caller
	// repeated names the steps that a reconciler has found not done. They are neither held nor
	// counted, or a few invalid messages would renew the pause with each of their retries.
	repeated []string

	mu       sync.Mutex
	route    string
	called   []string
	inFlight int
	idle     chan struct{} // closed when inFlight returns to zero
	inDoubt  bool          // a call of this run has ended in doubt
	held     *waitlist.PausedError
	ended    bool
}

func newStepGate(c ClaimConfig, g consumer.Gate) *stepGate {
	if c.OnExpired != atMostOnce {
		return nil
	}

	caller := g.NewCaller()
	if caller == nil {
		return nil
	}
	return &stepGate{caller: caller}
}

// resumed reports whether the message has just waited for a pause.
func (g *stepGate) resumed() bool { return g != nil && g.caller.Resumed }

// reconciled notes a reconciler's findings, which have turned the steps before into after.
func (g *stepGate) reconciled(route string, before, after []steps.Step) {
	if g == nil {
		return
	}

	for _, s := range before {
		switch {
		case !s.Pending() || s.Name == "":
		case slices.ContainsFunc(after, func(found steps.Step) bool { return found.Name == s.Name }):
			g.caller.Confirmed(route, s.Name)
		default:
			g.repeated = append(g.repeated, s.Name)
		}
	}
}

// enter returns an error if the step must not begin. Otherwise [stepGate.leave] must follow its call.
//
// It first waits for the run's other calls. Suppose that a handler charges and ships in one errgroup,
// and the charge is paused. An immediate error would cancel the shipment, and leave that in doubt.
func (g *stepGate) enter(ctx context.Context, path route, name string) error {
	if g == nil {
		return nil
	}

	_, route := path.recorded()
	for {
		idle, err := g.tryEnter(route, name, ctx.Err() == nil)
		if idle == nil {
			return err
		}

		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
}

// tryEnter is [stepGate.enter], but returns a channel instead of waiting for it.
func (g *stepGate) tryEnter(route, name string, mayWait bool) (idle <-chan struct{}, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.held != nil {
		return nil, g.held
	}

	if !g.ended && !slices.Contains(g.repeated, name) {
		paused := g.caller.Begin(route, name)
		switch {
		case paused == nil, g.inDoubt: // a run with a call in doubt can commit, but cannot be repeated
			g.route = route
			g.called = append(g.called, name)
		case g.inFlight > 0 && mayWait:
			return g.idle, nil
		default:
			g.held = paused
			return nil, paused
		}
	}

	if g.inFlight == 0 {
		g.idle = make(chan struct{})
	}
	g.inFlight++
	return nil, nil
}

// leave notes that a step has returned.
func (g *stepGate) leave(ledger *steps.Ledger, name string) {
	if g == nil {
		return
	}

	g.mu.Lock()
	defer g.mu.Unlock()

	g.inDoubt = g.inDoubt || ledger.LeftDoubt(name)
	g.inFlight--
	if g.inFlight == 0 {
		close(g.idle)
	}
}

// heldBy returns the pause for which the run is discarded, or nil.
func (g *stepGate) heldBy() *waitlist.PausedError {
	if g == nil {
		return nil
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// end reports the calls of a run that has ended with res, which is nil if a commit is prepared. It
// returns true if it has counted one as in doubt.
func (g *stepGate) end(ledger *steps.Ledger, res *result) (doubted bool) {
	if g == nil {
		return false
	}

	g.mu.Lock()
	defer g.mu.Unlock()

	g.ended = true
	if len(g.called) == 0 {
		return false
	}

	outcomes := make(map[string]waitlist.Outcome, len(g.called))
	for _, name := range g.called {
		outcomes[name] = outcomeOfCall(ledger, name, res)
		doubted = doubted || outcomes[name] == waitlist.InDoubt
	}

	detail := ""
	if doubted {
		detail = textfmt.ErrorText(res.err)
	}
	g.caller.End(g.route, outcomes, detail)
	return doubted
}

// outcomeOfCall returns the evidence that a run with the result res gives about one of its steps.
func outcomeOfCall(ledger *steps.Ledger, name string, res *result) waitlist.Outcome {
	inDoubt := ledger.LeftDoubt(name)
	succeeded := !inDoubt && !ledger.Step(name).Pending()

	// A handler that does without a courtesy email must not begin to wait for it.
	commits := res == nil || res.is(CauseIgnored)
	messageAtFault := res.is(CauseRejected)
	cutOff := res.is(CauseStopped) || res.is(CauseLockLost) || res.is(CauseInProgress)

	switch {
	case succeeded, commits:
		return waitlist.Succeeded
	case !inDoubt, messageAtFault, cutOff:
		return waitlist.Inconclusive
	}
	return waitlist.InDoubt
}
