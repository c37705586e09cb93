package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/deadletter"
	"github.com/orderworker/orderworker/worker/identity"
)

// A Query is an operator's input. Without a Key it selects the whole Partition.
type Query struct {
	// Key is a key's value, or a document ID.
	Key  string
	Kind identity.Kind
	// Exact is true if Key is known to be a document ID.
	Exact bool
	// Caller is set for a request, and EventSource for a CloudEvent.
	Caller, EventSource string
	Partition           string
}

// A QueryError reports a [Query] that does not select one key or one partition.
type QueryError struct{ text string }

func (e *QueryError) Error() string { return e.text }

func invalid(format string, args ...any) error { return &QueryError{fmt.Sprintf(format, args...)} }

// A Target is a key or a partition in its stored form.
type Target struct {
	// DocumentIDs is empty for a partition. It has several IDs after a change of the consumer.
	DocumentIDs []string `json:"documentIds,omitempty"`
	// Partition is empty if the key determines it.
	Partition string `json:"partition,omitempty"`

	// messageID finds an archived message whose key cannot be read.
	messageID string
}

func (t Target) whole() bool { return len(t.DocumentIDs) == 0 }

// String names the target in the words of the user. The result is untrusted text.
func (t Target) String() string {
	switch {
	case t.whole():
		return "the partition " + t.Partition
	case t.Partition != "":
		return deadletter.Readable(t.DocumentIDs[0]) + " in the partition " + t.Partition
	}
	return deadletter.Readable(t.DocumentIDs[0])
}

func (e *Eraser) target(ctx context.Context, q Query) (t Target, err error) {
	s := e.Reviewer.Settings()
	qualified := q.Caller != "" || q.EventSource != "" || cmp.Or(q.Kind, identity.String) != identity.String

	switch {
	case q.Key == "" && (q.Partition == "" || qualified):
		return t, invalid("give a key, or only a partition value")
	case q.Partition != "" && e.Partition.IsKey():
		return t, invalid("WORKER_PARTITION is the key, so there are no partition values. Give only the key")
	case q.Partition == "" && s.NeedsPartition():
		return t, invalid("WORKER_PARTITION is %s, so a key is found only with its partition value", s.Scope.Partition)
	case q.Caller != "" && q.EventSource != "":
		return t, invalid("a key has either a caller or an event source")
	}

	if q.Partition != "" && (q.Key == "" || s.NeedsPartition()) {
		t.Partition, err = e.Partition.ParseValue(q.Partition)
		if err != nil {
			return t, invalid("%v", err)
		}
	}
	if q.Key == "" {
		return t, nil
	}
	if q.Exact {
		t.DocumentIDs = []string{q.Key}
		return t, validID(q.Key)
	}

	key := keyOf(q)
	if err := key.Validate(); err != nil {
		return t, invalid("invalid key: %v", err)
	}
	if key.Source == "" {
		t.messageID = q.Key
	}

	for _, consumer := range append([]string{s.Scope.Consumer}, e.FormerConsumers...) {
		key.Consumer = consumer
		if id := key.DocumentID(); !slices.Contains(t.DocumentIDs, id) {
			t.DocumentIDs = append(t.DocumentIDs, id)
		}
	}

	if qualified || !isDocumentID(q.Key) {
		return t, nil
	}

	// A key that only looks like a document ID takes precedence, if it is stored.
	stored, err := e.Store.Key(ctx, t.Partition, t.DocumentIDs[0])
	if err == nil && stored == nil {
		t.DocumentIDs = []string{q.Key}
	}
	return t, err
}

func keyOf(q Query) identity.Key {
	key := identity.Key{Kind: cmp.Or(q.Kind, identity.String), Source: q.EventSource, Value: q.Key}
	if q.Caller != "" {
		key.Source = "request:" + q.Caller
	}

	switch {
	case key.Source != "" && key.Kind == identity.String:
		key.Kind = identity.CloudEvent
	case key.Kind == identity.UUID, key.Kind == identity.Binary:
		key.Value = strings.ToLower(key.Value)
	}
	return key
}

// isDocumentID reports whether text is the document ID of a key other than itself.
func isDocumentID(text string) bool { return strings.Contains(text, "~") && validID(text) == nil }

func validID(text string) error {
	if _, err := identity.ParseDocumentID(text); err != nil && !errors.Is(err, identity.ErrDigest) {
		return invalid("this is not the ID of any key")
	}
	return nil
}
