package jsonmerge

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/textfmt"
)

const (
	// maxPath limits a reported path, in bytes. That of a recursive type is as deep as the text.
	maxPath = 200
	// maxUnmarshalers limits the nested unmarshalers that are searched, since each one decodes its
	// whole value again.
	maxUnmarshalers = 8
)

// Unmarshal is like [json.Unmarshal], but the error names the field and its expected form, and
// quotes no data. Its text continues a sentence: "does not decode into ...".
func Unmarshal[T any](text []byte, v *T) error {
	if err := json.Unmarshal(text, v); err != nil {
		return explain(text, reflect.TypeFor[T](), err)
	}
	return nil
}

// A decodeError hides the text of its cause, which can quote the data.
type decodeError struct {
	text  string
	cause error
}

func (e *decodeError) Error() string { return e.text }
func (e *decodeError) Unwrap() error { return e.cause }

// explain describes why text did not decode into t. It has to search for the field, because
// encoding/json reports no indexes, and no field at all if an unmarshaler fails.
func explain(text []byte, t reflect.Type, cause error) error {
	problem := fmt.Sprintf("does not decode into %v", t)

	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return &decodeError{fmt.Sprintf("%s: it is not valid JSON at byte %d", problem, syntax.Offset), cause}
	}

	root, err := parse(text)
	if err != nil {
		return &decodeError{problem, cause}
	}
	if found := (search{types: schema{}}).value(root, t); found != nil {
		problem += ": " + found.String()
	}

	return &decodeError{problem, cause}
}

// A mismatch is a JSON value that does not decode into its Go type.
type mismatch struct {
	steps []string // the path, innermost first
	rule  string
	err   error
}

// under adds the step that leads to the path. It returns nil for nil.
func (m *mismatch) under(step string) *mismatch {
	if m != nil {
		m.steps = append(m.steps, step)
	}
	return m
}

func (m *mismatch) String() string {
	if len(m.steps) == 0 {
		return "it " + m.rule
	}

	var path strings.Builder
	for _, step := range slices.Backward(m.steps) {
		path.WriteString(step)
	}

	return fmt.Sprintf("field %q %s", textfmt.Clip(strings.TrimPrefix(path.String(), "."), maxPath), m.rule)
}

// A search finds the first mismatch by decoding the innermost values one at a time.
type search struct {
	types        schema
	unmarshalers int // the number that enclose the current value
}

func (s search) value(n *node, t reflect.Type) *mismatch {
	target := pointee(t)
	own := decodesItself(target)
	if !own && hasShape(n, target) {
		return s.children(n, target)
	}

	err := json.Unmarshal(n.text, reflect.New(t).Interface())
	if err == nil {
		return nil
	}
	if own {
		if found := s.insideUnmarshaler(n, target, err); found != nil {
			return found
		}
	}

	return &mismatch{rule: mustBe(target, formOf(target, err)), err: err}
}

// children searches an object or array that has the shape of t.
func (s search) children(n *node, t reflect.Type) *mismatch {
	for i, child := range n.children {
		var found *mismatch
		switch kind := t.Kind(); {
		case kind == reflect.Struct:
			found = s.member(child, t)
		case kind == reflect.Map:
			found = s.entry(child, t)
		case kind == reflect.Slice || i < t.Len():
			found = s.value(child, t.Elem()).under("[" + strconv.Itoa(i) + "]")
		}

		if found != nil {
			return found
		}
	}

	return nil
}

// member searches the member of a struct. The path has the type's spelling, not the sender's.
func (s search) member(n *node, t reflect.Type) *mismatch {
	fields := s.types.fields(t)
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == n.name })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.name, n.name) })
	}
	if i < 0 {
		return nil
	}

	step := "." + fields[i].name
	switch f := t.FieldByIndex(fields[i].index); {
	case behindUnexportedPointer(t, fields[i].index):
		found := &mismatch{rule: "is in an embedded pointer to an unexported struct, which encoding/json cannot set"}
		return found.under(step)
	case isQuoted(f):
		return quotedMismatch(n, f.Type).under(step)
	default:
		return s.value(n, f.Type).under(step)
	}
}

