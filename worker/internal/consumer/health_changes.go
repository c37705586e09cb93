package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/breaker"
	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/internal/receiver"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

// maxDetail bounds the error text in a problem, in bytes.
const maxDetail = 4000

// noticed translates a receiver notice into events and health state.
func (h *health) noticed(n receiver.Notice) {
	switch n.Kind {
	case receiver.Arrived:
		h.last.Store(new(time.Now()))
		h.observe(Event{Kind: EventArrived})
		h.clear(partBroker)
		h.clear(partNotReceiving)
	case receiver.Reachable:
		h.clear(partBroker)
	case receiver.Unreachable:
		h.brokerFailed(n.Detail)
	case receiver.Stalled:
		// During a downstream outage other replicas hold their messages without a time limit.
		if !slices.ContainsFunc(h.list(), func(p Problem) bool { return p.Part == partHandler }) {
			h.set(partNotReceiving, n.Detail)
		}
	case receiver.NoneWaiting:
		h.clear(partNotReceiving)
	case receiver.Replaced:
		h.observe(Event{Kind: EventReceiverReplaced, Reason: n.Reason, Err: brokerfault.Readable(n.Err)})
	case receiver.Panicked:
		h.observe(Event{
			Kind:   EventReceivePanicked,
			Reason: n.Reason,
			Detail: n.Detail,
			Err:    brokerfault.Readable(n.Err),
			Stack:  supervise.Stack(n.Err),
		})
	case receiver.Unreadable:
		h.observe(Event{Kind: EventReceiveUnreadable, Detail: n.Detail})
	case receiver.LowBandwidth:
		h.observe(Event{Kind: EventThinLine, Detail: n.Detail})
	}
}

// breakerChanged reports a change of the circuit breaker in events and health.
func (h *health) breakerChanged(c breaker.Change) {
	if c.Closed {
		h.clear(partStore)
		if c.Lasted > 0 {
			h.observe(Event{Kind: EventBreakerClosed, Duration: c.Lasted})
		}
		return
	}

	cause := policy.CauseUnavailable
	detail := "the store is unavailable. Receiving is paused until it recovers; no message is lost"
	switch {
	case c.Misconfigured:
		cause = policy.CauseMisconfigured
		detail = "the store is misconfigured. Receiving is paused until an operator fixes it"
	case c.FailedMessage != 0:
		detail = fmt.Sprintf("the store rejected the message with sequence number %d, and either may be at fault. "+
			"Other messages are tried one at a time; no message is lost", c.FailedMessage)
	}
	h.observe(Event{Kind: EventBreakerOpened, Cause: cause, Detail: detail, Err: c.Cause})

	if c.Cause != nil {
		detail += ": " + textfmt.Clip(c.Cause.Error(), maxDetail)
	}
	h.set(partStore, detail)
}

// outageChanged reports the start or end of a downstream outage in events and health.
func (h *health) outageChanged(c waitlist.Change) {
	name := cmp.Or(c.Scope.Dependency, c.Scope.Route)
	if c.Ended {
		delete(h.outages, c.Scope)
		h.observe(Event{Kind: EventHandlerRecovered, Reason: name, Duration: c.Lasted})
	} else {
		h.outages[c.Scope] = describeOutage(c) + ". " + c.Detail
		h.observe(Event{
			Kind:   EventHandlerOutage,
			Cause:  policy.CauseHandlerOutage,
			Reason: name,
			Detail: describeOutage(c),
			Err:    errors.New(c.Detail),
		})
	}

	if len(h.outages) == 0 {
		h.clear(partHandler)
		return
	}

	// An outage that the handler has declared ends without the worker's operator. One that is only
	// suspected may be a bug, so alerts need to tell them apart.
	cause := policy.CauseHandlerOutage
	for scope := range h.outages {
		if scope.Dependency == "" {
			cause = policy.CauseHandlerError
		}
	}

	all := strings.Join(slices.Sorted(maps.Values(h.outages)), "; ")
	h.setCause(partHandler, cause, textfmt.Clip(all, maxDetail))
}

func describeOutage(c waitlist.Change) string {
	const suspected = " keeps failing, which suggests a downstream outage. Failed messages wait for up to a day"
	switch s := c.Scope; {
	case c.Paused:
		return fmt.Sprintf("%q is paused, because its calls keep ending in doubt. Messages that need it wait until "+
			"its probes succeed; see docs/operations/claims.md", s.Dependency)
	case s.Dependency != "":
		return fmt.Sprintf("dependency %q is unavailable. Its messages wait until it recovers", s.Dependency)
	case s.Route != "":
		return fmt.Sprintf("route %q", s.Route) + suspected
	}
	return "the handler" + suspected
}

// hungChanged reports in health whether hung calls occupy every slot. Their messages are already
// settled, so the worker would otherwise look idle.
func (h *health) hungChanged(all bool) {
	if !all {
		h.clear(partHung)
		return
	}
	h.set(partHung, "every slot is occupied by a handler or store call that ignored its context, so "+
		"nothing is received. Restart the worker, and fix the handler: it must return when its context ends")
}
