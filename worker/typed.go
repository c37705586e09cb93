package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/orderworker/orderworker/internal/jsonmerge"
	"github.com/orderworker/orderworker/worker/reason"
)

// Typed returns a handler that decodes the body with encoding/json and calls handle. A body that
// does not fit T is rejected with [reason.InvalidBody]. Unknown members are ignored and missing
// ones are zero, so handle must check the fields that it requires.
func Typed[T any](handle func(ctx context.Context, m Message, body T) (Effects, error)) Handler {
	return HandlerFunc(func(ctx context.Context, m Message) (Effects, error) {
		var body T
		if err := decodeJSON(m.Body, &body); err != nil {
			return Effects{}, Reject(reason.InvalidBody, fmt.Errorf("the body %w. Fix the sender or the type", err))
		}

		return handle(ctx, m, body)
	})
}

// decodeJSON replaces the errors of json.Unmarshal, which can quote the data.
func decodeJSON[T any](data []byte, v *T) error {
	err := json.Unmarshal(data, v)
	if err == nil {
		return nil
	}

	target := reflect.TypeFor[T]()
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Field != "" {
		return fmt.Errorf("does not decode into %v: field %q must be %v", target, mismatch.Field, mismatch.Type)
	}
	return fmt.Errorf("does not decode into %v", target)
}

// A Doc is a document returned by [Load]. It is valid for one handler run.
type Doc[T any] struct {
	// Value is the decoded document, or the zero value if Exists is false.
	Value T
	// Exists reports whether the document was found.
	Exists bool

	id     string
	stored []byte
}

// Load reads and decodes a document in the message's partition. An absent document is not an error.
// As with [Message.Read], the handler runs again if the document changes before the commit.
func Load[T any](ctx context.Context, m Message, id string) (*Doc[T], error) {
	state, err := m.Read(ctx, id)
	if errors.Is(err, ErrNotFound) {
		return &Doc[T]{id: id}, nil
	}
	if err != nil {
		return nil, err
	}

	d := &Doc[T]{Exists: true, id: id, stored: state.Content}
	if err := decodeJSON(d.stored, &d.Value); err != nil {
		runOf(ctx, m).readFailed()
		return nil, fmt.Errorf("worker: document %q %w", id, err)
	}

	return d, nil
}

// Save returns a change that creates or updates the document with the current Value. The store
// fills in id and partition key fields that are zero.
//
// Only edited members are written, so those that T does not declare are preserved at any depth,
// unless the value that contains them is removed. An edited array element is recognised by the
// first field of its struct: make that its identifier. If an element with undeclared members
// disappears while an unrecognised one appears, or Value cannot be encoded, the message fails with
// [reason.InvalidEffects] and nothing is stored.
//
// A member that is null or missing stays so while its field is zero. A struct tagged omitzero is
// removed, with its undeclared members, when its fields become zero.
func (d *Doc[T]) Save() Change {
	content, err := d.encode()
	change := Upsert(d.id, content) // the read makes it conditional
	change.err = err
	return change
}

func (d *Doc[T]) encode() ([]byte, error) {
	after, err := json.Marshal(&d.Value)
	if err != nil || d.stored == nil {
		return after, err
	}

	var loaded T
	if err := decodeJSON(d.stored, &loaded); err != nil {
		return nil, err
	}
	before, err := json.Marshal(&loaded)
	if err != nil {
		return nil, err
	}

	return jsonmerge.Merge(d.stored, before, after)
}

// JSONMessage returns a message to a queue or topic, with body encoded as JSON. The subject is also
// its Name; set another Name to send a subject twice in one run. An encoding error fails the
// incoming message with [reason.InvalidEffects].
func JSONMessage(to, subject string, body any) Outgoing {
	data, err := json.Marshal(body)
	return Outgoing{Name: subject, To: to, Subject: subject, ContentType: "application/json", Body: data, err: err}
}
