package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// A run is one call of a handler or reconciler, and the transaction that it prepares. It is the
// message's Reader.
type run struct {
	pipeline  *Pipeline
	partition string
	lease     *lease // nil unless the run holds the claim
	// inherited holds documents as the previous run in this partition committed them.
	inherited []Read
	// pending holds documents as the group that invited this run would commit them.
	pending []Read
	// validated is true once that group's commit has validated all of the run's reads.
	validated bool

	// effects and err are the call's return values.
	effects Effects
	err     error

	// A handler may read from several goroutines, and may outlive its timeout.
	mu       sync.Mutex
	seen     observations
	failures map[storeCall]storeFailure
}

// observations are what a run has learned from the store and from routers.
type observations struct {
	reads   []Read // the first protected read of each document
	queried []Read // the results of queries
	// changed is the id of a document that the run saw in two versions.
	changed string
	// unconfirmed is true if an inherited document was read. Another replica may have changed it.
	unconfirmed bool
	// stateful is true after any read, protected or not.
	stateful bool
	// usedPending is true after a read of a pending document, and usedQuery after a query.
	usedPending bool
	usedQuery   bool
	route       route
	cost        cost
}

// cost counts store requests and their request units.
type cost struct {
	calls  int
	charge float64
}

func (c *cost) add(calls int, charge float64) {
	c.calls += calls
	c.charge += charge
}

type runKey struct{}

// runOf returns the current run, or nil outside a pipeline. Middleware may replace the context or
// the Reader, so either one identifies it.
func runOf(ctx context.Context, m Message) *run {
	if u, ok := m.Reader.(*run); ok {
		return u
	}
	u, _ := ctx.Value(runKey{}).(*run)
	return u
}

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
	u.pipeline.turns.readers.Store(true)

	var err error
	state, ok := u.inherit(id)
	if !ok {
		state, err = u.fetch(ctx, id)
	}

	u.noteCall(ctx, storeCall{document: id}, err)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return state, err
	}

	u.mu.Lock()
	defer u.mu.Unlock()

	first, repeated := findRead(u.seen.reads, id)
	switch {
	case !repeated:
		u.seen.reads = append(u.seen.reads, Read{ID: id, State: state})
	case first.ETag != state.ETag:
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

// observed returns the observations so far.
func (u *run) observed() observations {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.seen
}

// routed records the route that a router chose.
func (u *run) routed(choice routeChoice) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !slices.Contains(u.seen.route, choice) { // middleware may call a router repeatedly
		u.seen.route = append(u.seen.route, choice)
	}
}

// change returns the run's change of a document, or the zero Change.
func (u *run) change(id string) Change {
	for _, c := range u.effects.Changes {
		if c.ID == id {
			return c
		}
	}
	return Change{}
}

// lostImplicitly reports whether err is the failure of a condition that the engine derived from
// the read set, as opposed to an ETag that the handler passed.
func (u *run) lostImplicitly(err error) bool {
	moved, ok := errors.AsType[*StateMovedError](err)
	return ok && hasRead(u.observed().reads, moved.Document) && u.change(moved.Document).ETag == ""
}

func findRead(reads []Read, id string) (Read, bool) {
	for _, read := range reads {
		if read.ID == id {
			return read, true
		}
	}
	return Read{}, false
}

func hasRead(reads []Read, id string) bool {
	_, ok := findRead(reads, id)
	return ok
}
