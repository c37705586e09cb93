package jsonmerge

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
)

var errHiddenMove = errors.New("a pointer moved into, out of or within a type with its own JSON methods, where Save " +
	"cannot follow members that the Go type does not declare. Remove the methods, declare the members, or use Patch")

// maxDepth ends the walk of a cyclic map or slice, which only a type with its own marshaler can
// have.
const maxDepth = 1000

// A location is a path of Go values that starts at a pointer, or at the document if from is nil.
type location struct {
	from any
	path string
}

// A reference is a pointer in a Go value. It has not moved if either of its locations is unchanged.
type reference struct {
	pointer            any
	absolute, relative location
	hidden             bool   // inside an opaque type, so that no node stands for it
	text               []byte // the encoding of a hidden pointer when it was loaded
}

// references lists the pointers in a document, including those that opaque types hide.
func (s schema) references(document reflect.Value) []reference {
	var all []reference
	seen := map[any]bool{}

	var walk func(v reflect.Value, at reference, depth int)
	walk = func(v reflect.Value, at reference, depth int) {
		if at.pointer = s.identity(v); at.pointer != nil && depth > 0 {
			all = append(all, at)
			if seen[at.pointer] {
				return
			}
			seen[at.pointer] = true
			at.relative = location{from: at.pointer}
		}

		v = indirect(v)
		if !v.IsValid() || depth == maxDepth {
			return
		}
		at.hidden = at.hidden || isOpaque(v.Type())

		s.eachChild(v, func(name string, child reflect.Value) {
			below := at
			below.absolute.path += "/" + strconv.Quote(name)
			below.relative.path += "/" + strconv.Quote(name)
			walk(child, below, depth+1)
		})
	}

	walk(document, reference{}, 0)
	return all
}

// eachChild visits the fields, entries or elements of v that can hold a pointer.
func (s schema) eachChild(v reflect.Value, visit func(name string, child reflect.Value)) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for _, f := range s.fields(v.Type()) {
			if value, err := v.FieldByIndexErr(f.index); err == nil && !isScalar(value.Type()) {
				visit(f.name, value)
			}
		}
	case kind == reflect.Map && !isScalar(v.Type().Elem()):
		for key, value := range v.Seq2() {
			visit(keyName(key), value)
		}
	case (kind == reflect.Slice || kind == reflect.Array) && !isScalar(v.Type().Elem()):
		for i := range v.Len() {
			visit(strconv.Itoa(i), v.Index(i))
		}
	}
}

func isScalar(t reflect.Type) bool {
	return t.Kind() <= reflect.Complex128 || t.Kind() == reflect.String
}

// loadedReferences also encodes the hidden pointers, before the handler can edit them.
func (s schema) loadedReferences(document reflect.Value) []reference {
	all := s.references(document)
	for i, r := range all {
		if r.hidden {
			all[i].text, _ = json.Marshal(r.pointer) // without an encoding, it is no object of the document
		}
	}
	return all
}

// checkHidden fails if a move that the merge could not see involves undeclared members, of the
// moved pointer or of the one that it displaced. Content serves only to fail a move, never to
// match one.
func (m merger) checkHidden(s *Source, saved []reference) error {
	byPointer, byLocation := map[any]reference{}, map[location]any{}
	for _, r := range s.references {
		byPointer[r.pointer] = r
		byLocation[r.absolute] = r.pointer
		byLocation[r.relative] = r.pointer
	}

	var partial map[string]bool
	undeclared := func(pointer any) bool {
		if o, visible := m.loaded[pointer]; visible {
			return hasUndeclared(o.stored, o.before)
		}
		if partial == nil {
			partial = map[string]bool{}
			notePartial(partial, s.stored, s.before)
		}
		return partial[string(byPointer[pointer].text)]
	}

	for _, r := range saved {
		was, loaded := byPointer[r.pointer]
		moved := loaded && byLocation[r.absolute] != r.pointer && byLocation[r.relative] != r.pointer
		if !moved || !r.hidden && !was.hidden {
			continue
		}

		if undeclared(r.pointer) || undeclared(byLocation[r.absolute]) || undeclared(byLocation[r.relative]) {
			return fmt.Errorf("%s: %w", r.absolute.path[1:], errHiddenMove)
		}
	}

	return nil
}

// notePartial collects the encodings of the loaded values that have undeclared members.
func notePartial(partial map[string]bool, stored, before *node) {
	if before == nil || !hasUndeclared(stored, before) {
		return
	}

	if before.text != nil {
		partial[string(before.text)] = true
	}
	for child, decoded := range counterparts(stored, before) {
		notePartial(partial, child, decoded)
	}
}
