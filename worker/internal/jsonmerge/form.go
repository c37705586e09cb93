package jsonmerge

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// mustBe returns the rule that a value of type t has broken.
func mustBe(t reflect.Type, form string) string {
	if t.Kind() == reflect.Struct && t.Name() == "" { // its name would list every field
		return "must be " + form
	}
	return fmt.Sprintf("must be %v (%s)", t, form)
}

// formOf describes the JSON that t accepts. err is why a value did not decode, or nil.
func formOf(t reflect.Type, err error) string {
	badTime, isTime := errors.AsType[*time.ParseError](err)

	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return "an RFC 3339 string that ends in Z or an offset"
	case t == reflect.TypeFor[json.Number]():
		return "a number"
	case isTime && badTime.Layout != "" && kind != reflect.Map && kind != reflect.Slice:
		return fmt.Sprintf("its times have the layout %q", badTime.Layout)
	case has[json.Unmarshaler](t):
		return "a value that its UnmarshalJSON method accepts"
	case has[encoding.TextUnmarshaler](t):
		return "a string that its UnmarshalText method accepts"
	case scalarForm(t) != "":
		return scalarForm(t)
	case kind == reflect.Struct, kind == reflect.Map:
		return "an object"
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "a base64 string"
	case kind == reflect.Slice, kind == reflect.Array:
		return "an array"
	case kind == reflect.Interface && t.NumMethod() == 0:
		return "a value whose numbers fit a float64"
	}

	return "null, because encoding/json cannot decode this type"
}

// scalarForm describes the JSON of a boolean, number or string type. It returns "" for others.
func scalarForm(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.String:
		return "a string"
	case zero.CanInt(), zero.CanUint():
		return "a number in its range, without quotes, fraction or exponent"
	case zero.CanFloat():
		return "a number in its range, without quotes"
	}

	return ""
}
