package messagejson

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/body"
)

// decodeValue reads a value in its plain or its typed form.
func decodeValue(raw jsontext.Value) (any, error) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, err
	}
	return fromPlain(v)
}

func fromPlain(v any) (any, error) {
	switch v := v.(type) {
	case nil, bool, string:
		return v, nil
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n, nil
		}
		if !strings.ContainsAny(v.String(), ".eE") {
			return nil, fmt.Errorf(
				"%s is outside the integer range %d to %d: give it a type, such as {\"ulong\":1} or {\"double\":1}",
				truncate(v.String()), math.MinInt64, math.MaxInt64)
		}
		f, err := v.Float64()
		if err != nil {
			return nil, fmt.Errorf("%s is outside the range of a double", truncate(v.String()))
		}
		return f, nil
	case []any:
		return decodeList(v)
	case map[string]any:
		if len(v) == 1 {
			for name, inner := range v {
				return decodeTyped(name, inner)
			}
		}
	}

	return nil, fmt.Errorf("an object here is a typed value with one name, such as {\"int\":1}")
}

func decodeList(items []any) ([]any, error) {
	list := make([]any, len(items))
	for i, item := range items {
		v, err := fromPlain(item)
		if err != nil {
			return nil, err
		}
		list[i] = v
	}
	return list, nil
}

func decodeTyped(name string, v any) (any, error) {
	switch name {
	case "null":
		return nil, nil
	case "map":
		return decodeMap(v)
	case "list":
		if items, ok := v.([]any); ok {
			return decodeList(items)
		}
		return nil, errors.New("list: want an array")
	case "bool":
		if b, ok := v.(bool); ok {
			return b, nil
		}
		return nil, errors.New("bool: want true or false")
	}

	switch v := v.(type) {
	case string:
		return decodeScalar(name, v)
	case json.Number:
		return decodeScalar(name, v.String())
	}

	return nil, fmt.Errorf("%s: want a string or a number", name)
}

func decodeMap(v any) (any, error) {
	pairs, err := fromPlain(v)
	list, ok := pairs.([]any)
	m := make(map[any]any, len(list))
	for _, p := range list {
		pair, isPair := p.([]any)
		if ok = ok && isPair && len(pair) == 2; !ok {
			break
		}
		if pair[0] != nil && !reflect.TypeOf(pair[0]).Comparable() {
			return nil, errors.New("map: a list or a map cannot be a key")
		}
		m[pair[0]] = pair[1]
	}

	if err == nil && !ok {
		err = errors.New("map: want an array of [key, value] pairs")
	}

	return m, err
}

func decodeScalar(name, text string) (any, error) {
	switch name {
	case "string":
		return text, nil
	case "string_b64":
		b, err := decodeBase64(text)
		return string(b), err
	case "symbol":
		return amqp.Symbol(text), nil
	case "uuid":
		b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(b) != len(amqp.UUID{}) {
			return nil, fmt.Errorf("uuid: %q is not a UUID", truncate(text))
		}
		return amqp.UUID(b), nil
	case "timestamp":
		return decodeTime(text)
	case "binary_b64":
		return decodeBase64(text)
	case "binary_hex":
		b, err := hex.DecodeString(text)
		if err != nil {
			return nil, fmt.Errorf("%q is not hexadecimal, two digits for each byte", truncate(text))
		}
		return b, nil
	}

	return decodeNumber(name, text)
}

// decodeNumber parses a number of the named AMQP type.
func decodeNumber(name, text string) (any, error) {
	numbers := []any{
		int8(0),
		int16(0),
		int32(0),
		int64(0),
		uint8(0),
		uint16(0),
		uint32(0),
		uint64(0),
		float32(0),
		float64(0),
	}

	i := slices.IndexFunc(numbers, func(n any) bool { return body.TypeName(n) == name })
	if i < 0 {
		return nil, fmt.Errorf("%q is not a supported AMQP type", name)
	}

	v := reflect.New(reflect.TypeOf(numbers[i])).Elem()
	bits, want := v.Type().Bits(), "a number within its range"
	var err error
	switch {
	case v.CanInt():
		var n int64
		n, err = strconv.ParseInt(text, 10, bits)
		v.SetInt(n)
		want = fmt.Sprintf("an integer from %d to %d", int64(-1)<<(bits-1), int64(1)<<(bits-1)-1)
	case v.CanUint():
		var n uint64
		n, err = strconv.ParseUint(text, 10, bits)
		v.SetUint(n)
		want = fmt.Sprintf("an integer from 0 to %d", uint64(math.MaxUint64)>>(64-bits))
	default:
		var f float64
		f, err = strconv.ParseFloat(text, bits)
		v.SetFloat(f)
	}

	if err != nil {
		return nil, fmt.Errorf("%s: %q is not %s", name, truncate(text), want)
	}

	return v.Interface(), nil
}

// encodeValue returns a JSON-encodable value from which decodeValue restores v.
func encodeValue(v any) (any, error) {
	switch v := v.(type) {
	case nil, bool, int64:
		return v, nil
	case string:
		if !utf8.ValidString(v) {
			return typed("string_b64", []byte(v)), nil
		}
		return v, nil
	case int:
		return int64(v), nil
	case int8, int16, int32, uint8, uint16, uint32, uint64:
		return typed(body.TypeName(v), v), nil
	case float32, float64: // always typed, or an integral value would decode as a long
		text := fmt.Sprint(v)
		if f := reflect.ValueOf(v).Float(); math.IsNaN(f) || math.IsInf(f, 0) {
			return typed(body.TypeName(v), text), nil // not representable as a JSON number
		}
		return typed(body.TypeName(v), json.Number(text)), nil
	case amqp.Symbol:
		return typed("symbol", string(v)), nil
	case amqp.UUID:
		return typed("uuid", v.String()), nil
	case time.Time:
		return typed("timestamp", formatTime(v)), nil
	case []byte:
		return typed("binary_b64", v), nil
	}

	switch rv := reflect.ValueOf(v); rv.Kind() {
	case reflect.Slice:
		return encodeList(rv)
	case reflect.Map:
		return encodeMap(rv)
	}

	return nil, fmt.Errorf("a value of type %T has no JSON form", v)
}

func typed(name string, v any) any { return map[string]any{name: v} }

func encodeList(list reflect.Value) (any, error) {
	out := make([]any, list.Len())
	for i := range out {
		var err error
		if out[i], err = encodeValue(list.Index(i).Interface()); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// encodeMap sorts the pairs, so the output is deterministic.
func encodeMap(m reflect.Value) (any, error) {
	pairs := make([][2]any, 0, m.Len())
	for it := m.MapRange(); it.Next(); {
		k, err := encodeValue(it.Key().Interface())
		if err != nil {
			return nil, err
		}
		v, err := encodeValue(it.Value().Interface())
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, [2]any{k, v})
	}

	slices.SortFunc(pairs, func(a, b [2]any) int { return strings.Compare(fmt.Sprint(a[0]), fmt.Sprint(b[0])) })
	return typed("map", pairs), nil
}
