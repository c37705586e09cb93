package jsonmerge

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// A node is a parsed JSON value. Its methods take nil for an absent value.
type node struct {
	name     string  // of an object's member
	text     []byte  // nil for an omitted field, unless that is a struct
	children []*node // members or elements, in order

	// These are set by describe, if the node encodes a Go value.
	omitted bool // a field that omitempty or omitzero leaves out
	pointer any  // the identity of the value, or nil if it has none
	goMap   any  // the address of a map, which determines only the order of its members
	marked  bool // a struct with a Mark, which is new unless the Mark is set
	opaque  bool // it or a value around it has its own JSON methods

	// These serve only [Source.Unmarked].
	goType  reflect.Type // nil inside an opaque type
	partial bool         // it was loaded from an object with undeclared members
}

func parse(text []byte) (*node, error) {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return parseValue(d, text)
}

func parseValue(d *jsontext.Decoder, text []byte) (*node, error) {
	kind := d.PeekKind()
	if kind != '{' && kind != '[' {
		value, err := d.ReadValue()
		return &node{text: bytes.Clone(value)}, err
	}

	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	start := d.InputOffset() - 1

	n := &node{}
	for d.PeekKind() != '}' && d.PeekKind() != ']' {
		var name string
		if kind == '{' {
			token, err := d.ReadToken()
			if err != nil {
				return nil, err
			}
			name = token.String()
		}

		child, err := parseValue(d, text)
		if err != nil {
			return nil, err
		}
		child.name = name
		n.children = append(n.children, child)
	}

	_, err := d.ReadToken()
	n.text = text[start:d.InputOffset()]
	return n, err
}

func (n *node) isObject() bool { return n != nil && bytes.HasPrefix(n.text, []byte("{")) }
func (n *node) isArray() bool  { return n != nil && bytes.HasPrefix(n.text, []byte("[")) }
func (n *node) isString() bool { return n != nil && bytes.HasPrefix(n.text, []byte(`"`)) }
func (n *node) isNull() bool   { return n != nil && string(n.text) == "null" }

func (n *node) isEmpty() bool {
	return slices.Contains([]string{"", "null", "false", "0", `""`, "[]", "{}"}, string(n.text))
}

func (n *node) members() []*node {
	if !n.isObject() {
		return nil
	}
	return n.children
}

func (n *node) elements() []*node {
	if !n.isArray() {
		return nil
	}
	return n.children
}

func (n *node) names() []string {
	var names []string
	for _, member := range n.members() {
		names = append(names, member.name)
	}
	return names
}

// member returns an object's member, or nil.
func (n *node) member(name string) *node {
	for _, member := range n.members() {
		if member.name == name {
			return member
		}
	}
	return nil
}

// present returns the members of an encoded value that are not omitted. describe lists them first.
func (n *node) present() []*node {
	members := n.members()
	if i := slices.IndexFunc(members, func(member *node) bool { return member.omitted }); i >= 0 {
		return members[:i]
	}
	return members
}

// key returns one of the members that may identify an object, or "" if it has no more: the first
// member at depth 0, and then each further string.
func (n *node) key(depth int) string {
	for i, member := range n.present() {
		if i > 0 && !member.isString() {
			continue
		}
		if depth == 0 {
			return string(encodeMember(member.name, member.text))
		}
		depth--
	}
	return ""
}

// byName indexes an object's members. Of several with one name, the last counts.
func (n *node) byName() map[string]*node {
	index := make(map[string]*node, len(n.members()))
	for _, member := range n.members() {
		index[member.name] = member
	}
	return index
}

// assign returns the name that each member of a stored object is read as. A name takes the member
// with its exact spelling or, as in encoding/json, the last one that differs only in case. Members
// that no name takes are undeclared.
func (n *node) assign(names []string) map[*node]string {
	assigned := map[*node]string{}
	exact := n.byName()
	for _, name := range names {
		if member := exact[name]; member != nil {
			assigned[member] = name
		}
	}

	spare := slices.DeleteFunc(slices.Clone(n.members()), func(member *node) bool {
		_, taken := assigned[exact[member.name]]
		return taken
	})
	slices.Reverse(spare)

	for _, name := range names {
		i := slices.IndexFunc(spare, func(member *node) bool { return strings.EqualFold(member.name, name) })
		if exact[name] == nil && i >= 0 {
			exact[name] = spare[i]
			assigned[spare[i]] = name
			spare = slices.Delete(spare, i, i+1)
		}
	}

	return assigned
}

// sortLike puts members in the order that they have in an object. Others follow.
func sortLike(members []*node, object *node) {
	ranks := map[string]int{} // negative, so that an unknown name comes last
	for i, member := range object.members() {
		ranks[member.name] = i - len(object.children)
	}

	slices.SortStableFunc(members, func(a, b *node) int { return ranks[a.name] - ranks[b.name] })
}

func encodeMember(name string, value []byte) []byte {
	text, _ := jsontext.AppendQuote(nil, name) // invalid UTF-8 is replaced
	return append(append(text, ':'), value...)
}

func encodeObject(members [][]byte) []byte {
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}"))
}

func encodeArray(elements [][]byte) []byte {
	return slices.Concat([]byte("["), bytes.Join(elements, []byte(",")), []byte("]"))
}
