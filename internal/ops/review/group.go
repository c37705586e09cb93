package review

import (
	"cmp"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// A Grouping is an attribute by which dead letters are counted.
type Grouping string

// The groupings.
const (
	ByVerdict Grouping = "verdict"
	ByReason  Grouping = "reason"
	ByAge     Grouping = "age"
	// ByDifference counts conflicts by their [Difference].
	ByDifference Grouping = "difference"
	// ByKind is ByVerdict for programs, which know kinds and not states.
	ByKind Grouping = "kind"
)

// A Group counts the dead letters that share an attribute.
type Group struct {
	Name   string    `json:"name"`
	Count  int       `json:"count"`
	Oldest time.Time `json:"oldest,omitzero"`
	// First is the lowest sequence number.
	First int64 `json:"firstSequence"`
}

// A Digest holds the attributes of an [Item] without its bodies.
type Digest struct {
	Sequence   int64
	EnqueuedAt time.Time
	Kind       Kind
	State      State
	Reason     string
	MessageID  string
	DocumentID string
	Partition  string
	Session    string
	// PartitionValue is [Item.PartitionValue]. Unlike Partition, it is set in every store.
	PartitionValue string
	// Difference is [Difference.String].
	Difference string
}

// SameKey reports whether both dead letters compete for one inbox record.
func (d Digest) SameKey(other Digest) bool {
	return d.DocumentID != "" && d.DocumentID == other.DocumentID &&
		source.MayBeSamePartition(d.Partition, other.Partition)
}

// OfClaim reports whether the dead letter is of the claim's message.
func (d Digest) OfClaim(c pending.Claim) bool {
	return d.SameKey(Digest{DocumentID: c.DocumentID, Partition: c.Partition})
}

// Digest returns the item's attributes.
func (i Item) Digest() Digest {
	id, _ := i.DeadLetter.MessageID()

	return Digest{
		Sequence:   i.DeadLetter.Sequence,
		EnqueuedAt: i.DeadLetter.EnqueuedAt,
		Kind:       i.Verdict.Kind,
		State:      i.Verdict.State(),
		Reason:     i.DeadLetter.ReasonName(),
		MessageID:  textfmt.Truncate(id, journal.MaxText),
		DocumentID: i.DocumentID,
		Partition:  i.partition,
		Session:    i.DeadLetter.SessionID(),

		PartitionValue: i.partitionValue,
		Difference:     i.Verdict.Difference.String(),
	}
}

// Groups counts dead letters without retaining them. It is not safe for concurrent use.
type Groups struct {
	by    Grouping
	now   time.Time
	found map[string]*Group
}

// NewGroups returns an empty count.
func NewGroups(by Grouping) *Groups {
	return &Groups{by: by, now: time.Now(), found: map[string]*Group{}}
}

// Add counts a dead letter.
func (g *Groups) Add(d Digest) {
	name := string(d.State)
	switch g.by {
	case ByKind:
		name = string(d.Kind)
	case ByReason:
		name = d.Reason
	case ByDifference:
		name = cmp.Or(d.Difference, noDifference)
	case ByAge:
		name = ageBand(d.EnqueuedAt, g.now)
	}

	group := g.found[name]
	if group == nil {
		group = &Group{Name: name, First: d.Sequence}
		g.found[name] = group
	}

	group.Count++
	group.First = min(group.First, d.Sequence)
	if !d.EnqueuedAt.IsZero() && (group.Oldest.IsZero() || d.EnqueuedAt.Before(group.Oldest)) {
		group.Oldest = d.EnqueuedAt
	}
}

func ageBand(at, now time.Time) string {
	const day = 24 * time.Hour

	switch age := now.Sub(at); {
	case at.IsZero():
		return "unknown"
	case age < time.Hour:
		return "under an hour"
	case age < day:
		return "under a day"
	case age < 7*day:
		return "under a week"
	case age < 30*day:
		return "under 30 days"
	}

	return "30 days and more"
}

// All returns the groups: verdicts in display order, ages youngest first, and the others
// largest first.
func (g *Groups) All() []Group {
	out := make([]Group, 0, len(g.found))
	for _, group := range g.found {
		out = append(out, *group)
	}

	slices.SortFunc(out, func(a, b Group) int {
		switch g.by {
		case ByVerdict:
			return cmp.Compare(slices.Index(States(), State(a.Name)), slices.Index(States(), State(b.Name)))
		case ByKind:
			return cmp.Compare(slices.Index(Kinds(), Kind(a.Name)), slices.Index(Kinds(), Kind(b.Name)))
		case ByAge:
			return b.Oldest.Compare(a.Oldest)
		}
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name))
	})

	return out
}
