package storetest

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
)

// An object is a JSON object that keeps the order of its members and the text of their values.
type object []member

type member struct {
	name  string
	value json.RawMessage
}

// parseObject splits a valid JSON object. As in Cosmos DB, the last duplicate member wins.
func parseObject(text []byte) object {
	var o object
	positions := map[string]int{}

	d := json.NewDecoder(bytes.NewReader(text))
	for _, err := d.Token(); err == nil && d.More(); {
		var m member
		token, _ := d.Token() // after an error, Decode fails too
		m.name, _ = token.(string)
		err = d.Decode(&m.value)

		if i, repeated := positions[m.name]; repeated {
			o[i] = m
			continue
		}
		positions[m.name] = len(o)
		o = append(o, m)
	}

	return o
}

func (o object) index(name string) int {
	return slices.IndexFunc(o, func(m member) bool { return m.name == name })
}

// get returns a member's value, or nil.
func (o object) get(name string) json.RawMessage {
	if i := o.index(name); i >= 0 {
		return o[i].value
	}
	return nil
}

// with replaces a member's value in place, or appends the member. A nil value removes it.
func (o object) with(name string, value json.RawMessage) object {
	switch i := o.index(name); {
	case value == nil:
		return slices.DeleteFunc(o, func(m member) bool { return m.name == name })
	case i < 0:
		return append(o, member{name, value})
	default:
		o[i].value = value
		return o
	}
}

// encode returns the object as compact JSON.
func (o object) encode() []byte {
	text := jsontext.Value("{")
	for i, m := range o {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(append(append(text, jsonString(m.name)...), ':'), m.value...)
	}
	text = append(text, '}')

	_ = text.Compact() // each value is valid JSON
	return text
}

func jsonString(s string) json.RawMessage {
	text, _ := jsontext.AppendQuote(nil, s) // invalid UTF-8 is replaced
	return text
}
