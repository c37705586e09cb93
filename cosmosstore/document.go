package cosmosstore

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// neverExpires is the TTL that overrides the container's default.
const neverExpires = -time.Second

// document holds a stored document's members. A struct would match names case-insensitively.
type document map[string]json.RawMessage

// document builds the stored form of a document. The content is copied byte for byte.
func (l layout) document(partition, id string, d worker.Document) document {
	members := document{}
	l.placePartition(members, partition)
	members[storable.MemberID] = encoded(id)
	members[storable.MemberType] = encoded(d.Type)
	for _, path := range l.placeholders {
		place(members, path, id)
	}

	if d.Content != nil {
		members[d.Type] = d.Content
	}
	if d.TTL == 0 && l.defaultLifetime() > 0 {
		d.TTL = neverExpires
	}
	if d.TTL != 0 {
		members[storable.MemberTTL] = encoded(int64(d.TTL / time.Second))
	}

	return members
}

// place writes a string or float64 at path. It returns false if a different value was there.
func place(members document, path []string, value any) bool {
	old, exists := members[path[0]]
	if len(path) == 1 {
		members[path[0]] = encoded(value)
		return !exists || valueOf[any](old) == value
	}

	inner := valueOf[document](old)
	if inner == nil {
		inner = document{}
	}

	fits := (!exists || old[0] == '{') && place(inner, path[1:], value)
	members[path[0]] = inner.encodeLike(old)
	return fits
}

// exactTexts maps JSON pointers to the original text of numbers.
func exactTexts(exact []fingerprint.Exact) map[string]string {
	texts := make(map[string]string, len(exact))
	for _, e := range exact {
		texts[e.Path] = e.Text
	}
	return texts
}

// encoded returns v as JSON. Callers pass only values that cannot fail to marshal.
func encoded(v any) []byte {
	if s, ok := v.(string); ok && !strings.ContainsFunc(s, mayBeEscaped) { // most ids and types
		return append(append(append(make([]byte, 0, len(s)+2), '"'), s...), '"')
	}

	text, _ := json.Marshal(v)
	return text
}

// mayBeEscaped reports whether encoding/json might write r as anything but itself.
func mayBeEscaped(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}

// timeText formats t as RFC 3339 in UTC. It returns "" if t is zero or out of range.
func timeText(t time.Time) string {
	text, err := t.UTC().MarshalText()
	if t.IsZero() || err != nil {
		return ""
	}
	return string(text)
}

// state returns the document as a handler reads it, with exact numbers and no system members.
// body is the text that d was decoded from.
func (d document) state(body []byte) []byte {
	own := d.own()
	if content := d.content(); content != nil {
		own[stringOf(d[storable.MemberType])] = content
	}
	return d.restored(own.encodeLike(body))
}

// ttl returns the document's own time to live: zero if it has none, negative if it never expires.
func (d document) ttl() time.Duration {
	return time.Duration(valueOf[float64](d[storable.MemberTTL])) * time.Second
}

// systemMembers are set by the service or the store on every write. Other names that begin with an
// underscore belong to the user.
var systemMembers = []string{"_rid", "_self", "_etag", "_attachments", "_ts", storable.MemberExact, memberReceipt}

// own returns the document without system members.
func (d document) own() document {
	own := document{}
	for name, value := range d {
		if !slices.Contains(systemMembers, name) {
			own[name] = value
		}
	}
	return own
}

// exactBase is present among the exact numbers if all pointers start at the document. It is not a
// valid pointer itself, so older releases skip it.
const exactBase = "base"

// exactTexts keys numbers by the pointers that [document.content] and [document.state] expect.
// Pointers into a created document's content are relative to that content, unless one could then
// refer to two values.
func (d document) exactTexts(exact []fingerprint.Exact) map[string]string {
	absolute := exactTexts(exact)
	if d.content() == nil {
		return absolute
	}

	prefix := string(jsontext.Pointer("").AppendToken(stringOf(d[storable.MemberType])))
	tree := valueOf[any](d.encode())
	relative := map[string]string{}
	for path, text := range absolute {
		if strings.HasPrefix(path, prefix+"/") {
			path = path[len(prefix):]
		}
		relative[path] = text

		if isNumberAt(tree, path) && isNumberAt(tree, prefix+path) {
			absolute[exactBase] = "document"
			return absolute
		}
	}

	return relative
}

// isNumberAt reports whether a JSON pointer refers to a number in a decoded value.
func isNumberAt(value any, pointer string) bool {
	for token := range jsontext.Pointer(pointer).Tokens() {
		switch parent := value.(type) {
		case map[string]any:
			value = parent[token]
		case []any:
			i, err := strconv.Atoi(token)
			if err != nil || i < 0 || i >= len(parent) {
				return false
			}
			value = parent[i]
		default:
			return false
		}
	}

	_, ok := value.(float64)
	return ok
}
