package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/worker/internal/jsonmerge"
)

// Typed returns a handler that decodes the body with encoding/json and calls handle. A body that
// does not fit T is rejected with [reason.InvalidBody], naming the field. Unknown members are
// ignored and missing ones are zero, so handle must check the fields that it requires.
//
// A wildcard of an HTTP route is decoded into the type of its field, such as an integer.
func Typed[T any](handle func(ctx context.Context, m Message, body T) (Effects, error)) Handler {
	return HandlerFunc(func(ctx context.Context, m Message) (Effects, error) {
		checkFields[T](ctx, m)

		body, err := decodeBody[T](m)
		if err != nil {
			return Effects{}, err
		}

		return handle(ctx, m, body)
	})
}

// A Doc is a document returned by [Load]. It is valid for one handler run.
type Doc[T any] struct {
	// Value is the decoded document, or the zero value if Exists is false.
	Value T
	// Exists reports whether the document was found.
	Exists bool

	id       string
	source   *jsonmerge.Source // nil if the document is absent
	pipeline *Pipeline         // nil if the document is absent, or was loaded outside a run
}

// Load reads and decodes a document in the message's partition. An absent document is not an error.
// As with [Message.Read], the handler runs again if the document changes before the commit.
//
// A field reads the member with its exact spelling, or else one that differs only in case. If the
// document does not fit T, the error names the field. Like any handler error it is retried, since
// a repair or a deployment may resolve it.
func Load[T any](ctx context.Context, m Message, id string) (*Doc[T], error) {
	checkFields[T](ctx, m)

	state, err := m.Read(ctx, id)
	if errors.Is(err, ErrNotFound) {
		return &Doc[T]{id: id}, nil
	}
	if err != nil {
		return nil, err
	}

	d := &Doc[T]{Exists: true, id: id}
	d.source, err = jsonmerge.Decode(state.Content, &d.Value)
	if err != nil {
		runOf(ctx, m).readFailed()
		return nil, fmt.Errorf("worker: document %q %w", id, explainID(err))
	}

	if u := runOf(ctx, m); u != nil {
		d.pipeline = u.pipeline
	}
	return d, nil
}

// explainID adds the fix to the decoding error of a field that reads a document's id. Without it,
// the error seems to blame the stored document.
func explainID(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok || wrong.Value != "string" || !strings.EqualFold(wrong.Field, "id") {
		return err
	}
	return fmt.Errorf("%w. The member id is the document's id and always a string, so give the field another "+
		"name in its json tag", err)
}

// Save returns a change that creates or updates the document with the current Value. The store
// fills in id and partition key fields that are zero. Stored members keep their order, and new ones
// follow in the order of their fields.
//
// Only edited members are written, so those that T does not declare are preserved at any depth,
// unless the value that contains them is removed. A member that is null or missing stays so while
// its field is zero.
//
// Undeclared members follow their object. Save recognises it by its [Undeclared] field, if its
// struct embeds one, or else by the pointer that was loaded, in any field, map or slice of Value.
// Any other value is an edit of the object in its field or map key. In a slice, it continues the
// element with the same content, or else with the same first field. A new element may then get
// the members of the one that it replaces, so the worker warns once of each type at risk.
//
// If an edit can be mistaken for another that stores different undeclared members, as when lines
// are renumbered, the message fails with [reason.InvalidEffects] and nothing is stored. Embedding
// Undeclared resolves that. The message also fails if Value cannot be encoded, or if a pointer moves
// into, out of or within a type with its own JSON methods while undeclared members depend on it.
func (d *Doc[T]) Save() Change {
	if p := d.pipeline; p != nil {
		p.mistakes.checkSlices(p.config, d.source)
	}

	content, err := cmp.Or(d.source, &jsonmerge.Source{}).Merge(&d.Value)
	change := Upsert(d.id, content) // the read makes it conditional
	change.err = err
	return change
}

// Undeclared makes a struct carry the stored members that it does not declare, as if they were one
// of its fields. Embed it in the types that a [Doc] keeps in slices and maps:
//
//	type Line struct {
//		worker.Undeclared
//		SKU string `json:"sku"`
//		Qty int    `json:"qty"`
//	}
//
// [Load] sets it, and [Doc.Save] writes the members wherever the value or a copy of it is, even in
// another document. A new Line{...} has none, and assigning Undeclared{} to the field drops them.
//
// It adds nothing to the struct's JSON, and makes the struct incomparable. It has no effect on the
// document's own type, or on a value that is loaded inside a type with its own JSON methods.
type Undeclared jsonmerge.Mark

// JSONMessage returns a message to a queue or topic, with body encoded as JSON. The subject is also
// its Name; set another Name to send a subject twice in one run. An encoding error fails the
// incoming message with [reason.InvalidEffects].
func JSONMessage(to, subject string, body any) Outgoing {
	data, err := json.Marshal(body)
	return Outgoing{Name: subject, To: to, Subject: subject, ContentType: "application/json", Body: data, err: err}
}
