package consumer

import (
	"context"
	"fmt"
	"math"

	"github.com/orderworker/orderworker/worker/internal/policy"
	"github.com/orderworker/orderworker/worker/reason"
)

// exclusive is the capacity of sessions.isolation, and the weight of a message that runs alone.
const exclusive = math.MaxInt32

// A crashCounter counts how often the process has died while working on one message of a session.
// Service Bus counts no delivery when a session's connection drops, so a message that kills the
// process would otherwise be redelivered forever. A nil counter counts nothing.
//
// A dying process cannot record its crash. So the counter raises the count in the session state
// before the message is decoded, and lowers it again when the pass ends. It does the same around
// each wait for a retry, a turn or the store, which costs two more writes.
//
// A crash raises the count of every message in flight. A message with a count then runs alone, so
// only the culprit's keeps rising. With a limit of 3:
//
//  1. Messages huge and book, of different sessions, are running when the process dies. Each now
//     has one crash.
//  2. After the restart, each runs while no other message of this consumer does. book completes.
//  3. huge kills the process twice more, and is dead-lettered.
//
// A message with a count may make many passes that never reach its handler, as when it waits for
// the claim that the dead process left. Such a pass is no evidence either way: it does not clear
// the count, and a kill during it does not raise it.
//
// To rule out a deadlock with a message that runs alone, a delivery calls begin before it takes a
// slot, and suspend before it waits for a turn or the store.
type crashCounter struct {
	mark        *sessionMark
	sequence    int64
	crashes     int       // that have happened
	clean       markState // the state without a count
	weight      int64     // held of sessions.isolation; 0 unless counting
	awaitingRun bool      // it has crashes, and no more count until its handler or reconciler runs
}

func (m *sessionMark) crashCounter(sequence int64) *crashCounter {
	if m == nil || m.c.sessions.MaxCrashes == 0 || m.state.foreign {
		return nil
	}

	// This message is committed, but the process died before completing it. Counting it would erase
	// the count of the later message that was running.
	if m.state.Crashes > 0 && m.state.Sequence > sequence {
		return nil
	}

	c := &crashCounter{mark: m, sequence: sequence, clean: markState{Sequence: m.marked()}}
	if m.state.Sequence == sequence {
		c.crashes = m.state.Crashes
	}
	return c
}

// begin starts counting, unless it already has. An error means that the work may not begin.
func (c *crashCounter) begin(ctx context.Context) error {
	if c == nil || c.weight > 0 {
		return nil
	}

	sessions := c.mark.c.sessions
	if c.crashes >= sessions.MaxCrashes {
		return &NotStarted{Cause: policy.CauseRejected, Reason: reason.HandlerPanic, Detail: fmt.Sprintf(
			"The process died %d times while decoding, handling or committing this message, the last time with no "+
				"other message running. Fix the fatal error or the out-of-memory kill before reprocessing.",
			c.crashes)}
	}

	weight := int64(1)
	if c.crashes > 0 {
		weight = exclusive
	}
	if sessions.isolation.Acquire(ctx, weight) != nil {
		return interruption(ctx)
	}

	if err := c.record(ctx, c.crashes+1); err != nil {
		sessions.isolation.Release(weight)
		return &NotStarted{Cause: policy.CauseLockLost, Err: err} // closes the session without spending a delivery
	}

	c.weight = weight
	return nil
}

// admitted stops counting for a message that has crashes, until [crashCounter.running]. Other
// messages keep counting, which saves them two writes.
func (c *crashCounter) admitted(ctx context.Context) {
	if c != nil && c.crashes > 0 {
		c.suspend(ctx)
		c.awaitingRun = true
	}
}

// running resumes counting for a message that has crashes, just before its handler or reconciler
// runs.
func (c *crashCounter) running(ctx context.Context) {
	if c != nil && c.awaitingRun {
		c.awaitingRun = false
		_ = c.record(ctx, c.crashes+1) // at worst, one crash is not counted
	}
}

// suspend stops counting. It keeps the earlier crashes, because the fatal step may be yet to come.
func (c *crashCounter) suspend(ctx context.Context) {
	if c == nil || c.weight == 0 {
		return
	}

	if c.record(context.WithoutCancel(ctx), c.crashes) != nil {
		c.mark.state.Crashes = c.crashes // the next write corrects the stored count
	}

	c.mark.c.sessions.isolation.Release(c.weight)
	c.weight = 0
}

// passed stops counting after a pass with the given result, in which the handler may have run. It
// forgets the earlier crashes if the message has got past the step that may have caused them.
func (c *crashCounter) passed(ctx context.Context, cause policy.Cause, ran bool) {
	if c == nil || c.weight == 0 {
		return
	}

	if cause.Ended() || ran && !cause.CutShort() {
		c.crashes = 0
		c.awaitingRun = false
	}
	c.suspend(ctx)
}

// record stores the count that the next process would find.
func (c *crashCounter) record(ctx context.Context, crashes int) error {
	switch {
	case c.awaitingRun:
		return nil
	case crashes == 0:
		return c.mark.write(ctx, c.clean)
	}
	return c.mark.write(ctx, markState{Sequence: c.sequence, Crashes: crashes})
}
