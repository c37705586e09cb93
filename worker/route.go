package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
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
	//
	// Middleware runs for an ignored message, with an empty key or partition if it lacks one. A
	// message that lacks one is still dead-lettered if its body is unreadable, or if a plain
	// function hides the router. The same holds if middleware uses the store, fails, returns
	// effects or gives the message a type that has a handler.
	//
	// A handler cannot ignore a message without a key or partition, because it is never called for
	// one. Have the [TypeSource] give that message a type without a handler instead.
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
//
// If handlers has one .NET name with several assemblies, the message's assembly selects among them.
// A message with none of those goes to the name without an assembly, and is otherwise of an unknown
// type. [ByNServiceBusType] never reports an assembly, so register its types without one.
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
	current := runOf(ctx, m)
	if current != nil {
		current.routed(choice)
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
		if name == "" && current != nil {
			current.pipeline.untyped.note(ctx, m)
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
	r := runOf(ctx, m)
	switch ignoring := r != nil && r.unkeyedRun.ignoring(); {
	case ignoring && !inspect(h, m).ignored: // middleware has changed the type
		return Effects{}, r.unkeyedRun.revoke()
	case !ignoring && r.leavesUnclaimedFor(h, m):
		return Effects{}, errRerouted
	}

	earlierAttemptInDoubt := m.Claim.Previous && r != nil && r.lease != nil
	if !earlierAttemptInDoubt {
		return h.Handle(ctx, m)
	}

	if reconciler := inspect(h, m).reconciler; reconciler != nil {
		// After [Done], the steps get their null results only in the commit. If the claim had them
		// and the commit failed, the next run would resume with those nulls.
		effects, found, err := consult(ctx, reconciler, m, r.lease.ledger.State().Steps)
		resume, resumes := errors.AsType[*resumeError](err)
		if !resumes {
			r.lease.ledger.Conclude(found)
			return effects, err
		}

		r.lease.ledger.Adopt(resume.history)
		m.Claim.Previous = false
	}
	return h.Handle(ctx, m)
}

// A TypeSource returns the type of a message for [Route]: "" if it has none, [UnreadableType] if it
// has one that cannot be read, and the result of [TypeList] if it has several.
type TypeSource func(Message) string

// UnreadableType makes a [Router] dead-letter the message even with [IgnoreUnknown], because it may
// be of a type that has a handler.
const UnreadableType = "\x00unreadable"

// typeSeparator is the ASCII unit separator, which type names do not contain.
const typeSeparator = "\x1f"

// TypeList combines the types of a polymorphic message, most specific first, into the result of a
// [TypeSource]. A [Router] uses the first that has a handler. An empty list or name is unreadable.
func TypeList(names ...string) string {
	if len(names) == 0 || slices.Contains(names, "") {
		return UnreadableType
	}
	return strings.Join(names, typeSeparator)
}

// BySubject uses the subject (label) of a message as its type.
func BySubject(m Message) string { return m.Subject }

// ByProperty uses a string application property as the type. Any other value is unreadable.
//
// In an HTTP request it finds the wildcard of that name, or else the header, whatever its case. A
// header with two different values is unreadable.
//
// Types are stored and logged, so it never finds a header that is named like a credential. Such a
// name contains authorization, cookie, credential, password, secret, token, signature or hmac, or
// names an API, access or subscription key, as X-Api-Key does. Read that header in a
// workerhttp.Authenticator, and return the caller that it identifies.
func ByProperty(name string) TypeSource {
	return func(m Message) string { return typeIn(body.Property(m.ApplicationProperties, name)) }
}

func typeIn(property any) string {
	switch value := property.(type) {
	case nil:
		return ""
	case string:
		return value
	case amqp.Symbol:
		return string(value)
	}
	return UnreadableType
}

// ByBody uses the string, or array of strings, at a JSON pointer such as "/type" as the type. Any
// other value is unreadable, and so is a body that is not JSON.
func ByBody(pointer string) TypeSource {
	return func(m Message) string {
		if value, ok := body.WildcardAt(m.ApplicationProperties, pointer); ok && !hasStringAt(m.Body, pointer) {
			return value
		}
		return typeAt(m.Body, pointer)
	}
}

// hasStringAt reports whether the body has a type of its own, which middleware may have set.
func hasStringAt(text []byte, pointer string) bool {
	raw, _ := fingerprint.Extract(text, pointer)
	_, ok := fingerprint.Unquote(raw)
	return ok
}

func typeAt(text []byte, pointer string) string {
	raw, found := fingerprint.Extract(text, pointer)
	absent := !found && (len(text) == 0 || json.Valid(text))
	if absent || string(raw) == "null" {
		return ""
	}
	if name, ok := fingerprint.Unquote(raw); ok {
		return string(name)
	}

	var names []string
	if json.Unmarshal(raw, &names) != nil {
		return UnreadableType
	}
	return TypeList(names...)
}

// ByCloudEventType uses the type of a CloudEvent in binary or structured mode.
func ByCloudEventType(m Message) string {
	name, err := m.EventAttribute("type")
	if err != nil {
		return UnreadableType
	}
	if name == "" && body.HTTPOf(m.ApplicationProperties) != nil {
		return ByProperty("ce-type")(m)
	}
	return name
}

// ByNServiceBusType uses the types in the NServiceBus.EnclosedMessageTypes header, without their
// assemblies and versions. Register handlers by full name, such as "Shop.OrderPlaced".
func ByNServiceBusType(m Message) string {
	header := ByProperty(headerNServiceBus)(m)
	if header == "" || header == UnreadableType {
		return header
	}
	return TypeList(dotNetNames(header)...)
}

// ByMassTransitType uses the MT-MessageType header of a raw JSON message, or else the messageType
// of a MassTransit envelope. Register handlers by URN, such as "urn:message:Shop:OrderPlaced".
func ByMassTransitType(m Message) string {
	header := typeIn(m.ApplicationProperties["MT-MessageType"]) // no HTTP header overrides a signed body
	if header == "" {
		return typeAt(m.Envelope(), "/messageType")
	}
	return TypeList(splitTypes(header)...)
}

func splitTypes(header string) []string {
	var names []string
	for name := range strings.SplitSeq(header, ";") {
		if trimmed := strings.TrimSpace(name); trimmed != "" {
			names = append(names, trimmed)
		}
	}
	return names
}

// typeNames splits the result of a [TypeSource] into at least one name. Assembly-qualified .NET
// names are recognised from any source, so a sender's new version is not mistaken for a new type.
func typeNames(found string) []string {
	if strings.Contains(found, ", Version=") {
		found = TypeList(dotNetNames(strings.ReplaceAll(found, typeSeparator, ";"))...)
	}
	return strings.Split(found, typeSeparator)
}

func dotNetNames(header string) []string {
	names := splitTypes(header)
	for i, name := range names {
		names[i] = withoutAssembly(name)
	}
	return names
}

// withoutAssembly removes the assemblies from a .NET type name and its generic arguments:
// "A`1[[B, Lib]], Lib" becomes "A`1[[B]]". It returns "" if the brackets do not match.
func withoutAssembly(name string) string {
	var out strings.Builder
	depth, inAssembly := 0, false

	for _, r := range name {
		switch {
		case r == '[':
			depth++
		case r == ']':
			depth--
			inAssembly = false
		case r == ',' && depth%2 == 0: // at odd depths, commas separate generic arguments
			inAssembly = true
		}

		if depth < 0 {
			return ""
		}
		if !inAssembly {
			out.WriteRune(r)
		}
	}

	if depth != 0 {
		return ""
	}
	return strings.TrimSpace(out.String())
}
