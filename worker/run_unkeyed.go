package worker

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/orderworker/orderworker/worker/reason"
)

// An unkeyedRun lets a message run without its key or partition, because it will store nothing: a
// router ignores its type, or it is a [Committer.Read]. If the run needs the key or the partition
// after all, admission's refusal stands.
//
// An ignored message still runs, because middleware may give it a type that has a handler.
type unkeyedRun struct {
	refusal *reason.Refusal
	// read is true for [Committer.Read], and false for a message that a router ignores.
	read bool
	// revoked is true once the run has needed the key or the partition.
	revoked atomic.Bool
}

// newUnkeyedRun returns nil unless a readable message that admission has refused may run even so.
func newUnkeyedRun(h Handler, m Message, refusal *reason.Refusal) *unkeyedRun {
	_, read := h.(*readOnly)
	readWithoutPartition := read && refusal.Reason == reason.MissingPartition
	if readWithoutPartition || inspect(h, m).ignored {
		return &unkeyedRun{refusal: refusal, read: read}
	}
	return nil
}

// revoke notes that the run needs its key or partition after all, and returns admission's refusal.
// It returns nil if e is nil.
func (e *unkeyedRun) revoke() error {
	if e == nil {
		return nil
	}

	e.revoked.Store(true)
	return e.refusal
}

// ignoring reports whether the run may do nothing but ignore its message. e may be nil.
func (e *unkeyedRun) ignoring() bool { return e != nil && !e.read }

// guard returns h without any effects other than [Ignore].
func (e *unkeyedRun) guard(h Handler) Handler {
	return HandlerFunc(func(ctx context.Context, m Message) (Effects, error) {
		effects, err := h.Handle(ctx, m)
		if err == nil && effects.ignored == "" {
			return Effects{}, e.revoke()
		}
		return effects, err
	})
}

// conclude returns the message's result, given the result of its run.
func (e *unkeyedRun) conclude(ctx context.Context, res *result) *result {
	final := res.cause == CauseIgnored || res.cause == CauseRejected
	interrupted := ctx.Err() != nil || errors.Is(res.err, ErrStopping)

	// Middleware that fails may have missed the key or the partition, which no retry would supply.
	middlewareFailed := e.ignoring() && !final && !interrupted
	if e.revoked.Load() || middlewareFailed {
		return refused(e.refusal)
	}
	return res
}

// preview returns the result that is expected for a message that a router ignores.
func (e *unkeyedRun) preview() *result {
	return &result{
		cause:  CauseIgnored,
		reason: reason.UnknownType,
		detail: "The router ignores the message's type, so it needs no key or partition.",
	}
}

func refused(r *reason.Refusal) *result {
	return &result{cause: CauseRefused, reason: r.Reason, detail: r.Detail}
}
