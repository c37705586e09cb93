package cosmosstore

import (
	"encoding/json"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/partitionkey"
)

// partitionValues returns one value for each level of the partition key. The store's own
// partitions, such as the journal's, have a single name, which is repeated at every level.
func (l layout) partitionValues(partition string) []any {
	values := partitionkey.Decode(partition)
	for len(values) < len(l.paths) {
		values = append(values, values[0])
	}

	return values
}

// levelError reports a message whose partition has the wrong number of values.
func (l layout) levelError(given int) error {
	f := levelMismatch(l.keyPath, len(l.paths), given)

	return incompatibility(f.Fix, "%s", f.Text)
}

// partitionKey returns the key that addresses a partition in a request.
func (l layout) partitionKey(partition string) azcosmos.PartitionKey {
	key := azcosmos.NewPartitionKey()
	for _, value := range l.partitionValues(partition) {
		switch value := value.(type) {
		case string:
			key = key.AppendString(value)
		case float64:
			key = key.AppendNumber(value)
		}
	}

	return key
}

// placePartition writes the partition key into d. It returns false if d named another partition.
func (l layout) placePartition(d document, partition string) bool {
	values := l.partitionValues(partition)

	fits := true
	for i, path := range l.paths {
		fits = place(d, path, values[i]) && fits
	}

	return fits
}

// partitionOf returns a stored document's partition.
func (l layout) partitionOf(d document) string {
	values := make([]any, len(l.paths))
	for i, path := range l.paths {
		values[i] = valueOf[any](d.at(path))
	}

	return partitionkey.Encode(values)
}

// keyPathUnder returns the partition key path that begins with a top-level member, or nil.
func (l layout) keyPathUnder(member string) []string {
	i := slices.IndexFunc(l.paths, func(path []string) bool { return path[0] == member })
	if i < 0 {
		return nil
	}

	return l.paths[i]
}

// at returns the value at path, or nil.
func (d document) at(path []string) json.RawMessage {
	value := d[path[0]]
	for _, name := range path[1:] {
		value = valueOf[document](value)[name]
	}

	return value
}
