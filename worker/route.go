package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/reason"
)

// An UnknownType selects how [Route] treats a type without a handler. There is no default, because
// either choice can do harm.
type UnknownType int

const (
	// RejectUnknown dead-letters the message as UnknownType.
	RejectUnknown UnknownType = iota + 1
	// IgnoreUnknown completes and counts the message as UnknownType, and stores nothing. Such a
	// message needs no key or partition. One without any type does, and is logged as a warning.
	IgnoreUnknown
)

// A Router dispatches each message to the handler for its type. Create one with [Route].
type Router struct {
	by       TypeSource
	handlers map[string]Handler
	unknown  UnknownType
	// byName indexes the handlers by the name that is recorded, and dotNet by .NET type.
	byName map[string]Handler
	dotNet dotNetHandlers
}

// Route returns a handler that dispatches on the message's type, compared byte by byte. The type
// counts as content: a key that is reused with another type is a conflict. by must be a pure
// function. Invalid arguments are reported by [New] and [Router.Validate].
//
// A .NET type such as "Shop.OrderPlaced" also matches with an assembly and a version, in the
// message or in handlers. Other text with a comma, such as "Hello, world", is not shortened.
func Route(by TypeSource, handlers map[string]Handler, unknown UnknownType) *Router {
	var dotNet dotNetHandlers
	byName := map[string]Handler{}
	for _, name := range slices.Sorted(maps.Keys(handlers)) {
		if short := typeNames(name)[0]; byName[short] == nil {
			byName[short] = handlers[name]
		}
		dotNet.add(name, handlers[name])
	}

	return &Router{by: by, handlers: maps.Clone(handlers), unknown: unknown, byName: byName, dotNet: dotNet}
}

// choose returns the type of m and its handler, if it has one. The type is the most specific one,
// whichever has the handler, so that adding a handler does not change how duplicates compare.
func (r *Router) choose(m Message) (routeChoice, Handler) {
	found := r.by(m)
	names := typeNames(found)

	h := r.handlers[found]
	if h == nil && names[0] != UnreadableType {
		h = r.match(found, names, fromDotNetHeader(m, found))
	}

	choice := r.locate(m, names[0])
	choice.byAssembly = r.dotNet.byAssembly(choice.name)

	return choice, h
}

// ignores reports whether r knowingly ignores a type that has no handler.
func (r *Router) ignores(name string) bool {
	return r.unknown == IgnoreUnknown && name != "" && name != UnreadableType
}

// match returns the handler of the first type that has one, or nil.
func (r *Router) match(found string, names []string, dotNet bool) Handler {
	entries := typeEntries(found, dotNet)
	dotNet = dotNet || strings.Contains(found, ", Version=")

	for i := range max(len(names), len(entries)) {
		if i < len(names) && r.byName[names[i]] != nil {
			return r.byName[names[i]]
		}
		if i >= len(entries) {
			continue
		}
		if h := r.dotNet.find(entries[i], dotNet); h != nil {
			return h
		}
	}

	return nil
}

// Validate reports all configuration errors, including those of nested handlers.
func (r *Router) Validate() error {
	var errs []error
	if r.by == nil {
		errs = append(errs, errors.New("worker: Route needs a TypeSource, such as BySubject"))
	}
	if len(r.handlers) == 0 {
		errs = append(errs, errors.New("worker: Route needs at least one handler"))
	}

	for _, name := range slices.Sorted(maps.Keys(r.handlers)) {
		switch h := r.handlers[name]; {
		case name == "":
			errs = append(errs, errors.New("worker: Route has an empty type name"))
		case isNil(h):
			errs = append(errs, fmt.Errorf("worker: Route has a nil handler for the type %+q", name))
		default:
			if err := validateHandler(h); err != nil {
				errs = append(errs, fmt.Errorf("route %+q: %w", name, err))
			}
		}
	}

	if r.unknown != RejectUnknown && r.unknown != IgnoreUnknown {
		errs = append(errs,
			errors.New("worker: Route needs a choice for unknown types: RejectUnknown or IgnoreUnknown"))
	}

	return errors.Join(errs...)
}

// Handle implements [Handler].
func (r *Router) Handle(ctx context.Context, m Message) (Effects, error) {
	choice, h := r.choose(m)
	u := runOf(ctx, m)
	if u != nil {
		u.routed(choice)
	}

	name := choice.name
	if h != nil {
		return callRoute(ctx, h, m)
	}

	if name == UnreadableType {
		return Effects{}, Reject(reason.UnknownType, errors.New(
			"the message type is present but cannot be read as a type name. Correct the sender or the TypeSource"))
	}
	if r.unknown == IgnoreUnknown {
		if name == "" && u != nil {
			u.pipeline.untyped.note(ctx, m)
		}
		return Ignore(reason.UnknownType), nil
	}
	if name == "" {
		return Effects{}, Reject(reason.UnknownType,
			errors.New("the message has no type to route by. Correct the sender or the TypeSource"))
	}
	if choice.byAssembly {
		return Effects{}, Reject(reason.UnknownType, fmt.Errorf(
			"the message type %+q is registered for several assemblies, and the message selects none of them. "+
				"Register it without an assembly and reprocess this message",
			textfmt.Clip(name, maxReason)))
	}
	return Effects{}, Reject(reason.UnknownType, fmt.Errorf(
		"no handler is registered for the message type %+q. Add one and try again, or discard any dead letter",
		textfmt.Clip(name, maxReason)))
}

// callRoute calls a route's handler. If an earlier attempt is still in doubt although the route has
// a reconciler, middleware has hidden the router from the worker, so it is consulted here.
func callRoute(ctx context.Context, h Handler, m Message) (Effects, error) {
	u := runOf(ctx, m)
	switch ignoring := u != nil && u.exemption.ignoring(); {
	case ignoring && !inspect(h, m).ignored: // middleware has changed the type
		return Effects{}, u.exemption.revoke()
	case !ignoring && u.escapesTo(h, m):
		return Effects{}, errRerouted
	}

	if !m.Claim.Previous || u == nil || u.lease == nil {
		return h.Handle(ctx, m)
	}

	if reconciler := inspect(h, m).reconciler; reconciler != nil {
		// The steps stay pending in the claim, or after a failed commit the handler would resume with null.
		effects, found, err := consult(ctx, reconciler, m, u.lease.ledger.State().Steps)
		resume, resumes := errors.AsType[*resumeError](err)
		if !resumes {
			u.lease.ledger.Conclude(found)
			return effects, err
		}

		u.lease.ledger.Adopt(resume.history)
		m.Claim.Previous = false
	}
	return h.Handle(ctx, m)
}
