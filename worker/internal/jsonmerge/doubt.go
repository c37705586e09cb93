package jsonmerge

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// doubtNumbers unpairs the elements that may have been renumbered. A line number belongs to a
// position, so the other fields must bear out a match.
func doubtNumbers(loaded, saved []*element) {
	if len(saved) == 0 {
		return
	}

	// Elements that differ in the key at this depth are not mistaken for each other.
	doubtAmongNamesakes := func(number string, depth int) {
		from := groupBy(filter(loaded, isUnknown), (*element).key, depth)
		for key, to := range groupBy(filter(saved, isUnknown), (*element).key, depth) {
			if !harmless(from[key], to) && mayHaveMoved(from[key], to, number) {
				unpair(to...)
			}
		}
	}
	sameLabel := func(l, s *element) bool { return l.key(0) == s.key(0) }

	for i, field := range saved[0].present() {
		switch numbered := counts(saved, field.name); {
		case i == 0 && numbered:
			doubtAmongNamesakes(field.name, 1)
		case i == 0 && len(saved) < len(loaded) && slices.EqualFunc(loaded[:len(saved)], saved, sameLabel):
			// A numbering such as A, B, C looks like identifiers, of which the last one is gone.
			if tookOver(loaded, saved, field.name, field.isString()) {
				unpair(saved...)
			}
		case numbered && counts(loaded, field.name):
			doubtAmongNamesakes(field.name, 0)
		}
	}
}

// doubtReplacements unpairs the elements whose first field is a position and whose first string has
// changed, because a new line may have taken the number.
func doubtReplacements(saved []*element) {
	numbered := len(saved) > 0 && len(saved[0].present()) > 0 && counts(saved, saved[0].present()[0].name)

	unpair(filter(saved, func(s *element) bool {
		if isUnpaired(s) || len(s.present()) == 0 {
			return false
		}

		number, name := string(s.present()[0].text), s.partner.key(1)
		isPosition := numbered || number == strconv.Itoa(s.index) || number == strconv.Itoa(s.index+1)
		return isPosition && isWord(name) && name != s.key(1)
	})...)
}

// counts reports whether a member numbers the elements in some order, as in 0, 1, 2 or 10, 20, 30
// or "L1", "L2", "L3".
func counts(elements []*element, name string) bool {
	var numbers []int
	prefixes := map[string]bool{}
	for _, e := range elements {
		member := e.member(name)
		if member == nil {
			return false
		}

		text := strings.Trim(string(member.text), `"`)
		prefix := strings.TrimRight(text, "0123456789")
		n, err := strconv.Atoi(text[len(prefix):])
		if err != nil {
			return false
		}
		prefixes[prefix] = true
		numbers = append(numbers, n)
	}
	slices.Sort(numbers)

	if len(numbers) > 0 && numbers[0] == 0 {
		numbers = numbers[1:]
	}
	for i, n := range numbers {
		if n != (i+1)*numbers[0] {
			return false
		}
	}

	round := len(numbers) == 0 || strings.TrimRight(strconv.Itoa(numbers[0]), "0") == "1"
	return round && len(prefixes) == 1
}

// doubtOrder unpairs the elements that only their order tells apart, if the array was reordered.
func doubtOrder(loaded, saved []*element) {
	paired := filter(saved, isPaired)
	if slices.IsSortedFunc(paired, func(a, b *element) int { return a.partner.index - b.partner.index }) {
		return
	}

	twins := map[string][]*element{}
	highest := -1 // of the loaded indexes so far
	for _, s := range paired {
		l, likeness := s.partner, string(s.text)
		if !bytes.Equal(l.text, s.text) {
			likeness = s.key(0) + s.words("")
		}
		twins[likeness] = append(twins[likeness], s)

		// Instead of moving to the end, l may have been edited, and its old value appended.
		if s.index >= len(loaded) && l.index < highest {
			if other := saved[l.index]; isUnpaired(other) && isUnknown(other) && other.key(0) == l.key(0) {
				unpair(s)
			}
		}
		highest = max(highest, l.index)
	}

	for _, group := range twins {
		if !harmless(nil, group) {
			unpair(group...)
		}
	}
}

// mayHaveMoved reports whether elements that a position has paired may have changed places instead.
// They may if a value has passed from one to another or one was removed, unless each edited element
// has kept a value of its own.
func mayHaveMoved(loaded, saved []*element, number string) bool {
	had, have := countValues(changed(loaded, number), number), countValues(changed(saved, number), number)
	removed := groupBy(filter(loaded, isUnpaired), (*element).content, number)

	for content, equal := range groupBy(filter(saved, isPaired), (*element).content, number) {
		if removed[content] != nil && !harmless(removed[content], equal) {
			return true
		}
	}

	return slices.ContainsFunc(changed(filter(saved, isPaired), number), func(s *element) bool {
		was, is := countValues([]*element{s.partner}, number), countValues([]*element{s}, number)
		kept, moved := 0, min(len(removed), 1)

		for _, v := range slices.Concat(s.partner.values(number), s.values(number)) {
			weight := 1
			if isWord(v) { // a name says more than a quantity
				weight = 2
			}

			switch {
			case was[v] == is[v] && had[v] <= 1 && have[v] <= 1:
				kept = max(kept, weight)
			case was[v] == 0 && had[v] > 0, is[v] == 0 && have[v] > 0:
				moved = max(moved, weight)
			}
		}
		return moved > kept
	})
}

// tookOver is a narrower test than [mayHaveMoved], for a first field that is usually an identifier.
// It reports whether an element has taken the whole content of another, which was either removed or
// has in turn taken the content of a third.
func tookOver(loaded, saved []*element, label string, isName bool) bool {
	namesakes := groupBy(loaded, (*element).words, label)
	loaded = changed(filter(loaded, isUnknown), label)
	had := groupBy(loaded, (*element).content, label)
	left := groupBy(filter(loaded, func(l *element) bool {
		return isUnpaired(l) || had[l.partner.content(label)] != nil
	}), (*element).content, label)

	// Under a name, equal quantities prove nothing, and neither does a string that others have too.
	takers := filter(changed(filter(saved, isUnknown), label), func(s *element) bool {
		words := s.words(label)
		telling := isPaired(s) && words != s.partner.words(label) || isUnpaired(s) && len(namesakes[words]) == 1
		return s.isObject() && (!isName || words != "" && telling)
	})

	for content, to := range groupBy(takers, (*element).content, label) {
		if left[content] != nil && !harmless(left[content], to) {
			return true
		}
	}
	return false
}

// changed returns the elements that have no partner, or differ from it in more than their label.
func changed(elements []*element, label string) []*element {
	return filter(elements, func(e *element) bool {
		return isUnpaired(e) || e.content(label) != e.partner.content(label)
	})
}

func countValues(elements []*element, label string) map[string]int {
	counts := map[string]int{}
	for _, e := range elements {
		for _, v := range e.values(label) {
			counts[v]++
		}
	}
	return counts
}
