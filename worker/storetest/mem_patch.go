package storetest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/worker"
)

// patched returns a document with a patch applied. Members keep their order, and untouched numbers
// their exact text.
func patched(content []byte, operations []worker.PatchOperation) ([]byte, error) {
	var document json.RawMessage
	if err := json.Unmarshal(content, &document); err != nil { // Put accepts any content
		return nil, err
	}

	for _, o := range operations {
		value, err := json.Marshal(o.Value)
		if err != nil {
			return nil, err
		}

		path, err := jsondoc.SplitPatchPath(o.Path)
		if err == nil {
			document, err = patchAt(document, path, o.Kind, value)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.Path, err)
		}
	}

	return document, nil
}

var errNoMember = errors.New("no such member")

// patchAt returns old with the patch applied at path. A nil value is an absent one.
func patchAt(old []byte, path []string, kind worker.PatchKind, value []byte) ([]byte, error) {
	switch {
	case len(path) == 0:
		return patchValue(old, kind, value)
	case bytes.HasPrefix(old, []byte("{")):
		members := parseObject(old)
		next, err := patchAt(members.get(path[0]), path[1:], kind, value)
		return members.with(path[0], next).encode(), err
	case bytes.HasPrefix(old, []byte("[")):
		return patchArray(old, path, kind, value)
	}

	return nil, errNoMember
}

func patchArray(old []byte, path []string, kind worker.PatchKind, value json.RawMessage) ([]byte, error) {
	var elements []json.RawMessage
	if err := json.Unmarshal(old, &elements); err != nil {
		return nil, err
	}

	name, rest := path[0], path[1:]
	atEnd := name == "-" || name == strconv.Itoa(len(elements))

	switch i, ok := jsondoc.Index(name); {
	case atEnd && len(rest) == 0 && (kind == worker.PatchAdd || kind == worker.PatchSet):
		elements = append(elements, value)
	case !ok || i >= len(elements):
		return nil, errNoMember
	case len(rest) == 0 && kind == worker.PatchRemove:
		elements = slices.Delete(elements, i, i+1)
	case len(rest) == 0 && kind == worker.PatchAdd:
		elements = slices.Insert(elements, i, value)
	default:
		next, err := patchAt(elements[i], rest, kind, value)
		if err != nil {
			return nil, err
		}
		elements[i] = next
	}

	return json.Marshal(elements)
}

// patchValue returns the value that replaces old, or nil if it is removed.
func patchValue(old []byte, kind worker.PatchKind, value []byte) ([]byte, error) {
	switch {
	case old == nil && (kind == worker.PatchRemove || kind == worker.PatchReplace):
		return nil, errNoMember
	case kind == worker.PatchRemove:
		return nil, nil
	case old == nil || kind != worker.PatchIncrement:
		return value, nil
	}

	was, errWas := strconv.ParseFloat(string(old), 64) // Cosmos DB stores numbers as float64
	by, errBy := strconv.ParseFloat(string(value), 64)
	if errWas != nil || errBy != nil {
		return nil, errors.New("not a number")
	}

	return json.Marshal(was + by)
}
