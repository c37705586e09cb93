package consumer

import (
	"cmp"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// PropertyRetry is the application property that holds a message's [waitlist.Note].
const PropertyRetry = "orderworker-retry"

// maxNoteDetail bounds the error text in a retry note, in bytes.
const maxNoteDetail = 256

func retryProperties(n waitlist.Note) map[string]any {
	return map[string]any{PropertyRetry: n.Encode()}
}

// deferredNote returns the note of m if a worker deferred it.
func deferredNote(m *azservicebus.ReceivedMessage) (waitlist.Note, bool) {
	if m == nil || m.SequenceNumber == nil || m.State != azservicebus.MessageStateDeferred {
		return waitlist.Note{}, false
	}
	return waitlist.ParseNote(*m.SequenceNumber, m.ApplicationProperties[PropertyRetry])
}

func waiterOf(m *azservicebus.ReceivedMessage, note waitlist.Note) waitlist.Message {
	return waitlist.Message{Note: note, ID: body.MessageID(m), Deliveries: m.DeliveryCount}
}

// recordRun tells the wait list that a dependency has recovered, if the message was waiting for it
// and its handler has now returned effects, Ignore or Reject. It does not wait for the rest of the
// pass, which says nothing about the dependency and may take a minute.
func (d *delivery) recordRun() {
	if d.note.Dependency != "" && d.job.Status().Decided {
		d.c.waiting.Succeeded(waitlist.Scope{Dependency: d.note.Dependency}, d.runBegan)
	}
}

// recordPass tells the wait list what a pass revealed about its route. Duplicates and ignored
// messages reveal nothing.
func (d *delivery) recordPass(s Status) {
	waiting := d.c.waiting
	switch {
	case s.Applied:
		waiting.Succeeded(waitlist.Scope{Route: s.Route}, d.runBegan)
		waiting.KindCommitted(d.kind, d.runBegan)
	case s.Doubted:
		waiting.Doubted(s.Route, textfmt.ErrorText(s.Err))
	case !s.Cause.Ended():
		d.recordFailure(s)
	}
}

// recordFailure records a failed pass in the retry note, and has the wait list diagnose whether the
// message or an outage caused it.
func (d *delivery) recordFailure(s Status) {
	n := &d.note
	interrupted := s.Cause == policy.CauseStopped || s.Cause == policy.CauseUnavailable
	if interrupted && n.Diagnosis != "" {
		return // that says nothing new about the handler's earlier failure
	}

	n.LastFailure = d.c.waiting.Now()
	n.ProbeRequested = time.Time{}
	failedOtherwiseBefore := n.Diagnosis != "" || n.Cause != s.Cause.String()
	if s.Violation.RulesOutOutage() && failedOtherwiseBefore {
		n.FirstFailure = n.LastFailure // an earlier outage must not use up the time for a violation
	}
	n.FirstFailure = cmp.Or(n.FirstFailure, n.LastFailure)
	n.Route = s.Route
	n.Cause = s.Cause.String()
	n.Detail = textfmt.Clip(cmp.Or(s.Detail, textfmt.ErrorText(s.Err)), maxNoteDetail)

	mayBeOutage := s.Cause.MayBeDownstream() || s.Cause == policy.CauseHandlerOutage || s.Violation.MayBeOutage()
	switch {
	case s.Violation.RulesOutOutage(), !mayBeOutage:
		n.Dependency = ""
		n.Diagnosis = ""
	case s.Dependency != "":
		n.Dependency = s.Dependency
		n.Diagnosis = waitlist.Outage
	case n.Dependency != "", n.Diagnosis == "":
		// The message now fails with a plain error, and did not before. Only commits from here on
		// can show that it is poison.
		n.FirstFailure = n.LastFailure
		n.Dependency = ""
		n.Diagnosis = waitlist.Undecided
	}
	if s.Violation == policy.NoPartition && n.Diagnosis == waitlist.Undecided {
		n.Diagnosis = waitlist.Outage
	}

	n.Diagnosis, d.probe = d.c.waiting.Failed(*n)
	if s.Cause.MayBeDownstream() && n.Diagnosis != waitlist.Poison {
		d.c.waiting.KindFailed(d.kind, *n, cmp.Or(d.runBegan, n.LastFailure))
	}
}
