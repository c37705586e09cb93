// Package jsondoc represents JSON as Cosmos DB does: numbers are IEEE 754 doubles, members keep
// their order, and nesting depth is limited.
//
// A value is nil, a bool, a float64, a string, a []any of values, or an *[Object]. Shared values
// must not be modified; use [Clone] first.
package jsondoc

import (
	"maps"
	"slices"
)

// Object is a JSON object whose members keep the order in which they were added.
type Object struct {
	names     []string
	values    []any
	positions map[string]int // index of names; nil for small objects
}

// maxLinearSearch is the member count up to which a scan is faster than a map.
const maxLinearSearch = 16

// NewObject returns an empty object.
func NewObject() *Object { return &Object{} }

// position returns the index of a member, or -1.
func (o *Object) position(name string) int {
	if o.positions == nil {
		return slices.Index(o.names, name)
	}
	if i, ok := o.positions[name]; ok {
		return i
	}
	return -1
}

// Get returns a member's value, and whether it exists.
func (o *Object) Get(name string) (any, bool) {
	if i := o.position(name); i >= 0 {
		return o.values[i], true
	}
	return nil, false
}

// Text returns the value of a string member.
func (o *Object) Text(name string) (string, bool) {
	v, _ := o.Get(name)
	s, ok := v.(string)
	return s, ok
}

// Set replaces a member's value in place, or appends a new member.
func (o *Object) Set(name string, v any) {
	if i := o.position(name); i >= 0 {
		o.values[i] = v
		return
	}
	o.names = append(o.names, name)
	o.values = append(o.values, v)
	switch {
	case o.positions != nil:
		o.positions[name] = len(o.names) - 1
	case len(o.names) > maxLinearSearch:
		o.index()
	}
}

func (o *Object) index() {
	o.positions = make(map[string]int, len(o.names))
	for i, n := range o.names {
		o.positions[n] = i
	}
}

// Delete removes a member and reports whether it was there.
func (o *Object) Delete(name string) bool {
	i := o.position(name)
	if i < 0 {
		return false
	}
	o.names = slices.Delete(o.names, i, i+1)
	o.values = slices.Delete(o.values, i, i+1)
	if o.positions != nil {
		o.index()
	}
	return true
}

// Names returns the member names in order. The caller must not change the slice.
func (o *Object) Names() []string { return o.names }

// Len returns the number of members.
func (o *Object) Len() int { return len(o.names) }

// Clone returns a deep copy of a value.
func Clone(v any) any {
	switch v := v.(type) {
	case *Object:
		return v.Clone()
	case []any:
		c := make([]any, len(v))
		for i, e := range v {
			c[i] = Clone(e)
		}
		return c
	default:
		return v
	}
}

// Clone returns a deep copy of the object.
func (o *Object) Clone() *Object {
	c := &Object{names: slices.Clone(o.names), values: make([]any, len(o.values)), positions: maps.Clone(o.positions)}
	for i, v := range o.values {
		c.values[i] = Clone(v)
	}
	return c
}

// Equal reports whether two values are the same JSON value. The order of members does not matter.
func Equal(a, b any) bool {
	switch a := a.(type) {
	case *Object:
		b, ok := b.(*Object)
		return ok && equalObjects(a, b)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, Equal)
	default:
		switch b.(type) {
		case *Object, []any:
			return false
		}
		return a == b
	}
}

func equalObjects(a, b *Object) bool {
	if a.Len() != b.Len() {
		return false
	}
	for i, n := range a.names {
		if w, ok := b.Get(n); !ok || !Equal(a.values[i], w) {
			return false
		}
	}
	return true
}
