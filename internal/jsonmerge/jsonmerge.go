// Package jsonmerge applies edits made through a Go type to a JSON document that has more members
// than the type declares.
package jsonmerge

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

type object = map[string]json.RawMessage

// Merge returns stored with the differences between before and after applied. Both are encodings of
// the same Go value: before as decoded from stored, after once it was edited.
func Merge(stored, before, after []byte) ([]byte, error) {
	if bytes.Equal(before, after) {
		return stored, nil
	}

	if s, b, a, ok := decode[object]('{', stored, before, after); ok {
		return mergeObjects(s, b, a)
	}

	// The lengths differ if a custom marshaler reshaped the array, and then nothing lines up.
	if s, b, a, ok := decode[[]json.RawMessage]('[', stored, before, after); ok && len(s) == len(b) {
		return mergeArrays(s, b, a)
	}

	return after, nil
}

// decode reports whether all three values start with delim. Before may be absent: omitzero hides a
// stored object whose members are all undeclared.
func decode[T any](delim byte, stored, before, after []byte) (s, b, a T, ok bool) {
	into := func(data []byte, v *T) bool {
		return bytes.HasPrefix(bytes.TrimSpace(data), []byte{delim}) && json.Unmarshal(data, v) == nil
	}

	ok = into(stored, &s) && (before == nil || into(before, &b)) && into(after, &a)
	return s, b, a, ok
}

func mergeObjects(stored, before, after object) ([]byte, error) {
	merged := maps.Clone(stored)
	spelling := spellings(stored, before)

	for name := range before {
		if after[name] == nil {
			delete(merged, spelling(name))
		}
	}

	for name, value := range after {
		if bytes.Equal(before[name], value) {
			continue
		}

		storedName := spelling(name)
		member, err := Merge(stored[storedName], before[name], value)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		merged[storedName] = member
	}

	return json.Marshal(merged)
}

// spellings returns a function that maps an encoded member name to its stored spelling.
// encoding/json ignores case when it decodes, so the field Status may have come from "status".
func spellings(stored, before object) func(string) string {
	folded := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if before[name] == nil {
			folded[strings.ToLower(name)] = name
		}
	}

	return func(name string) string {
		if other, ok := folded[strings.ToLower(name)]; ok && stored[name] == nil {
			return other
		}
		return name
	}
}

var errAmbiguous = errors.New("an array element has members that the Go type does not declare, " +
	"and it is unclear whether it was edited or replaced; declare those members, " +
	"or make a field that identifies the element the first one in its struct")

func mergeArrays(stored, before, after []json.RawMessage) ([]byte, error) {
	origins, kept := match(before, after)

	// A guess would either drop another service's data or attach it to the wrong element.
	if len(origins) < len(after) {
		for i := range before {
			if !kept[i] && hasUndeclared(stored[i], before[i]) {
				return nil, errAmbiguous
			}
		}
	}

	// The remaining elements have no undeclared data, so a guess is harmless. If the first member was
	// edited, it preserves the spelling, nulls and exact numbers of the others.
	for i := range min(len(before), len(after)) {
		if _, matched := origins[i]; !matched && !kept[i] && shareMember(before[i], after[i]) {
			origins[i] = i
		}
	}

	for i, origin := range origins {
		element, err := Merge(stored[origin], before[origin], after[i])
		if err != nil {
			return nil, err
		}
		after[i] = element
	}

	return json.Marshal(after)
}

// match maps indexes of after to indexes of before, and reports which of the latter were matched.
func match(before, after []json.RawMessage) (origins map[int]int, kept []bool) {
	origins = map[int]int{}
	kept = make([]bool, len(before))

	untouched := func(i int, element []byte) string { return fmt.Sprintf("%d %s", i, element) }
	moved := func(_ int, element []byte) string { return string(element) }
	edited := func(_ int, element []byte) string { return firstMember(element) }

	pair := func(identify func(int, []byte) string, needsEqualCounts bool) {
		sources := map[string][]int{}
		for i, element := range before {
			if id := identify(i, element); !kept[i] && id != "" {
				sources[id] = append(sources[id], i)
			}
		}

		targets := map[string][]int{}
		for i, element := range after {
			if _, matched := origins[i]; !matched {
				id := identify(i, element)
				targets[id] = append(targets[id], i)
			}
		}

		for id, from := range sources {
			to := targets[id]
			if needsEqualCounts && len(from) != len(to) {
				continue
			}

			for n := range min(len(from), len(to)) {
				origins[to[n]] = from[n]
				kept[from[n]] = true
			}
		}
	}

	pair(untouched, false)
	pair(moved, false)
	// If elements share a first member and one was added or removed, any of them may be that one.
	pair(edited, true)

	return origins, kept
}

// firstMember returns an object's encoding up to the end of its first member, or "".
func firstMember(element []byte) string {
	d := json.NewDecoder(bytes.NewReader(element))
	if token, err := d.Token(); err != nil || token != json.Delim('{') {
		return ""
	}
	if _, err := d.Token(); err != nil || d.Decode(new(json.RawMessage)) != nil {
		return ""
	}

	return string(element[:d.InputOffset()])
}

// shareMember reports whether two values are objects that agree on a member that is not empty.
func shareMember(before, after []byte) bool {
	b, _, a, _ := decode[object]('{', before, nil, after)
	for name, value := range a {
		if !isEmpty(value) && bytes.Equal(b[name], value) {
			return true
		}
	}
	return false
}

func isEmpty(value []byte) bool {
	return slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, string(value))
}

// hasUndeclared reports whether stored has a member, at any depth, that encoded lacks. Empty values
// do not count, because omitempty drops those of declared fields too.
func hasUndeclared(stored, encoded []byte) bool {
	if encoded == nil {
		return !isEmpty(stored)
	}

	if s, _, e, ok := decode[object]('{', stored, nil, encoded); ok {
		declared := object{}
		spelling := spellings(s, e)
		for name, value := range e {
			declared[spelling(name)] = value
		}

		for name, value := range s {
			if hasUndeclared(value, declared[name]) {
				return true
			}
		}
	}

	s, _, e, _ := decode[[]json.RawMessage]('[', stored, nil, encoded)
	for i := range min(len(s), len(e)) {
		if hasUndeclared(s[i], e[i]) {
			return true
		}
	}

	return false
}
