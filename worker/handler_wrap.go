package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/internal/jsonmerge"
	"github.com/orderworker/orderworker/worker/reason"
)

// Wrap returns a handler that calls outer, which is middleware around inner. Unlike outer alone, it
// keeps inner's [Reconciler], Validate method, routing and [Unclaimed] visible to the worker.
//
// A plain [HandlerFunc] around a [Router] hides these from the worker:
//
//   - Unclaimed routes, whose messages are then claimed.
//   - Reconcilers, which are then asked only under [TakeOver].
//   - The type from a custom [TypeSource], which is then compared with the inbox record only after
//     the handler has run. A record that was stored without a type matches any type.
//
// A handler type can keep them visible as Wrap does, with a method
//
//	Unwrap() worker.Handler
func Wrap(inner, outer Handler) Handler { return &wrapped{inner: inner, outer: outer} }

type wrapped struct{ inner, outer Handler }

func (w *wrapped) Handle(ctx context.Context, m Message) (Effects, error) {
	return w.outer.Handle(ctx, m)
}

func (w *wrapped) Unwrap() Handler { return w.inner }

func (w *wrapped) Validate() error {
	if isNil(w.inner) || isNil(w.outer) {
		return errors.New("worker: Wrap: handler is nil")
	}
	return nil
}

func unwrap(h Handler) Handler {
	if w, ok := h.(interface{ Unwrap() Handler }); ok {
		return w.Unwrap()
	}
	return nil
}

// validateHandler calls the Validate methods of h and the handlers that it wraps.
func validateHandler(h Handler) error {
	for ; h != nil; h = unwrap(h) {
		if v, ok := h.(interface{ Validate() error }); ok {
			if err := v.Validate(); err != nil {
				return err
			}
		}
	}
	return nil
}

// An inspection describes the routers and wrappers that a message passes on its way to its handler.
type inspection struct {
	path       route
	reconciler Reconciler // the outermost, or nil
	unclaimed  bool
	// ignored is true if the way ends at a router that ignores the message's type.
	ignored bool
}

// inspect follows a message through wrappers and routers without handling it.
func inspect(h Handler, m Message) (found inspection) {
	// A TypeSource that panics does so again in the run, where it is reported.
	defer func() { _ = recover() }()

	for h != nil {
		if found.reconciler == nil {
			found.reconciler, _ = h.(Reconciler)
		}
		if _, ok := h.(*unclaimedHandler); ok {
			found.unclaimed = true
		}

		router, ok := h.(*Router)
		if !ok {
			h = unwrap(h)
			continue
		}

		choice, next := router.choose(m)
		found.path = append(found.path, choice)
		found.ignored = next == nil && router.ignores(choice.name)
		h = next
	}
	return found
}

// codeInvalidPath rejects an HTTP request for a wildcard that does not fit its field.
const codeInvalidPath = "InvalidPath"

// decodeBody decodes the body of m for [Typed]. The error is a [*RejectError].
func decodeBody[T any](m Message) (T, error) {
	var value T
	err := jsonmerge.Unmarshal(m.Body, &value)

	// A path has no types, so the body may spell a wildcard differently than its field needs.
	if request := body.HTTPOf(m.ApplicationProperties); err != nil && request != nil {
		text, misfit := fitWildcards[T](m.Body, request.Wildcards)
		if misfit != nil {
			return value, Reject(codeInvalidPath, misfit)
		}

		value = *new(T)
		err = jsonmerge.Unmarshal(text, &value)
	}

	if err != nil {
		return value, Reject(reason.InvalidBody, fmt.Errorf("the body %w. Fix the sender or the type", err))
	}
	return value, nil
}

// fitWildcards returns a JSON object with each wildcard in the form that its field in T accepts.
// Other text is returned unchanged.
func fitWildcards[T any](text []byte, wildcards []body.Wildcard) ([]byte, error) {
	d := jsontext.NewDecoder(bytes.NewReader(text))
	if start, _ := d.ReadToken(); start.Kind() != '{' {
		return text, nil
	}

	var fitted []byte
	copied := 0
	for d.PeekKind() == '"' {
		token, _ := d.ReadToken() // after an error, the value has one too
		name := token.String()
		value, err := d.ReadValue()
		if err != nil {
			return text, nil //nolint:nilerr // decoding describes malformed text
		}

		for _, w := range wildcards {
			if !w.Names(name) || !w.Equal(value) {
				continue
			}

			form, err := formFor[T](name, w)
			if err != nil {
				return nil, err
			}

			end := int(d.InputOffset())
			fitted = append(append(fitted, text[copied:end-len(value)]...), form...)
			copied = end
			break
		}
	}

	return append(fitted, text[copied:]...), nil
}

// formFor returns the JSON value of w that T accepts for a member. It tries them, which also covers
// tags, embedded structs and types that decode themselves.
func formFor[T any](member string, w body.Wildcard) ([]byte, error) {
	quoted, _ := json.Marshal(w.Value) // a string always encodes
	forms := [][]byte{quoted}
	if literal := w.Literal(); literal != nil {
		forms = append(forms, literal)
	}

	// A T whose UnmarshalJSON requires other members fails for every form. Only a type error then
	// shows that a form is wrong.
	needsOtherMembers := tryDecode[T](map[string]json.RawMessage{}) != nil

	var field reflect.Type
	for _, form := range forms {
		err := tryDecode[T](map[string]json.RawMessage{member: form})
		wrongType, mistyped := errors.AsType[*json.UnmarshalTypeError](err)
		switch {
		case mistyped:
			field = wrongType.Type
		case err == nil, needsOtherMembers:
			return form, nil
		}
	}

	return nil, fmt.Errorf("the path's %s %s", w.Name, wildcardRule(field))
}

// tryDecode returns the error from decoding an object into a T.
func tryDecode[T any](members map[string]json.RawMessage) (err error) {
	defer func() {
		if recover() != nil { // an UnmarshalJSON method may rely on the other members
			err = errors.New("panic")
		}
	}()

	text, err := json.Marshal(members)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, new(T))
}

// wildcardRule describes the values that a field accepts. field is nil if its type is unknown.
func wildcardRule(field reflect.Type) string {
	if field == nil {
		return "is not valid"
	}

	switch zero := reflect.Zero(field); {
	case zero.CanInt(), zero.CanUint():
		return fmt.Sprintf("must be an integer in the range of %v, without leading zeros", field.Kind())
	case zero.CanFloat():
		return "must be a number"
	case field.Kind() == reflect.Bool:
		return "must be true or false"
	}
	return "is not valid"
}
