package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// Overtaken says whether a later message of a dead letter's session or partition is committed. That
// is a fact and not advice: a late status would replace a newer one, but a late debit is still due.
type Overtaken string

// The answers. Plan files store them.
const (
	OvertakenYes Overtaken = "yes"
	// OvertakenNo means that no inbox record is of a later message.
	OvertakenNo      Overtaken = "no"
	OvertakenUnknown Overtaken = "unknown"
)

// ParseOvertaken parses an answer for a [Filter].
func ParseOvertaken(text string) (Overtaken, error) {
	switch o := Overtaken(strings.ToLower(text)); o {
	case OvertakenYes, OvertakenNo, OvertakenUnknown:
		return o, nil
	}
	return "", fmt.Errorf("%q is not one of yes, no, unknown", text)
}

// An Order is a dead letter's place among the commits of its session or partition. It is zero if the
// message has nothing left to apply, or shares nothing with other messages.
type Order struct {
	Overtaken Overtaken
	// Doubt is the reason for [OvertakenUnknown].
	Doubt string
	// by is the later message, for [OvertakenYes].
	by commit
}

// The reasons why an order is unknown.
const (
	doubtNoPartition = "it has no session, and WORKER_PARTITION is not set"
	doubtSession     = "its session is not its partition (WORKER_PARTITION), and only a partition can be searched"
	doubtUnplaced    = "its partition is not known"
	doubtUnread      = "the inbox records of its partition could not be queried"
	doubtLong        = "its partition has more inbox records than one query returns"
	doubtExpired     = "the inbox records of later messages may have expired"
	doubtMigrated    = "later messages may be stored under the settings from before a migration"
	doubtOtherSource = "an HTTP request, an import or another source has committed in its partition since"
	doubtSequence    = "the sequence numbers do not show the order, as in a partitioned queue"
	doubtRenumbered  = "it was resubmitted or forwarded, and has lost its place in the queue"
)

func unknownOrder(doubt string) Order { return Order{Overtaken: OvertakenUnknown, Doubt: doubt} }

// matches applies [Filter.Overtaken].
func (o Order) matches(wanted []Overtaken) bool {
	return len(wanted) == 0 || slices.Contains(wanted, cmp.Or(o.Overtaken, OvertakenNo))
}

// explain describes an order that is overtaken or unknown.
func (o Order) explain() string {
	if o.Overtaken == OvertakenUnknown {
		return "It is not known whether a later message has overtaken it, because " + o.Doubt + "."
	}
	return fmt.Sprintf("It is overtaken: the later message %q of its session or partition was committed at %s. "+
		"Applying it now may overwrite newer data.", o.by.name, textfmt.Time(o.by.committedAt))
}

// A commit is the part of an inbox record that orders and names its message.
type commit struct {
	name                    string
	sequence                int64
	enqueuedAt, committedAt time.Time
}

// partitionCommits is what one query has shown of a partition, in constant space.
type partitionCommits struct {
	// last is the commit of the source's last message, or zero.
	last commit
	// lastOther is when the last request or message of any other origin arrived, or zero.
	lastOther time.Time
	// more is true if the partition has further records.
	more bool
}

// commitsOf summarises a page of records.
func commitsOf(page worker.RecordPage, s source.Settings) partitionCommits {
	p := partitionCommits{more: page.Next != ""}
	for _, r := range page.Records {
		p = p.with(r, s)
	}
	return p
}

// with adds a record, unless its message has changed nothing.
func (p partitionCommits) with(r worker.Record, s source.Settings) partitionCommits {
	switch {
	case r.Claim != nil, r.Stale, r.Ignored != "", source.Abandoned(r):
	case !fromSource(r, s):
		arrived := r.EnqueuedAt
		if r.SequenceNumber == 0 || arrived.IsZero() {
			arrived = r.CommittedAt
		}
		if arrived.After(p.lastOther) {
			p.lastOther = arrived
		}
	case cmp.Or(r.EnqueuedAt.Compare(p.last.enqueuedAt), cmp.Compare(r.SequenceNumber, p.last.sequence)) > 0:
		p.last = commit{
			name:        cmp.Or(source.ReadableMessageID(r.MessageID), r.DocumentID),
			sequence:    r.SequenceNumber,
			enqueuedAt:  r.EnqueuedAt,
			committedAt: r.CommittedAt,
		}
	}

	return p
}

