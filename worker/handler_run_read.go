package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

// ReadUnprotected is like [Message.Read], but the commit does not depend on the document staying
// unchanged. Use it for reference data: protecting a document that the handler does not change
// costs a write, which appears in the change feed.
func ReadUnprotected(ctx context.Context, m Message, id string) (State, error) {
	if u := runOf(ctx, m); u != nil {
		return u.fetch(ctx, id)
	}
	return m.Read(ctx, id)
}

// Read returns a document and adds it to the read set.
func (u *run) Read(ctx context.Context, id string) (State, error) {
	u.pipeline.turns.NoteReader()
	u.keepTurn()

	var err error
	state, ok := u.inherit(id)
	if !ok {
		state, err = u.fetch(ctx, id)
	}

	u.noteCall(ctx, handlerCall{document: id}, err)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return state, err
	}

	u.mu.Lock()
	defer u.mu.Unlock()

	first, repeated := findRead(u.seen.reads, id)
	switch {
	case !repeated:
		u.seen.reads = append(u.seen.reads, Read{ID: id, State: state})
	case sameState(first.State, state):
		state.ETag = first.ETag
	default:
		u.seen.changed = id
	}

	state.Content = bytes.Clone(state.Content)
	return state, err
}

// inherit serves the first read of a document from the previous commit, if that wrote it.
func (u *run) inherit(id string) (State, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()

	read, ok := findRead(u.inherited, id)
	if !ok || hasRead(u.seen.reads, id) {
		return State{}, false
	}

	u.seen.unconfirmed = true
	u.seen.stateful = true
	return read.State, true
}

// fetch reads a document from the run's group, or else from the store.
func (u *run) fetch(ctx context.Context, id string) (State, error) {
	if read, ok := findRead(u.pending, id); ok {
		return u.usePending(read)
	}

	var state State
	err := u.readStore(ctx, func(ctx context.Context) (_ cost, err error) {
		state, err = u.pipeline.store.Read(ctx, u.partition, id)
		return cost{state.Calls, state.Charge}, err
	})
	return state, err
}

func (u *run) usePending(read Read) (State, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	u.seen.stateful = true
	u.seen.usedPending = true
	if read.ETag == "" {
		return State{}, fmt.Errorf("%w: %q in partition %q", ErrNotFound, read.ID, u.partition)
	}

	read.Content = bytes.Clone(read.Content)
	return read.State, nil
}

var claimedReadBackoff = backoff.Policy{Base: 200 * time.Millisecond, Max: 5 * time.Second}

// readStore calls read, bounded by the store timeout.
//
// A claimed run that has not used Once may already have made its external call, which a new run
// would repeat. It therefore retries through an outage for half of its remaining time, leaving the
// rest to the handler. If the store still fails, the claim stays in doubt.
func (u *run) readStore(ctx context.Context, read func(context.Context) (cost, error)) error {
	if err := u.exemption.revoke(); err != nil {
		return err
	}

	remaining := u.pipeline.config.HandlerTimeout
	if deadline, ok := ctx.Deadline(); ok {
		remaining = time.Until(deadline)
	}
	giveUp := time.Now().Add(remaining / 2)

	for n := 0; ; n++ {
		err := u.tryRead(ctx, read)
		if _, down := errors.AsType[*UnavailableError](err); down { // any other may be one query's fault
			u.pipeline.leases.grace.note(ctx, err)
		}

		if err == nil || errors.Is(err, ErrNotFound) || u.replayable() {
			return err
		}

		wait := claimedReadBackoff.Wait(n)
		outage, transient := errors.AsType[*UnavailableError](err)
		if transient {
			wait = max(wait, outage.RetryAfter)
		}

		if !transient || wait > time.Until(giveUp) || !backoff.Sleep(ctx, wait) {
			u.readFailed()
			return err
		}
	}
}

func (u *run) tryRead(ctx context.Context, read func(context.Context) (cost, error)) error {
	ctx, cancel := context.WithTimeout(ctx, u.pipeline.config.StoreTimeout)
	defer cancel()
	spent, err := read(ctx)

	u.mu.Lock()
	defer u.mu.Unlock()
	u.seen.stateful = true
	u.seen.cost.add(spent.calls, spent.charge)
	return err
}
