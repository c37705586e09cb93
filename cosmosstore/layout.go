package cosmosstore

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// layout holds the container properties and options that determine the shape of stored documents.
type layout struct {
	// keyPath lists the partition key paths for error messages. paths holds the member names along
	// each of them.
	keyPath string
	paths   [][]string
	// defaultTTL is the container's default TTL in seconds, or nil if TTL is off.
	defaultTTL *int32
	// inboxRecords and inboxRecordTTL are copied from Options.
	inboxRecords   bool
	inboxRecordTTL time.Duration
	// typesKnown is true if the options name the types of all documents.
	typesKnown bool
	// indexesSteps is true if the container indexes [stepIndexPaths].
	indexesSteps bool
	uniqueKeys   []uniqueKey
	// placeholders caches the result of [layout.placeholderPaths].
	placeholders [][]string
}

// byID reports whether the container is partitioned on /id, so each partition holds one document.
func (l layout) byID() bool { return l.keyPathUnder(storable.MemberID) != nil }

// defaultLifetime returns the TTL of a document without a ttl member, or zero if it never expires.
func (l layout) defaultLifetime() time.Duration {
	if l.defaultTTL == nil {
		return 0
	}

	return max(0, time.Duration(*l.defaultTTL)*time.Second)
}

// withDefaultTTL gives a handler's documents the container's default explicitly. The inbox record
// then notes when they expire, so a later duplicate does not report them as missing.
func (l layout) withDefaultTTL(documents []worker.Document) []worker.Document {
	if l.defaultLifetime() == 0 {
		return documents
	}

	documents = slices.Clone(documents)
	for i, d := range documents {
		documents[i].TTL = cmp.Or(d.TTL, l.defaultLifetime())
	}

	return documents
}

// newLayout describes a container, whether or not the store can use it.
func newLayout(p azcosmos.ContainerProperties, o Options) layout {
	l := layout{
		keyPath:        strings.Join(p.PartitionKeyDefinition.Paths, ", "),
		defaultTTL:     p.DefaultTimeToLive,
		inboxRecords:   o.InboxRecords,
		inboxRecordTTL: o.InboxRecordTTL,
		typesKnown:     len(o.Types) > 0,
		indexesSteps:   indexesEach(p.IndexingPolicy, stepIndexPaths),
	}

	for _, path := range p.PartitionKeyDefinition.Paths {
		if names, err := splitPath(path); err == nil { // pathFindings reports an invalid path
			l.paths = append(l.paths, names)
		}
	}

	if p.UniqueKeyPolicy != nil {
		for _, k := range p.UniqueKeyPolicy.UniqueKeys {
			l.uniqueKeys = append(l.uniqueKeys, k.Paths)
		}
	}

	l.placeholders, _ = l.placeholderPaths()

	return l
}

// layoutOf returns a container's layout, or every reason why the store cannot use it.
func layoutOf(p azcosmos.ContainerProperties, o Options) (layout, error) {
	if o.ManifestOnly {
		return newLayout(p, o), nil
	}

	var errs []error
	for _, f := range containerFindings(p, o) {
		if f.Severity == Fault {
			errs = append(errs, incompatibility(f.Fix, "%s", f.Text))
		}
	}

	switch len(errs) {
	case 0:
		return newLayout(p, o), nil
	case 1:
		return layout{}, errs[0]
	}

	return layout{}, &worker.MisconfiguredError{Fix: "Fix each of these.", Cause: errors.Join(errs...)}
}

// levelPattern matches one segment of a partition key path. A name that contains a slash is in
// double or single quotes.
var levelPattern = regexp.MustCompile(`^/(?:"([^"]+)"|'([^']+)'|([^/"'][^/]*))`)

// splitPath splits a partition key path such as /pk, /tenant/id or /"odd name"/id into the names of
// its levels.
func splitPath(path string) ([]string, error) {
	var names []string
	for rest := path; rest != "" || names == nil; {
		level := levelPattern.FindStringSubmatch(rest)
		if level == nil {
			return nil, fmt.Errorf("invalid partition key path %q: want a path such as /pk or /tenant/id", path)
		}
		names = append(names, level[1]+level[2]+level[3])
		rest = rest[len(level[0]):]
	}

	return names, nil
}

// incompatibleError marks a MisconfiguredError that only a change of account, container or options
// can fix, whereas others, such as a missing permission, may end once a role assignment has
// propagated.
type incompatibleError struct{ text string }

func (e *incompatibleError) Error() string { return "cosmosstore: " + e.text }

// incompatibility returns the error for a container that cannot hold a document.
func incompatibility(fix, format string, args ...any) error {
	return &worker.MisconfiguredError{Fix: fix, Cause: &incompatibleError{fmt.Sprintf(format, args...)}}
}

// isPermanent reports whether an error lasts until the account, container or options change.
func isPermanent(err error) bool {
	if _, ok := errors.AsType[*incompatibleError](err); ok {
		return true
	}
	e, ok := errors.AsType[*resultError](err)
	return ok && e.response.failure == multiRegionWrites
}
