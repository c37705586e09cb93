package apptest

import (
	"fmt"
	"slices"
	"testing/synctest"
	"time"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

const (
	// A step looks at the program after each event, and otherwise at intervals that grow from
	// firstPoll to lastPoll, because no event marks the start of a long wait.
	firstPoll = time.Millisecond
	lastPoll  = 100 * time.Millisecond
	// busyMargin is how much longer than the handler timeout a step may take.
	busyMargin = time.Minute

	// stride is how often Advance checks whether it can skip ahead.
	stride = time.Minute
	// minSkip is the least time for which restarting the workers is cheaper than their polling.
	minSkip = 5 * time.Minute
	// warmUp is how long before the end of a skip the workers start again.
	warmUp = 10 * time.Second
)

// waitUntilIdle lets as little time pass as the program needs to finish what it can do now.
func (d *deployment) waitUntilIdle() {
	d.t.Helper()

	limit := busyMargin
	for _, s := range d.sources {
		limit = max(limit, s.values.Worker.HandlerTimeout+busyMargin)
	}

	begun := time.Now()
	for poll := firstPoll; ; poll = min(2*poll, lastPoll) {
		synctest.Wait()
		d.requireRunning()

		activity := d.activity()
		if activity == "" {
			return
		}
		if time.Since(begun) > limit {
			d.fatalf("the program is not idle after %v of simulated time: %s", limit, activity)
		}

		if d.sleep(poll) {
			poll = firstPoll
		}
	}
}

// elapse moves the simulated clock.
func elapse(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // simulated time

// sleep returns true, and early, if the program does something.
func (d *deployment) sleep(limit time.Duration) (woken bool) {
	defer d.stalls.progress()

	timer := time.NewTimer(limit)
	defer timer.Stop()

	select {
	case <-d.timeline.changed:
		return true
	case <-timer.C:
		return false
	}
}

// activity describes what the program is still doing, or returns "".
func (d *deployment) activity() string {
	for _, s := range d.sources {
		if activity := s.activity(d.services.Broker); activity != "" {
			return activity
		}
	}
	return ""
}

func (s *source) activity(broker *servicebus.Broker) string {
	w := s.running()
	if w == nil {
		return "Setup has not returned"
	}

	health := w.Health()
	if !health.Started {
		return fmt.Sprintf("the worker has not started: %+v", health.Problems)
	}
	if health.Breaker == "open" {
		return "" // nothing is received during an outage of the store
	}

	messages, err := broker.Messages(s.values.Broker.Queue)
	if err != nil {
		return err.Error()
	}

	// A message that has lost a race with another is retried in a moment, and has not failed.
	retries := slices.DeleteFunc(w.Retries(), func(r worker.Retry) bool {
		return r.Cause == worker.CauseStateMoved.String()
	})

	busy := s.unfinished(messages, retries)
	switch {
	case len(busy) > health.Held:
		return fmt.Sprintf("the messages %q are not settled", busy)
	case len(messages) == 0 && health.InFlight > 0:
		return "a delivery has not ended"
	}
	return ""
}

// unfinished returns the IDs of the messages that wait neither for a later time nor for an operator.
func (s *source) unfinished(messages []servicebus.Snapshot, retries []worker.Retry) (ids []string) {
	waiting := map[int64]bool{}
	for _, r := range retries {
		waiting[r.SequenceNumber] = true
	}

	blocked := map[string]bool{}
	for _, m := range messages {
		switch {
		case waiting[m.Sequence]:
			blocked[m.SessionID] = m.SessionID != ""
		case m.State != "active" && !m.Locked, blocked[m.SessionID], s.sessionStopped(m.SessionID):
		default:
			ids = append(ids, m.Key)
		}
	}
	return ids
}

// advance lets time pass until a moment, and then until the program is idle.
func (d *deployment) advance(until time.Time) {
	d.t.Helper()

	for time.Now().Before(until) {
		synctest.Wait()
		d.requireRunning()

		if next, quiet := d.nextDue(until); quiet && time.Until(next) > minSkip && !d.hasUnsent() {
			d.skip(next.Add(-warmUp))
			continue
		}

		elapse(min(stride, time.Until(until)))
		d.stalls.progress()
	}

	d.waitUntilIdle()
}

// nextDue returns the time of the program's next scheduled message, or limit if that is earlier.
// quiet is false if the program has any other message.
func (d *deployment) nextDue(limit time.Time) (next time.Time, quiet bool) {
	next = limit
	for _, s := range d.sources {
		if s.running() == nil {
			return next, false
		}

		// A topic keeps the scheduled messages of its subscriptions.
		for _, path := range slices.Compact([]string{s.values.Broker.Queue, s.values.Broker.SendsTo()}) {
			messages, _ := d.services.Broker.Messages(path) // the worker has started, so it exists
			for _, m := range messages {
				if m.State != "scheduled" {
					return next, false
				}
				if m.Scheduled.Before(next) {
					next = m.Scheduled
				}
			}
		}
	}
	return next, true
}

// hasUnsent reports whether a relay may have messages to send.
func (d *deployment) hasUnsent() bool {
	for _, s := range d.sources {
		if len(s.values.Worker.Outbox.Destinations) == 0 {
			continue
		}

		for range s.opened.Store.ScanOutboxes(d.t.Context()) { //nolint:errcheck // an error may hide an outbox
			return true
		}
	}
	return false
}

// skip lets time pass without workers and connections, whose polling costs more than a second per
// simulated day. It ends early if a goroutine of the program sends a message.
func (d *deployment) skip(until time.Time) {
	d.t.Helper()

	sent := d.outgoing.count()
	for _, s := range d.sources {
		defer s.pause()()
	}
	d.outgoing.disconnect(d.t.Context())

	for time.Now().Before(until) && d.outgoing.count() == sent {
		d.sleep(time.Until(until))
	}
}
