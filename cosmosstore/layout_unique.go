package cosmosstore

import (
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/storable"
)

// A uniqueKey lists the paths whose values together are unique within a logical partition.
type uniqueKey []string

func (k uniqueKey) String() string { return strings.Join(k, ", ") }

func (l layout) describeUniqueKeys() string {
	texts := make([]string, len(l.uniqueKeys))
	for i, key := range l.uniqueKeys {
		texts[i] = key.String()
	}

	return strings.Join(texts, "; ")
}

// placeholderPaths returns, for each unique key that needs one, the path at which the store's
// documents repeat their id. Cosmos DB treats a missing value as null, so without a placeholder a
// partition could hold only one of them. It also returns the keys that have no such path.
func (l layout) placeholderPaths() (paths [][]string, unfillable []uniqueKey) {
	for _, key := range l.uniqueKeys {
		if slices.Contains(key, "/"+storable.MemberID) {
			continue
		}

		i := slices.IndexFunc(key, l.fillable)
		if i < 0 {
			unfillable = append(unfillable, key)
			continue
		}

		names, _ := splitPath(key[i])
		paths = append(paths, names)
	}

	return paths, unfillable
}

// fillable reports whether the store may set a path to any value in its own documents.
func (l layout) fillable(path string) bool {
	names, err := splitPath(path)
	isKey := func(keyPath []string) bool { return slices.Equal(keyPath, names) }

	return err == nil && storable.TypeProblem(names[0]) == "" && !slices.Contains(names, "[]") &&
		!slices.ContainsFunc(l.paths, isKey)
}
