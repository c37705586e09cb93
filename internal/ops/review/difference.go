package review

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// Paths is a list of JSON pointers.
type Paths []string

// String joins the paths with commas. It quotes those that could be taken for others, so that
// different lists never look alike.
func (p Paths) String() string {
	texts := slices.Clone(p)
	for i, path := range p {
		if strings.ContainsAny(path, `, "\`) || textfmt.Visible(escapeConfusable(path, false)) != path {
			texts[i] = strconv.QuoteToASCII(path)
		}
	}
	return strings.Join(texts, ", ")
}

// ParsePaths reverses [Paths.String]. The spaces after the commas are optional.
func ParsePaths(text string) (Paths, error) {
	var paths Paths
	for rest, more := text, true; more; {
		rest = strings.TrimSpace(rest)
		quoted, _ := strconv.QuotedPrefix(rest) // empty for a plain path

		var path string
		path, rest, more = strings.Cut(rest[len(quoted):], ",")
		path = quoted + strings.TrimSpace(path)
		if unquoted, err := strconv.Unquote(path); err == nil {
			path = unquoted
		}

		if !strings.HasPrefix(path, "/") {
			return nil, fmt.Errorf("%q is not a path such as /sentAt; list --group difference shows them", path)
		}
		paths = append(paths, path)
	}

	return paths, nil
}

// A Difference says how a conflict differs from the message that first used its key. It is zero for
// any other verdict.
type Difference struct {
	// Paths is set only if the two messages differ there and nowhere else.
	Paths Paths
	// group names the conflicts that have no Paths for the same reason.
	group string
}

// The groups of conflicts without paths. The parentheses tell them from paths.
const (
	differenceUnknown     = "(unknown: the first body is not available)"
	differenceCutShort    = "(cut short: too many paths, or too long a path)"
	differenceWhole       = "(the whole body)"
	differenceOutsideBody = "(the type or partition)"
	differenceUnapplied   = "(the first message is not applied)"
	noDifference          = "(not a conflict)"
)

// String returns the name of the conflict's group.
func (d Difference) String() string { return d.group + d.Paths.String() }

// onlyAt reports whether the messages are known to differ at no other paths than the given ones.
func (d Difference) onlyAt(paths Paths) bool {
	elsewhere := func(path string) bool { return !slices.Contains(paths, path) }
	return len(d.Paths) > 0 && !slices.ContainsFunc(d.Paths, elsewhere)
}

// maxListedPaths is the length at which [worker.Result.Differences] stops.
const maxListedPaths = 20

// differenceOf returns the difference of a conflict. The pipeline lists paths only if the stored
// hash proves that it has compared the first body itself, and not a handler's document.
func differenceOf(v variant, stored worker.Record, r worker.Result) Difference {
	var paths Paths
	for _, d := range r.Differences {
		paths = append(paths, d.Path)
	}
	truncated := func(path string) bool { return len(path) >= fingerprint.MaxPath }

	switch {
	case v == otherClaimed, v == otherAbandoned: // the dead letter may be the only copy
		return Difference{group: differenceUnapplied}
	case v == sameBody, otherTypeOrPartition(stored, r.Commit):
		return Difference{group: differenceOutsideBody}
	case len(paths) == 0:
		return Difference{group: differenceUnknown}
	case len(paths) >= maxListedPaths, slices.ContainsFunc(paths, truncated):
		return Difference{group: differenceCutShort}
	case slices.Contains(paths, ""):
		return Difference{group: differenceWhole}
	}

	return Difference{Paths: paths}
}

// otherTypeOrPartition reports whether a message would be a conflict even with the first one's body.
func otherTypeOrPartition(stored worker.Record, c worker.Commit) bool {
	for source, name := range c.Route {
		if first, ok := stored.Route[source]; ok && first != name {
			return true
		}
	}
	return stored.Partition != "" && stored.Partition != c.PartitionKey()
}
