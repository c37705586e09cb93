package cosmosstore

import (
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// indexFindings advises on the indexing policy. A container with verbatim partition values is
// shared with services that query it, so its index is not wasted.
func indexFindings(p azcosmos.ContainerProperties, o Options) []Finding {
	switch policy := p.IndexingPolicy; {
	case policy == nil:
	case o.Outbox && !indexesOutbox(*policy):
		return []Finding{warning("Include the path "+outboxIndexPath+" in a consistent indexing policy.",
			"the container does not index unsent outboxes, so every sweep of the relay reads every document")}
	case strings.EqualFold(string(policy.IndexingMode), string(azcosmos.IndexingModeNone)):
		return []Finding{warning("Use a consistent indexing policy that excludes the path /*.",
			"indexing is off, but reading the dead-letter journal needs the index on _ts")}
	case o.KeepBodies && indexes(*policy, bodyIndexPath):
		return []Finding{warning("Exclude the path "+bodyIndexPath+", or /*, in the indexing policy.",
			"the container indexes kept bodies, which costs request units and storage and serves no query")}
	case indexesAll(*policy) && !o.Partition.Verbatim():
		return []Finding{warning(
			"Unless you query the documents, exclude the path /* and include only "+outboxIndexPath+
				" for the relay, and /type/? and the partition key for the journal.",
			"the container indexes every property, which makes each create cost about 0.2 request units more per "+
				"value")}
	}

	return nil
}

// outboxIndexPath is the index that [outboxQuery] needs.
const outboxIndexPath = "/outbox/unsent/?"

// bodyIndexPath is where [Options.KeepBodies] puts a body.
const bodyIndexPath = "/request/" + memberBody + "/?"

func indexesOutbox(ip azcosmos.IndexingPolicy) bool { return indexes(ip, outboxIndexPath) }

// indexes applies the Cosmos DB rule that the most specific matching path wins. The path has two
// levels.
func indexes(ip azcosmos.IndexingPolicy, path string) bool {
	if strings.EqualFold(string(ip.IndexingMode), string(azcosmos.IndexingModeNone)) {
		return false
	}

	unquote := strings.NewReplacer(`"`, "", "'", "")
	indexed := map[string]bool{}
	for _, p := range ip.IncludedPaths {
		indexed[unquote.Replace(p.Path)] = true
	}

	for _, p := range ip.ExcludedPaths {
		indexed[unquote.Replace(p.Path)] = false
	}

	levels := strings.Split(path, "/")
	for _, path := range []string{path, strings.TrimSuffix(path, "?") + "*", "/" + levels[1] + "/*", "/*"} {
		if included, found := indexed[path]; found {
			return included
		}
	}

	return true
}

func indexesAll(ip azcosmos.IndexingPolicy) bool {
	excluded := slices.ContainsFunc(ip.ExcludedPaths, func(e azcosmos.ExcludedPath) bool { return e.Path == "/*" })
	return !excluded &&
		slices.ContainsFunc(ip.IncludedPaths, func(i azcosmos.IncludedPath) bool { return i.Path == "/*" })
}
