package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// MaxDepth is the Cosmos DB nesting limit. The document itself is level one.
const MaxDepth = 128

// ErrTooDeep is returned for JSON nested more than [MaxDepth] levels.
var ErrTooDeep = errors.New("jsondoc: nested more than 128 levels")

// Parse parses one JSON value. As in Cosmos DB, the last duplicate member wins. Numbers are rounded
// to a double, and rejected if out of range.
func Parse(text []byte) (any, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("jsondoc: invalid UTF-8")
	}

	// An escaped lone surrogate becomes U+FFFD.
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	v, err := parseValue(d, 0)
	if err != nil {
		return nil, err
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, errors.New("jsondoc: unexpected data after the value")
	}

	return v, nil
}

// ParseObject parses a single JSON object.
func ParseObject(text []byte) (*Object, error) {
	v, err := Parse(text)
	if err != nil {
		return nil, err
	}
	o, ok := v.(*Object)
	if !ok {
		return nil, errors.New("jsondoc: the value is not an object")
	}
	return o, nil
}

func parseValue(d *jsontext.Decoder, depth int) (any, error) {
	t, err := d.ReadToken()
	if err != nil {
		return nil, fmt.Errorf("jsondoc: %w", err)
	}

	switch t.Kind() {
	case jsontext.KindBeginObject:
		return parseMembers(d, depth+1)
	case jsontext.KindBeginArray:
		return parseElements(d, depth+1)
	case jsontext.KindString:
		return t.String(), nil
	case jsontext.KindNumber:
		return parseNumber(t.String())
	case jsontext.KindNull:
		return nil, nil
	default:
		return t.Bool(), nil
	}
}

func parseNumber(text string) (any, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, fmt.Errorf("jsondoc: the number %s is outside the range of a double", text)
	}
	return f, nil
}

func parseMembers(d *jsontext.Decoder, depth int) (any, error) {
	if depth > MaxDepth {
		return nil, ErrTooDeep
	}

	o := NewObject()
	for d.PeekKind() != jsontext.KindEndObject {
		name, err := d.ReadToken()
		if err != nil {
			return nil, fmt.Errorf("jsondoc: %w", err)
		}
		key := name.String() // the next read invalidates the token
		v, err := parseValue(d, depth)
		if err != nil {
			return nil, err
		}
		o.Set(key, v)
	}

	_, err := d.ReadToken()
	return o, err
}

func parseElements(d *jsontext.Decoder, depth int) (any, error) {
	if depth > MaxDepth {
		return nil, ErrTooDeep
	}

	list := []any{}
	for d.PeekKind() != jsontext.KindEndArray {
		v, err := parseValue(d, depth)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}

	_, err := d.ReadToken()
	return list, err
}
