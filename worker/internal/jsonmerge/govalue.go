package jsonmerge

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// respell returns stored with each member that t declares spelled as its field, and without other
// spellings of those names. encoding/json would read them all into the field, and keep the last.
func (s schema) respell(stored *node, t reflect.Type) []byte {
	t = pointee(t)
	if len(stored.children) == 0 || isOpaque(t) {
		return stored.text
	}

	var parts [][]byte
	switch kind := t.Kind(); {
	case stored.isObject() && kind == reflect.Struct:
		return s.respellStruct(stored, t)
	case stored.isObject() && kind == reflect.Map:
		for _, member := range stored.children {
			parts = append(parts, encodeMember(member.name, s.respell(member, t.Elem())))
		}
		return encodeObject(parts)
	case stored.isArray() && (kind == reflect.Slice || kind == reflect.Array):
		for _, element := range stored.children {
			parts = append(parts, s.respell(element, t.Elem()))
		}
		return encodeArray(parts)
	}

	return stored.text
}

func (s schema) respellStruct(stored *node, t reflect.Type) []byte {
	fields := s.fields(t)
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.name
	}

	var members [][]byte
	assigned := stored.assign(names)
	for _, member := range stored.children {
		name, declared := assigned[member]
		switch {
		case declared:
			f := t.FieldByIndex(fields[slices.Index(names, name)].index)
			members = append(members, encodeMember(name, s.respell(member, f.Type)))
		case !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, member.name) }):
			members = append(members, encodeMember(member.name, member.text))
		}
	}

	return encodeObject(members)
}

// encode returns the JSON of a Go value, with what describe adds.
func (s schema) encode(v reflect.Value) (*node, error) {
	if v.CanAddr() {
		v = v.Addr() // a marshaler may have a pointer receiver
	}

	text, err := json.Marshal(v.Interface())
	if err != nil {
		return nil, err
	}
	n, err := parse(text)
	if err != nil {
		return nil, err
	}

	s.describe(n, v)
	return n, nil
}

// describe adds to the encoding of v what JSON does not show: omitted fields, and the identity of
// the values inside it.
func (s schema) describe(n *node, v reflect.Value) {
	v = indirect(v)
	if !v.IsValid() {
		return
	}

	n.goType = v.Type()
	n.marked = s.markField(v).IsValid()
	if isOpaque(v.Type()) {
		describeOpaque(n)
		return
	}
	if !n.isObject() && !n.isArray() {
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		s.describeStruct(n, v)
	case reflect.Map:
		n.goMap = v.UnsafePointer()
		members := n.byName()
		for key, value := range v.Seq2() {
			s.describeMember(members[keyName(key)], value)
		}
	case reflect.Slice, reflect.Array:
		for i, element := range n.children {
			element.pointer = s.identity(v.Index(i))
			s.describe(element, v.Index(i))
		}
	}
}

func describeOpaque(n *node) {
	n.opaque = true
	for _, child := range n.children {
		describeOpaque(child)
	}
}

// describeMember describes a field or map entry. A scalar has no members that could follow it.
func (s schema) describeMember(n *node, v reflect.Value) {
	if n.isObject() || n.isArray() {
		n.pointer = s.identity(v)
		s.describe(n, v)
	}
}

func (s schema) describeStruct(n *node, v reflect.Value) {
	members := n.byName()
	for _, f := range s.fields(v.Type()) {
		value, _ := v.FieldByIndexErr(f.index) // invalid behind a nil embedded pointer
		if member := members[f.name]; member != nil {
			s.describeMember(member, value)
			continue
		}

		// Unlike a nil pointer, a zero struct is not a request to remove the stored object.
		member := &node{}
		if value.Kind() == reflect.Struct && value.CanInterface() && !isOpaque(value.Type()) {
			if zero, err := s.encode(value); err == nil {
				member = zero
			}
		}

		member.name = f.name
		member.omitted = true
		member.pointer = s.identity(value)
		n.children = append(n.children, member)
	}
}

func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// identity returns the pointer in the value's Mark, or else the last pointer that leads from v to
// the value. It returns nil if there is none, or if other variables may share the address.
func (s schema) identity(v reflect.Value) any {
	if mark := s.markOf(indirect(v)); mark != nil {
		return mark
	}

	var pointer any
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
		if v.CanAddr() && v.CanInterface() && v.Type().Size() > 0 {
			pointer = v.Addr().Interface()
		}
	}
	return pointer
}

// keyName returns the member name that encoding/json gives a map's key.
func keyName(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	if marshaler, ok := reflect.TypeAssert[encoding.TextMarshaler](key); ok && !isNilPointer(key) {
		text, _ := marshaler.MarshalText() // the map has been encoded
		return string(text)
	}

	switch {
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10)
	}
	return ""
}

func isNilPointer(v reflect.Value) bool { return v.Kind() == reflect.Pointer && v.IsNil() }
