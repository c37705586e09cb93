package cosmosstore

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

// encode returns the document as compact JSON with sorted members and no HTML escaping. It runs for
// every write, so it avoids reflection and the slow compaction of encoding/json.
func (d document) encode() []byte {
	size := len("{}")
	for name, value := range d {
		size += len(name) + len(value) + len(`"":,`)
	}

	text := append(make(jsontext.Value, 0, size), '{')
	for i, name := range slices.Sorted(maps.Keys(d)) {
		if i > 0 {
			text = append(text, ',')
		}
		text, _ = jsontext.AppendQuote(text, name) // invalid UTF-8 is replaced
		text = append(text, ':')

		if d[name] == nil {
			text = append(text, "null"...)
		}
		text = append(text, d[name]...)
	}
	text = append(text, '}')

	_ = text.Compact() // each member is valid JSON
	return text
}

// valueOf decodes raw. It returns the zero value if raw is absent or has another type.
func valueOf[T any](raw json.RawMessage) (zero T) {
	if len(raw) == 0 {
		return zero
	}

	// jsonv1 has the semantics of encoding/json and a faster parser.
	var v T
	if jsonv1.Unmarshal(raw, &v) != nil {
		return zero
	}
	return v
}

func stringOf(raw json.RawMessage) string { return valueOf[string](raw) }
