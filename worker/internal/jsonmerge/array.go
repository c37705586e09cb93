package jsonmerge

import (
	"bytes"
	"slices"
)

// linesUp reports whether each stored element was decoded into one element. A custom unmarshaler
// or a Go array can change their number.
func linesUp(stored, before *node) bool { return len(stored.elements()) == len(before.elements()) }

func (m merger) mergeArray(stored, before, after *node) ([]byte, error) {
	notNull := func(n *node) bool { return !n.isNull() }
	if !linesUp(stored, before) && hasUndeclared(stored, before) && slices.ContainsFunc(after.children, notNull) {
		return nil, errAmbiguous
	}

	loaded, saved := m.matchElements(stored, before, after)
	if err := m.checkUnpaired(loaded, saved); err != nil {
		return nil, err
	}
	borrowNotation(loaded, saved)

	elements := make([][]byte, len(saved))
	for i, s := range saved {
		from := m.loaded[s.pointer]
		if s.partner != nil {
			from = s.partner.origin()
		}

		var err error
		elements[i], err = m.merge(from.stored, from.before, s.node)
		if err != nil {
			return nil, err
		}
	}

	return encodeArray(elements), nil
}

// matchElements lists the elements of an array, and pairs those that no pointer identifies.
func (m merger) matchElements(stored, before, after *node) (loaded, saved []*element) {
	if linesUp(stored, before) {
		for i, n := range before.elements() {
			loaded = append(loaded, m.loadedElement(i, stored.children[i], n))
		}
	}
	for i, n := range after.children {
		saved = append(saved, m.savedElement(i, n))
	}

	n := len(before.elements())
	onlyAppended := n <= len(saved) && slices.EqualFunc(before.elements(), after.children[:n], m.sameElement)

	switch {
	case onlyAppended:
		pairInOrder(loaded, saved)
	case !reordered(stored, before):
		m.match(loaded, saved)
	}

	return loaded, saved
}

// borrowNotation pairs the remaining elements that have an index and a value in common, if nothing
// depends on it. That changes no decoded value, but keeps spellings, nulls and number literals.
func borrowNotation(loaded, saved []*element) {
	for i, l := range loaded[:min(len(loaded), len(saved))] {
		s := saved[i]
		free := l.pointer == nil && l.partner == nil && !s.known && s.partner == nil
		if free && l.undeclared == "" && shareMember(l.node, s.node) {
			pair(l, s)
		}
	}
}

// shareMember reports whether two objects agree on a member that is not empty.
func shareMember(a, b *node) bool {
	others := b.byName()
	return slices.ContainsFunc(a.members(), func(member *node) bool {
		return !member.isEmpty() && others[member.name] != nil && bytes.Equal(others[member.name].text, member.text)
	})
}

// reordered reports whether an unmarshaler has moved the elements: a member was decoded with the
// value of another element instead of its own.
func reordered(stored, before *node) bool {
	if before == nil || !before.opaque {
		return false
	}

	values := map[string]bool{}
	for _, element := range stored.elements() {
		for _, member := range element.members() {
			values[string(member.text)] = true
		}
	}

	for element, decoded := range counterparts(stored, before) {
		for was, is := range counterparts(element, decoded) {
			if is != nil && !was.isNull() && !bytes.Equal(was.text, is.text) && values[string(is.text)] {
				return true
			}
		}
	}
	return false
}
