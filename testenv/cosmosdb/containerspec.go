package cosmosdb

import (
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// ContainerSpec describes a container for [Account.CreateContainer].
type ContainerSpec struct {
	// ID names the container.
	ID string
	// PartitionKey lists the partition key paths. Defaults to /id.
	PartitionKey []string
	// KeyVersion is the partition key hash version. Defaults to 2. Version 1 hashes only the first
	// 101 bytes.
	KeyVersion int
	// DefaultTTL is the defaultTtl in seconds. Zero disables expiry; -1 expires only documents that
	// have a ttl property.
	DefaultTTL int
	// UniqueKeys are lists of paths whose values together are unique in a logical partition.
	UniqueKeys [][]string
	// IndexNothing excludes all properties from indexing, which makes writes cheaper.
	IndexNothing bool
	// Members holds additional container properties as JSON, by name. They override the other
	// fields.
	Members map[string]string
}

func (s ContainerSpec) properties() (*jsondoc.Object, error) {
	key, version := s.PartitionKey, s.KeyVersion
	if len(key) == 0 {
		key = []string{"/id"}
	}
	if version == 0 {
		version = 2
	}

	kind := "Hash"
	if len(key) > 1 {
		kind = "MultiHash"
	}

	text := fmt.Sprintf(`{"id":%q,"partitionKey":{"paths":%s,"kind":%q,"version":%d},`+
		`"indexingPolicy":{"indexingMode":"consistent","automatic":true,"includedPaths":[%s],"excludedPaths":[%s]}}`,
		s.ID, stringList(key), kind, version, s.included(), s.excluded())
	props, err := jsondoc.ParseObject([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("cosmosdb: invalid container %q: %w", s.ID, err)
	}
	if s.DefaultTTL != 0 {
		props.Set("defaultTtl", float64(s.DefaultTTL))
	}

	if len(s.UniqueKeys) > 0 {
		var keys []string
		for _, paths := range s.UniqueKeys {
			keys = append(keys, `{"paths":`+stringList(paths)+`}`)
		}
		unique, err := jsondoc.Parse([]byte(`{"uniqueKeys":[` + strings.Join(keys, ",") + `]}`))
		if err != nil {
			return nil, fmt.Errorf("cosmosdb: invalid unique keys in %q: %w", s.ID, err)
		}
		props.Set("uniqueKeyPolicy", unique)
	}

	for name, text := range s.Members {
		v, err := jsondoc.Parse([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("cosmosdb: invalid member %s in %q: %w", name, s.ID, err)
		}
		props.Set(name, v)
	}

	return props, nil
}

func (s ContainerSpec) included() string {
	if s.IndexNothing {
		return ""
	}
	return `{"path":"/*"}`
}

func (s ContainerSpec) excluded() string {
	if s.IndexNothing {
		return `{"path":"/*"}`
	}
	return `{"path":"/\"_etag\"/?"}`
}

func stringList(list []string) string {
	values := make([]any, len(list))
	for i, s := range list {
		values[i] = s
	}
	return jsondoc.String(values)
}
