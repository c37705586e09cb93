// Package jsonmerge applies edits made through a Go type to a JSON document that has more members
// than the type declares.
//
// It compares three values: stored is the document's JSON, before is the Go value as it was decoded
// and after is the Go value once it was edited.
//
// Undeclared members follow their object. A saved object continues the loaded one with its [Mark] or
// pointer (pointer.go), or else the one in its field or map key (entry.go), or in an array the one
// with its content or first field (match.go). A match that could be mistaken for another is undone
// (doubt.go), and the merge fails if that would lose undeclared members (copy.go).
//
// # Why a match can be in doubt
//
// The merge sees no edits, only the value before and after them, so swapping equal values is no
// edit. A doubt matters only if the candidates have different undeclared members, and a member that
// is null does not count.
//
// A first field can mislead. Suppose that line 1 is a television and line 2 a cable, and the
// handler removes the television and renumbers the cable as 1. Matching by number would give the
// cable the television's undeclared price. Matching by name would be a guess too, because the
// handler may have renamed line 1 and dropped line 2. So the other fields can only undo a match by
// position, and never make another.
//
// Renumbered labels that are not a sequence are noticed only after a removal, and only if the
// declared fields tell the lines apart. A [Mark] avoids all these guesses.
//
// # Decoding errors
//
// [Unmarshal] and [Decode] also find the field that keeps a text from being decoded.
package jsonmerge

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// A Source is a stored document, and the Go value that was decoded from it. The zero value stands
// for an absent document.
type Source struct {
	stored     *node
	before     *node
	loaded     map[any]origin // by pointer
	references []reference
	err        error // why the value cannot be encoded, which matters only to Merge
}

// Decode is like [Unmarshal], but a field prefers the member with its exact spelling.
func Decode[T any](stored []byte, v *T) (*Source, error) {
	document, err := parse(stored)
	if err != nil {
		return nil, explain(stored, reflect.TypeFor[T](), err)
	}

	types := schema{}
	respelled := types.respell(document, reflect.TypeFor[T]())
	if err := Unmarshal(respelled, v); err != nil {
		return nil, err
	}

	decoded, err := parse(respelled)
	if err != nil {
		return nil, err
	}
	types.markChildren(decoded, indirect(reflect.ValueOf(v)))

	s := &Source{stored: document, loaded: map[any]origin{}}
	s.before, s.err = types.encode(reflect.ValueOf(v))
	noteLoaded(s.loaded, s.stored, s.before)
	fillMarks(s.loaded)
	s.references = types.loadedReferences(reflect.ValueOf(v))
	return s, nil
}

// Merge returns the stored document with the edits that v has had since [Decode]. It fails if it
// cannot tell which object an undeclared member belongs to.
func (s *Source) Merge(v any) ([]byte, error) {
	if s.err != nil {
		return nil, s.err
	}
	types := schema{}
	after, err := types.encode(reflect.ValueOf(v))
	if err != nil {
		return nil, err
	}

	m := merger{
		loaded: map[any]origin{}, saved: map[any]bool{},
		untouched: map[*node]bool{}, edited: map[*node]bool{},
		noted: map[*node]bool{}, added: map[string][]*node{},
	}
	maps.Copy(m.loaded, s.loaded)
	m.noteSaved(after)

	merged, err := m.merge(s.stored, s.before, after)
	if err != nil {
		return nil, err
	}
	if err := m.checkHidden(s, types.references(reflect.ValueOf(v))); err != nil {
		return nil, err
	}
	if err := m.checkDropped(s.stored, s.before); err != nil {
		return nil, err
	}

	return merged, nil
}

// A merger knows the pointers of a whole document, because they can move anywhere in it.
type merger struct {
	loaded map[any]origin // by pointer
	saved  map[any]bool

	// The merge records these for checkDropped.
	untouched map[*node]bool     // stored values that were written whole
	edited    map[*node]bool     // stored objects whose undeclared members were written
	noted     map[*node]bool     // saved values that have no origin
	added     map[string][]*node // the objects among them, by trait
}

