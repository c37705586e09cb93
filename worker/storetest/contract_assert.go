package storetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/orderworker/orderworker/worker"
)

// must fails the test unless ok.
func (f *fixture) must(ok bool, format string, args ...any) {
	f.Helper()
	if !ok {
		f.Fatalf(format, args...)
	}
}

// succeeds fails the test if err is not nil.
func (f *fixture) succeeds(err error, operation string, args ...any) {
	f.Helper()
	f.must(err == nil, "%s: %v", fmt.Sprintf(operation, args...), err)
}

// equal fails the test if the values differ.
func (f *fixture) equal(want, got any, of string, args ...any) {
	f.Helper()
	f.must(reflect.DeepEqual(want, got), "%s: want %+v, got %+v", fmt.Sprintf(of, args...), want, got)
}

// sameJSON fails the test unless the stored and committed JSON are equivalent.
func (f *fixture) sameJSON(want, got []byte) {
	f.Helper()
	var w, g any
	f.succeeds(json.Unmarshal(want, &w), "the expected content")
	f.succeeds(json.Unmarshal(got, &g), "the stored content %q", got)
	f.equal(w, g, "the stored content")
}

// holdsOrder fails the test unless a record is that of [fixture.commit] with this body.
func (f *fixture) holdsOrder(r worker.Record, body string) {
	f.Helper()
	if f.options.WithoutDocuments {
		f.sameJSON([]byte(body), r.Outcome)
	}
	if !f.options.WithoutDocuments || len(r.Content) > 0 { // keeping bodies is optional
		f.sameJSON([]byte(body), r.Content)
	}
}

// hasParts fails the test unless a record names these parts, if the store has documents.
func (f *fixture) hasParts(r worker.Record, parts ...string) {
	f.Helper()
	if !f.options.WithoutDocuments {
		f.equal(parts, r.Parts, "the stored Parts")
	}
}

// orderType returns the Type in the record of [fixture.commit].
func (f *fixture) orderType() string {
	if f.options.WithoutDocuments {
		return ""
	}
	return "order"
}

// notFound fails the test unless the error reports that nothing is stored.
func (f *fixture) notFound(err error) {
	f.Helper()
	f.must(errors.Is(err, worker.ErrNotFound), "find: want worker.ErrNotFound, got %v", err)
}

// moved fails the test unless an operation failed because a document had changed.
func (f *fixture) moved(err error, operation string) {
	f.Helper()
	_, ok := errors.AsType[*worker.StateMovedError](err)
	f.must(ok, "%s: want a *worker.StateMovedError, got %v", operation, err)
}
