package cosmosdb

import (
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// partitionKey is the value that names a logical partition, one component for each path. A
// component is nil, a bool, a float64, a string, or undefined.
type partitionKey []any

// undefined is the key component of a document with no value at the partition key path.
type undefined struct{}

// maxKey is the maximum size of a partition key value in bytes.
const maxKey = 2048

// hashedBytes is the number of string bytes that hash version 1 uses. Longer values are accepted,
// as the upstream tests expect. Values with the same prefix share a logical partition, and
// therefore its unique key constraints.
const hashedBytes = 101

// parsePartitionKey parses the x-ms-documentdb-partitionkey header. ok is false if it is absent.
// The SDK escapes control characters and characters above U+FFFF as invalid JSON, which is rejected
// as in Azure.
func parsePartitionKey(header string) (key partitionKey, ok bool, err error) {
	if header == "" {
		return nil, false, nil
	}

	v, err := jsondoc.Parse([]byte(header))
	if err != nil {
		return nil, false, errors.New("the partition key header is not a JSON array")
	}

	list, isList := v.([]any)
	if !isList || len(list) == 0 {
		return nil, false, errors.New("the partition key header is not a non-empty JSON array")
	}

	for _, c := range list {
		switch c := c.(type) {
		case *jsondoc.Object:
			if c.Len() > 0 {
				return nil, false, errors.New("a partition key component is an object")
			}
			key = append(key, undefined{})
		case []any:
			return nil, false, errors.New("a partition key component is an array")
		default:
			key = append(key, c)
		}
	}

	return key, true, nil
}

// keyOf returns a document's partition key. Objects and arrays count as undefined.
func (d definition) keyOf(doc *jsondoc.Object) partitionKey {
	key := make(partitionKey, len(d.keyPaths))
	for i, path := range d.keyPaths {
		v, ok := jsondoc.At(doc, path)
		switch v.(type) {
		case *jsondoc.Object, []any:
			ok = false
		}
		key[i] = v
		if !ok {
			key[i] = undefined{}
		}
	}

	return key
}

// checkSize returns an error if the key exceeds maxKey.
func (k partitionKey) checkSize() error {
	n := 0
	for _, c := range k {
		if s, ok := c.(string); ok {
			n += len(s)
		}
	}
	if n > maxKey {
		return fmt.Errorf("the partition key has %d bytes, at most %d are allowed", n, maxKey)
	}
	return nil
}

// logicalPartition returns the part of k that the container's hash version uses.
func (d definition) logicalPartition(k partitionKey) string {
	if d.keyVersion != 1 {
		return k.String()
	}
	seen := make(partitionKey, len(k))
	for i, c := range k {
		if s, ok := c.(string); ok {
			c = s[:min(len(s), hashedBytes)]
		}
		seen[i] = c
	}
	return seen.String()
}

// String returns the key in canonical form, a JSON array in which {} stands for undefined. It
// identifies the partition.
func (k partitionKey) String() string { return jsondoc.String(k.value()) }

func (k partitionKey) value() any {
	list := make([]any, len(k))
	for i, c := range k {
		list[i] = c
		if c == (undefined{}) {
			list[i] = jsondoc.NewObject()
		}
	}
	return list
}

// display returns the key as JSON for the history, without the array if it has one component.
func (k partitionKey) display() string {
	if len(k) == 1 {
		return jsondoc.String(k.value().([]any)[0])
	}
	return k.String()
}

// hasPrefix reports whether the first components of k are those of prefix.
func (k partitionKey) hasPrefix(prefix partitionKey) bool {
	if len(prefix) > len(k) {
		return false
	}
	for i, c := range prefix {
		if k[i] != c {
			return false
		}
	}
	return true
}