// entry searches the entry of a map. Its key is data, so the path has * instead.
func (s search) entry(n *node, t reflect.Type) *mismatch {
	keys := reflect.New(reflect.MapOf(t.Key(), reflect.TypeFor[any]()))
	if err := json.Unmarshal(encodeObject([][]byte{encodeMember(n.name, []byte("0"))}), keys.Interface()); err != nil {
		return &mismatch{rule: fmt.Sprintf("must have keys that decode into %v", t.Key()), err: err}
	}

	return s.value(n, t.Elem()).under(".*")
}

// insideUnmarshaler returns the mismatch that made an UnmarshalJSON method fail, or nil. Most such
// methods decode their own fields, but a field is only reported if it gives the same error.
func (s search) insideUnmarshaler(n *node, t reflect.Type, cause error) *mismatch {
	if found := s.guess(n, t); found != nil && sameFailure(cause, found.err) {
		return found
	}

	wrongType, ok := errors.AsType[*json.UnmarshalTypeError](cause)
	if !ok || wrongType.Field == "" || wrongType.Type == nil {
		return nil
	}

	found := &mismatch{rule: mustBe(wrongType.Type, formOf(wrongType.Type, nil)), err: cause}
	return found.under("." + wrongType.Field)
}

// guess searches a value as if t had no UnmarshalJSON method.
func (s search) guess(n *node, t reflect.Type) *mismatch {
	s.unmarshalers++
	if s.unmarshalers > maxUnmarshalers || !hasShape(n, t) {
		return nil
	}

	// The method may prepare its fields, whose own methods then need not work on a zero value.
	defer func() { _ = recover() }()
	return s.children(n, t)
}

// sameFailure reports whether outer is inner, perhaps with more context.
func sameFailure(outer, inner error) bool {
	a, okA := errors.AsType[*json.UnmarshalTypeError](outer)
	b, okB := errors.AsType[*json.UnmarshalTypeError](inner)
	if okA && okB {
		return a.Type == b.Type && a.Value == b.Value
	}

	return inner != nil && strings.Contains(outer.Error(), inner.Error())
}

// quotedMismatch checks the value of a field with the option "string".
func quotedMismatch(n *node, t reflect.Type) *mismatch {
	holder := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "V", Type: t, Tag: `json:",string"`}}))
	err := json.Unmarshal(encodeObject([][]byte{encodeMember("V", n.text)}), holder.Interface())
	if err == nil {
		return nil
	}

	return &mismatch{rule: mustBe(pointee(t), "inside a string, because of its ,string tag"), err: err}
}

// isQuoted reports whether encoding/json applies the option "string" to f.
func isQuoted(f reflect.StructField) bool {
	t := f.Type
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}

	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	return slices.Contains(strings.Split(options, ","), "string") && scalarForm(t) != ""
}

func behindUnexportedPointer(t reflect.Type, index []int) bool {
	for i := range index {
		if f := t.FieldByIndex(index[:i+1]); !f.IsExported() && f.Type.Kind() == reflect.Pointer {
			return true
		}
	}
	return false
}

// hasShape reports whether the members or elements of n are decoded into those of t.
func hasShape(n *node, t reflect.Type) bool {
	kind := t.Kind()
	return n.isObject() && (kind == reflect.Struct || kind == reflect.Map) ||
		n.isArray() && (kind == reflect.Slice || kind == reflect.Array)
}

func decodesItself(t reflect.Type) bool {
	return has[json.Unmarshaler](t) || has[encoding.TextUnmarshaler](t)
}

// has reports whether an addressable t implements I.
func has[I any](t reflect.Type) bool { return reflect.PointerTo(t).Implements(reflect.TypeFor[I]()) }

func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