func (m merger) merge(stored, before, after *node) ([]byte, error) {
	switch {
	case stored != nil && m.same(before, after):
		m.untouched[stored] = true
		return stored.text, nil
	case after.isObject():
		return m.mergeObject(stored, before, after)
	case after.isArray():
		return m.mergeArray(stored, before, after)
	}

	return after.text, nil
}

// mergeObject keeps the order and spelling of stored members, and appends new ones.
func (m merger) mergeObject(stored, before, after *node) ([]byte, error) {
	if !stored.isObject() {
		before = nil // there is nothing to preserve, so every member is new
		m.noteNew(after)
	}
	m.edited[stored] = true

	loaded, edited := before.byName(), after.byName()
	assigned := stored.assign(slices.Concat(before.names(), after.names()))
	origins := m.movedEntries(stored, before, after)

	var members []*node
	add := func(spelling, name string, stored *node) error {
		from, moved := origins[name]
		if !moved {
			from = origin{stored, loaded[name]}
		}

		value, err := m.mergeMember(from.stored, from.before, edited[name])
		if err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
		if value != nil {
			members = append(members, &node{name: spelling, text: value})
		}

		delete(edited, name)
		return nil
	}

	last := stored.byName()
	for _, member := range stored.members() {
		if name, declared := assigned[member]; declared {
			if err := add(member.name, name, member); err != nil {
				return nil, err
			}
		} else if last[member.name] == member {
			members = append(members, member)
		}
	}

	for _, name := range after.names() {
		if err := add(name, name, nil); err != nil {
			return nil, err
		}
	}

	// encoding/json sorts a map, so one that has moved needs the order that it was loaded with.
	if from := m.loaded[after.goMap].stored; from != nil && from != stored {
		sortLike(members, from)
	}

	texts := make([][]byte, len(members))
	for i, member := range members {
		texts[i] = encodeMember(member.name, member.text)
	}

	return encodeObject(texts), nil
}

// mergeMember returns a member's new value, or nil if the member is to be absent.
func (m merger) mergeMember(stored, before, after *node) ([]byte, error) {
	if after == nil {
		return nil, nil
	}
	if !m.inPlace(before, after) {
		from := m.loaded[after.pointer]
		stored, before = from.stored, from.before
	}

	switch {
	case m.same(before, after) && before.omitted == after.omitted:
		if stored == nil {
			return nil, nil
		}
		m.untouched[stored] = true
		return stored.text, nil
	case after.omitted && (!after.isObject() || !hasUndeclared(stored, before)):
		return nil, nil
	}

	return m.merge(stored, before, after)
}

// hasUndeclared reports whether stored has a member, at any depth, that the Go value lacks.
func hasUndeclared(stored, before *node) bool {
	for child, decoded := range counterparts(stored, before) {
		if stored.isObject() && decoded == nil || hasUndeclared(child, decoded) {
			return true
		}
	}
	return false
}

// undeclared lists those members with their paths, except for nulls, which are no loss.
func undeclared(stored, before *node) string {
	var list []byte
	pairs := counterparts(stored, before)

	for _, child := range stored.children {
		switch decoded, counts := pairs[child]; {
		case stored.isArray() || decoded != nil:
			if inside := undeclared(child, decoded); inside != "" {
				list = fmt.Appendf(list, "%q{%s}", child.name, inside)
			}
		case counts && !child.isNull():
			list = fmt.Appendf(list, "%q:%s,", child.name, child.text)
		}
	}
	return string(list)
}

// counterparts maps the members or elements of stored to what they were decoded into, or to nil.
func counterparts(stored, before *node) map[*node]*node {
	if stored == nil || len(stored.children) == 0 {
		return nil
	}

	pairs := make(map[*node]*node, len(stored.children))
	if stored.isArray() {
		for i, element := range stored.children {
			pairs[element] = nil
			if linesUp(stored, before) {
				pairs[element] = before.children[i]
			}
		}
		return pairs
	}

	for _, member := range stored.byName() {
		pairs[member] = nil
	}
	decoded := before.byName()
	for member, name := range stored.assign(before.names()) {
		pairs[member] = decoded[name]
	}

	return pairs
}