// fromSource reports whether a record is of a message from the reviewed source. A record names no
// queue, but sources that share a store have different consumer names.
func fromSource(r worker.Record, s source.Settings) bool {
	queued := r.Unknown == "" && r.SequenceNumber != 0 && !r.EnqueuedAt.IsZero()
	sameProgram := r.Program == "" || s.Program == "" || r.Program == s.Program || slices.Contains(s.Owners, r.Program)
	if !queued || !sameProgram {
		return false
	}

	if key, err := identity.ParseDocumentID(r.DocumentID); err == nil {
		return key.Consumer == s.Scope.Consumer
	}

	// The ID of a long key is a digest, so only the key's text names the consumer.
	_, consumer, _ := strings.Cut(r.Key, " for ")
	return consumer == s.Scope.Consumer
}

// orderOf places a dead letter among the commits of its partition. One later commit proves that it
// is overtaken, whereas any doubt prevents the opposite answer. It is a pure function.
func orderOf(i Item, p partitionCommits, s source.Settings, now time.Time) Order {
	m, last := i.DeadLetter, p.last

	// The top 16 bits name the partition of a partitioned queue, each of which counts for itself. The
	// times must agree with the numbers, because those restart when a queue is created again.
	numbered := m.Sequence != 0 && !s.Forwarded && last.sequence>>48 == m.Sequence>>48
	later := numbered && last.sequence > m.Sequence && !last.enqueuedAt.Before(m.EnqueuedAt)
	earlier := numbered && last.sequence <= m.Sequence && !last.enqueuedAt.After(m.EnqueuedAt)
	doneBeforeArrival := last.enqueuedAt.Before(m.EnqueuedAt) && last.committedAt.Before(m.EnqueuedAt)

	resubmits, _ := m.ResubmitCount()
	renumbered := resubmits > 0 || s.Forwarded
	anyCommit := last.sequence != 0 || !p.lastOther.IsZero()

	switch {
	case later:
		return Order{Overtaken: OvertakenYes, by: last}
	case renumbered && anyCommit:
		return unknownOrder(doubtRenumbered)
	case !earlier && !doneBeforeArrival:
		return unknownOrder(doubtSequence)
	case !p.lastOther.Before(m.EnqueuedAt):
		return unknownOrder(doubtOtherSource)
	case p.more:
		return unknownOrder(doubtLong)
	case i.Verdict.Kind == KeyForgotten, recordMayHaveExpired(m, s, now):
		return unknownOrder(doubtExpired)
	case m.FirstEnqueuedAt().Before(s.OverlapUntil):
		return unknownOrder(doubtMigrated)
	case sessionOf(m, s) != "" && m.SessionID() != i.partitionValue && !sessionWaits(m, s):
		return unknownOrder(doubtSession)
	}

	return Order{Overtaken: OvertakenNo}
}

// orderWithoutQuery returns the order of a dead letter on which no partition has a bearing. ok is
// false for any other.
func orderWithoutQuery(i Item, s source.Settings) (o Order, ok bool) {
	switch m := i.DeadLetter; {
	case !outstanding(i.Verdict.Kind):
		return Order{}, true
	case s.Partitioned() && i.Verdict.Kind == Undecided:
		return unknownOrder(doubtUnread), true
	case s.Partitioned() && (i.recordedIn == "" || i.Verdict.Kind == OtherSettings):
		return unknownOrder(doubtUnplaced), true
	case s.Partitioned():
		return Order{}, false
	case sessionWaits(m, s):
		return Order{Overtaken: OvertakenNo}, true
	case sessionOf(m, s) != "":
		return unknownOrder(doubtSession), true
	case s.Unpartitioned: // SQL can change any row, whereas documents stay in their message's partition
		return unknownOrder(doubtNoPartition), true
	}

	return Order{}, true
}

// sessionWaits reports whether the session stopped at this dead letter, and is still stopped. Unlike
// [queue.Message.StopsSession], it does not trust a setting that may be newer than the dead letter.
func sessionWaits(m *queue.Message, s source.Settings) bool {
	resubmits, _ := m.ResubmitCount()
	return s.StopsSessions && m.Property(worker.PropertyStopsSession) != "" && resubmits == 0
}
