package workerhttp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"
)

const jsonSpace = " \t\r\n"

var byteOrderMark = []byte("\uFEFF")

// A wildcard is a named segment of a route's pattern, with its value in one request.
type wildcard struct{ name, value string }

type wildcards []wildcard

func wildcardsOf(r *http.Request) wildcards {
	var all wildcards
	for segment := range strings.SplitSeq(r.Pattern, "/") {
		if name, ok := strings.CutPrefix(segment, "{"); ok && name != "$}" {
			name = strings.TrimRight(name, ".}")
			all = append(all, wildcard{name, r.PathValue(name)})
		}
	}
	return all
}

// bind adds the wildcards to a body that is empty or a JSON object. It returns any other body
// unchanged, and false if that leaves wildcards out.
func (all wildcards) bind(body []byte) (bound []byte, ok bool, err error) {
	object := bytes.Trim(bytes.TrimPrefix(body, byteOrderMark), jsonSpace)
	if len(object) == 0 {
		object = []byte("{}")
		body = object
	}
	if len(all) == 0 {
		return body, true, nil
	}

	var members map[string]json.RawMessage
	if !looksLikeObject(object) || json.Unmarshal(object, &members) != nil {
		return body, false, nil //nolint:nilerr // admission describes a malformed body, or accepts it as bytes
	}

	// They go last, because some readers need a type discriminator to stay first.
	bound = slices.Clone(object[:len(object)-1])
	for _, w := range all {
		if err := w.check(members); err != nil {
			return nil, false, err
		}
		if _, present := members[w.name]; present {
			continue
		}

		if len(members) > 0 {
			bound = append(bound, ',')
		}
		members[w.name], _ = json.Marshal(w.value) // a string always encodes
		bound = fmt.Appendf(bound, `"%s":%s`, w.name, members[w.name])
	}

	return append(bound, '}'), true, nil
}

// check returns an error if a handler could see another value than the path's. encoding/json
// matches names regardless of case.
func (w wildcard) check(members map[string]json.RawMessage) error {
	if !utf8.ValidString(w.value) {
		return newProblem(http.StatusBadRequest, "InvalidPath", fmt.Sprintf("The path's %s is not UTF-8.", w.name))
	}

	for name, raw := range members {
		var value string
		if strings.EqualFold(name, w.name) && (json.Unmarshal(raw, &value) != nil || value != w.value) {
			return newProblem(http.StatusBadRequest, "InvalidBody",
				fmt.Sprintf("The body's %s differs from the path's. Leave it out, or send the same string.", w.name))
		}
	}

	return nil
}

func looksLikeObject(body []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(body, jsonSpace), []byte("{"))
}
