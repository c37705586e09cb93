package worker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/steps"
)

// A message that makes a call and cannot commit ends as a dead letter. A request or a correction
// leaves only its claim, so the claim has to say whether an operator is needed.

// Awaiting says who is expected to continue a claim whose attempt has ended. It selects the claims
// that operators are shown, and changes nothing for a later attempt. Its values are a stored format.
type Awaiting string

const (
	// AwaitingQueue is for a message, which is redelivered or has a dead letter.
	AwaitingQueue Awaiting = ""
	// AwaitingCaller means that a retry can commit, but that no queue ensures one.
	AwaitingCaller Awaiting = "caller"
	// AwaitingOperator means that the attempt has failed finally.
	AwaitingOperator Awaiting = "operator"
	// AwaitingClosure means that an operator has discarded the message, and has yet to close its claim.
	AwaitingClosure Awaiting = "closure"
	// AwaitingNothing means that the handler has rejected the request in answer to its steps.
	AwaitingNothing Awaiting = "nothing"
)

// A stepUse records how a run has used its steps. A step's result is opaque, so only this can tell
// a rejection for a declined card from one that strands a charge.
type stepUse struct {
	// called is true if the run has completed a step itself.
	called atomic.Bool
	// justCalled names the step that the run has completed itself, until a read or a step follows.
	justCalled atomic.Pointer[string]
	// withheld is true if the finished run has failed for want of a call that the next may make.
	withheld bool
	// consulted has the names of the steps whose result [OnceResult] has returned.
	consulted sync.Map
}

// accountsFor reports whether a rejection at the end of the run accounts for all steps. It does for
// the call that the run has just made, and for the steps that it has read with [OnceResult].
func (s *stepUse) accountsFor(all []steps.Step, ranSQL bool) bool {
	open := s.unconsulted(all)

	// A statement may have followed the call. That does not matter for one that compensates others.
	just := s.justCalled.Load()
	if just != nil && (!ranSQL || len(all) > 1) {
		open = slices.DeleteFunc(open, func(name string) bool { return name == *just })
	}
	return len(open) == 0
}

// unconsulted returns the names of the steps that the run has not read with [OnceResult]. The result
// of a step stands for those within it.
func (s *stepUse) unconsulted(all []steps.Step) (names []string) {
	within := map[string]string{}
	for _, step := range all {
		within[step.Name] = step.Within
	}

	for _, step := range all {
		read := false
		for name, depth := step.Name, 0; !read && name != "" && depth < steps.Max; depth++ {
			_, read = s.consulted.Load(name)
			name = within[name]
		}
		if !read {
			names = append(names, step.Name)
		}
	}
	return names
}

// ErrUncommittedCall accompanies another error of [Committer.Commit] if an external call was, or may
// have been, made for the request. Do not tell the client that nothing happened: a new key would
// repeat the call. It does not accompany a handler's rejection in answer to a step's result.
var ErrUncommittedCall = errors.New("worker: an external call for the request is not committed")

// describeCalls tells an operator which calls a request has left uncommitted, and what to do. id is
// that of its record. It has no quote, which is escaped in a key.
func describeCalls(calls knownCalls, id string, awaiting Awaiting) string {
	var done, pending []string
	for _, s := range calls.Steps {
		switch name := textfmt.Clip(s.Name, maxLabel); {
		case !s.Pending():
			done = append(done, name)
		case name != "":
			pending = append(pending, name)
		}
	}

	var text strings.Builder
	if len(done) > 0 {
		fmt.Fprintf(&text, "The steps %q are done, and the request is not committed. ", done)
	}
	if len(pending) > 0 {
		fmt.Fprintf(&text, "The steps %q are in doubt. ", pending)
	}

	switch {
	case awaiting == AwaitingNothing:
		text.WriteString("The handler rejected it in view of their results.")
	case len(calls.unstored) > 0:
		fmt.Fprintf(&text, "The results of %q are not stored yet. If this process ends before the store is back, "+
			"they are in doubt: run `claims resolve '%s' --as done --outcome RESULT --reason REASON`.",
			calls.unstored, id)
	case calls.InDoubt():
		fmt.Fprintf(&text, "An external call may have been made. Unless a retry commits, check the external system "+
			"and run `claims resolve '%s' --as done|not-done --reason REASON`.", id)
	default:
		if awaiting == AwaitingCaller {
			text.WriteString("A retry with the same key continues after them, but may never come. ")
		}
		fmt.Fprintf(&text, "To end the request, reverse the calls or finish its work, and run "+
			"`claims close '%s' --as reversed|finished --reason REASON`.", id)
	}

	return text.String()
}
