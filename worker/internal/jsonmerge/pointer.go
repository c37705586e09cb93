package jsonmerge

import (
	"bytes"
	"slices"
)

// An origin is a loaded value. The zero value stands for a new one.
type origin struct{ stored, before *node }

// noteLoaded adds the origins of the values inside a loaded one.
func noteLoaded(loaded map[any]origin, stored, before *node) {
	pairs := counterparts(stored, before)
	for i := range min(len(stored.elements()), len(before.elements())) {
		pairs[stored.children[i]] = before.children[i] // also in a Go array of another length
	}

	for child, decoded := range pairs {
		if decoded == nil {
			before.noteUndeclared(child)
		}
		if decoded != nil && decoded.pointer != nil {
			loaded[decoded.pointer] = origin{child, decoded}
		}
		if decoded != nil && decoded.goMap != nil {
			loaded[decoded.goMap] = origin{child, decoded}
		}
		noteLoaded(loaded, child, decoded)
	}
}

func (m merger) noteSaved(after *node) {
	if after.pointer != nil {
		m.saved[after.pointer] = true
	}
	if mark, ok := after.pointer.(*origin); ok && m.loaded[mark].stored == nil { // of another document
		m.loaded[mark] = *mark
		noteLoaded(m.loaded, mark.stored, mark.before)
	}

	for _, child := range after.children {
		m.noteSaved(child)
	}
	if after.pointer != nil {
		m.noteNew(after) // even if it edits a field
	}
}

// inPlace reports whether a field or map entry is an edit of what was loaded there. It is, unless a
// loaded pointer has moved in from another place or out to one, or a Mark shows that it is new.
func (m merger) inPlace(before, after *node) bool {
	if before == nil {
		return false
	}

	_, movedIn := m.loaded[after.pointer]
	return before.pointer == after.pointer || !after.marked && !movedIn && !m.saved[before.pointer]
}

// same reports whether two Go values have the same encoding, and nothing inside them has moved.
func (m merger) same(before, after *node) bool {
	if before == nil || !bytes.Equal(before.text, after.text) {
		return false
	}
	if after.isArray() {
		return slices.EqualFunc(before.children, after.children, m.sameElement)
	}
	return slices.EqualFunc(before.children, after.children, m.sameMember)
}

func (m merger) sameElement(before, after *node) bool {
	return before.pointer == after.pointer && m.same(before, after)
}

func (m merger) sameMember(before, after *node) bool {
	return m.inPlace(before, after) && m.same(before, after)
}
