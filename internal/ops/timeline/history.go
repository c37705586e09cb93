package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
)

// A History is what happened in a partition, in all sources of a program. Its first page has the first
// records, and every message that has failed or is waiting. Later pages have further records.
type History struct {
	// Listing is that of the selected source, or else of the first that has partitions.
	Listing

	// Document is the one that is named after the partition, unless ViaDocument is true.
	Document *Document `json:"document,omitempty"`
	// ViaDocument is true if the partition was found through Document. Entries then concern its
	// neighbours too.
	ViaDocument bool `json:"-"`
	// Entries are ordered by time, with a cause before its effects, and an uncommitted message in its
	// turn among those of its session.
	Entries []Entry `json:"entries"`
	// Gaps describe the places that were not searched completely.
	Gaps []string `json:"incomplete,omitempty"`

	// Listings has the listing of each source whose store was read, by name.
	Listings map[string]Listing `json:"-"`
	// Err is the first failure to list a store. It is among the gaps too.
	Err error `json:"-"`
	// Outage is the cause of the gap [StoreDown].
	Outage error `json:"-"`
	// Truncated is true if a higher [Follower.ScanLimit] would search more messages.
	Truncated bool `json:"-"`
}

// Found reports whether anything is known to belong to the partition.
func (h History) Found() bool {
	return h.More() || slices.ContainsFunc(h.Entries, func(e Entry) bool { return !e.Uncertain })
}

// Covers reports whether a trace has found no message, and no document outside the partition.
func (h History) Covers(t Trace) bool {
	outside := func(partition string) bool {
		for _, l := range h.Listings {
			if l.Partition == partition {
				return false
			}
		}
		return true
	}
	return !t.Conclusive() && !slices.ContainsFunc(t.DocumentIn, outside)
}

// More reports whether a source has another page of records.
func (h History) More() bool {
	for _, l := range h.Listings {
		if l.Next != "" {
			return true
		}
	}
	return false
}

// AddGaps adds to a trace that has found nothing the places in which the value was not fully sought as a
// partition.
func (t *Trace) AddGaps(h History) {
	t.Truncated = t.Truncated || h.Truncated
	t.Outage = cmp.Or(t.Outage, h.Outage)
	for _, gap := range h.Gaps {
		// A history of several sources begins each gap with a source's name.
		if !slices.ContainsFunc(t.Gaps, func(known string) bool { return strings.HasSuffix(gap, known) }) {
			t.Gaps = append(t.Gaps, gap)
		}
	}
}

// An Entry is a message or a request in a [History].
type Entry struct {
	// At is the time of the commit, the claim or the operator's action, and otherwise of arrival.
	At       time.Time `json:"at,omitzero"`
	Readable string    `json:"readable"`
	Type     string    `json:"type,omitempty"`
	// Subject is [worker.Lineage.Subject]. See [Entry.Label].
	Subject string `json:"subject,omitempty"`

	// State is a [Stage], or the verdict of a dead letter.
	State  Stage  `json:"state"`
	Remark Remark `json:"remark,omitempty"`
	// Detail says why. It is empty for a plain commit.
	Detail string `json:"detail,omitempty"`
	Outcome
	// DeadLetter is the sequence number of its dead letter, or of the one that it waits for.
	DeadLetter int64 `json:"deadLetter,omitempty"`
	// Uncertain is [Match.Uncertain].
	Uncertain bool `json:"uncertain,omitempty"`

	Source     string `json:"source,omitempty"`
	MessageID  string `json:"messageId,omitempty"`
	DocumentID string `json:"documentId,omitempty"`
	// Partition differs from the history's for a follow-up that is stored elsewhere.
	Partition string `json:"partition,omitempty"`
	// Claim is true if an operator can resolve or close its claim.
	Claim bool `json:"-"`
	// Done is true for a plain commit if nothing with its key, and none of its follow-ups, is unfinished.
	Done bool `json:"-"`

	arrival arrival
	// cause is the document ID of the record that sent it.
	cause string
	// record is nil unless the entry stands for one.
	record *worker.Record
	// open is [FlowNode.open] for the record.
	open bool
}

// Label says what the message is. A subject is preferred to the type of the document that it created.
func (e Entry) Label() string { return cmp.Or(e.Subject, e.Type) }

// History returns a page of the partition that q.Partition names, as typed by a user or as printed by
// the product. If sourceName is not empty, q.After is a position in that source alone. The only
// error is an [ErrNoPartition]: a failure is reported in [History.Gaps].
func (f *Follower) History(ctx context.Context, sourceName string, q worker.RecordQuery) (History, error) {
	g := &gathering{Follower: f, firstPage: q.After == "", partitions: map[*FlowSource][]string{}}
	g.history = History{Entries: []Entry{}, Listings: map[string]Listing{}}

	if err := g.choosePartitions(sourceName, q.Partition); err != nil {
		return History{}, err
	}

	// The order is that in which messages move, so one that moves meanwhile is not missed.
	scanned := g.scanQueues(ctx)
	for _, s := range g.listed {
		if g.firstPage || sourceName == "" || s.Name == sourceName {
			g.addRecords(ctx, s, q)
		}
	}
	for _, s := range scanned {
		g.addScan(ctx, s)
	}
	for _, s := range g.listed {
		if !slices.Contains(g.down, s) {
			g.addActions(ctx, s)
		}
	}
	g.addFollowUps(ctx)
	g.addDocument(ctx)

	h := g.history
	h.Listing = h.Listings[g.listed[0].Name]
	h.Entries = ordered(h.Entries)
	markDone(h.Entries)
	if q.NewestFirst {
		slices.Reverse(h.Entries)
	}
	h.Gaps = distinct(h.Gaps)

	return h, nil
}

// A gathering holds the state of one [History].
type gathering struct {
	*Follower

	firstPage bool
	// listed are the sources in which the value can be a partition, the selected one first, and
	// partitions are its possible meanings there.
	listed     []*FlowSource
	partitions map[*FlowSource][]string
	// down are the sources whose store does not answer.
	down []*FlowSource

	history History
}

func (g *gathering) choosePartitions(sourceName, value string) error {
	problem := fmt.Errorf("%w: each message has a partition of its own", ErrNoPartition)
	choose := func(s *FlowSource) {
		if s.Err != nil {
			g.gap(s, "It could not be opened: %v", s.Err)
		}
		if !s.Settings.Partitioned() {
			return
		}

		partitions, err := s.Partitions(value)
		if err != nil {
			problem = err
			return
		}
		g.listed = append(g.listed, s)
		g.partitions[s] = partitions
	}

	selected := slices.IndexFunc(g.sources, func(s *FlowSource) bool { return s.Name == sourceName })
	if selected >= 0 {
		choose(g.sources[selected])
		if len(g.listed) == 0 && g.sources[selected].Settings.Partitioned() {
			return problem
		}
	}

	g.addOthers()
	for i, s := range g.sources {
		if i != selected {
			choose(s)
		}
	}

	if len(g.listed) == 0 {
		return problem
	}
	if g.Partial {
		g.history.Gaps = append(g.history.Gaps, "The program has further sources, which were not searched.")
	}
	return nil
}

// gap notes a place of a source that was not searched completely.
func (g *gathering) gap(s *FlowSource, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(g.sources) > 1 {
		text = cmp.Or(s.Queue, s.Name) + ": " + text
	}
	g.history.Gaps = append(g.history.Gaps, text)
}

// index returns the position of the first entry that matches, or -1.
func (g *gathering) index(match func(Entry) bool) int {
	return slices.IndexFunc(g.history.Entries, match)
}

func (g *gathering) add(e Entry) { g.history.Entries = append(g.history.Entries, e) }

func (g *gathering) addRecords(ctx context.Context, s *FlowSource, q worker.RecordQuery) {
	l, err := s.List(ctx, q)
	g.history.Listings[s.Name] = l
	g.history.Err = cmp.Or(g.history.Err, err)
	switch {
	case IsOutage(err):
		g.down = append(g.down, s)
		g.history.Outage = cmp.Or(g.history.Outage, err)
		g.history.Gaps = append(g.history.Gaps, StoreDown)
		return
	case err != nil:
		g.gap(s, "The records of the partition could not be listed: %v", err)
		return
	}

	// Records settle what the value means. A sender may still have written 7 for "7".
	if !l.Empty() {
		g.partitions[s] = slices.DeleteFunc(g.partitions[s], func(other string) bool {
			return !slices.Equal(s.levelsOf(other), s.levelsOf(l.Partition))
		})
	}

	for _, r := range l.records {
		g.addRecord(s, l.Partition, r)
	}
	if g.firstPage && l.Next != "" {
		g.addOpenRecords(ctx, s, l.Partition)
	}
}

// addRecord adds a record, unless a source that shares the store has listed it.
func (g *gathering) addRecord(s *FlowSource, partition string, r worker.Record) {
	listed := func(e Entry) bool {
		return e.record != nil && e.DocumentID == r.DocumentID && e.record.Attempt == r.Attempt
	}
	if g.index(listed) >= 0 {
		return
	}

	event := recordEvent(partition, r)
	state, why := stateOf(r)
	cause, _ := source.CauseOf(r)
	g.add(Entry{
		At:         event.At,
		Readable:   source.ReadableRecord(r),
		Type:       typeOf(r),
		Subject:    r.Lineage.Subject,
		State:      state.Stage,
		Remark:     state.Remark,
		Detail:     why,
		Outcome:    outcomeOf(r),
		Source:     s.Name,
		MessageID:  r.MessageID,
		DocumentID: r.DocumentID,
		Partition:  partition,
		Claim:      event.Claim != nil,
		arrival:    arrival{r.SessionID, r.EnqueuedAt, r.SequenceNumber},
		cause:      cause.DocumentID,
		record:     &r,
	})
}

// addOpenRecords adds the claims and the pending outboxes of later pages.
func (g *gathering) addOpenRecords(ctx context.Context, s *FlowSource, partition string) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	wanted := func(in, documentID string) bool {
		_, foreign := s.foreignConsumer(documentID)
		return in == partition && (s.AnyConsumer || !foreign)
	}

	for r, err := range s.Store.ScanClaims(ctx) {
		if err != nil {
			g.gap(s, "A claim on a later page may be missing from this one: %v", err)
			break
		}
		if wanted(r.Partition, r.DocumentID) {
			g.addRecord(s, partition, r)
		}
	}

	seen, added := 0, 0
	for u, err := range s.Store.ScanOutboxes(ctx) {
		seen++
		if seen > maxSearchedOutboxes || added == maxMatches {
			err = errors.New("too many are pending")
		}

		var r worker.Record
		if err == nil && wanted(u.Partition, u.DocumentID) {
			r, err = s.Store.Find(ctx, partition, u.DocumentID)
		}
		if err != nil && !errors.Is(err, worker.ErrNotFound) {
			g.gap(s, "An outbox on a later page may be missing from this one: %v", err)
			break
		}
		if r.Outbox {
			added++
			g.addRecord(s, partition, r)
		}
	}
}

// scanQueues scans the queues of every source, since a follow-up can be in any of them. It returns
// the sources that have a scan.
func (g *gathering) scanQueues(ctx context.Context) (scanned []*FlowSource) {
	var work sync.WaitGroup
	for _, s := range g.sources {
		switch why := s.skipsQueues(g.ScanLimit); {
		case s.Err != nil:
		case why != "":
			g.history.Gaps = append(g.history.Gaps, why)
		default:
			scanned = append(scanned, s)
			work.Go(func() { s.queues(ctx, g.ScanLimit, "") })
		}
	}

	work.Wait()
	return scanned
}

// addScan adds the messages that a source's queues have for the partition.
func (g *gathering) addScan(ctx context.Context, s *FlowSource) {
	matches, unread := map[*sighting]Match{}, 0
	chosen := s.scan.choose(func(m *sighting) bool {
		if !g.firstPage || len(g.partitions[s]) == 0 {
			return false
		}
		if m.unplaced() && m.message == nil {
			unread++
		}

		match, ok := s.matchPartition(m, g.partitions[s])
		if ok {
			matches[m] = match
		}
		return ok
	})

	g.history.Truncated = g.history.Truncated || chosen.truncated
	for _, gap := range chosen.gaps {
		g.gap(s, "%s", gap)
	}
	if unread > 0 {
		g.gap(s, "%d of the messages whose partition cannot be read were not searched for this value.", unread)
	}

	add := func(m *sighting, event Event) {
		e := messageEntry(s, m, matches[m])
		e.Type = event.label
		e.State = event.Shown().Stage
		e.Detail = event.Detail
		e.DeadLetter = event.DeadLetter

		// A scheduled message has yet to get its place, and a forwarded one has lost it.
		if m.ScheduledAt.IsZero() && !s.Settings.Forwarded {
			e.arrival = arrival{m.Session, m.EnqueuedAt, m.Sequence}
		}
		g.addMessage(s, e)
	}
	for i, event := range s.deadEvents(ctx, chosen.dead) {
		add(chosen.dead[i], event)
	}
	for _, m := range chosen.queued {
		add(m, s.scan.queuedEvent(m))
	}
}

func messageEntry(s *FlowSource, seen *sighting, m Match) Entry {
	e := Entry{
		At:         seen.EnqueuedAt,
		Readable:   source.ReadableMessageID(seen.id),
		Type:       seen.subject,
		Uncertain:  m.Uncertain,
		Source:     s.Name,
		MessageID:  seen.id,
		DocumentID: m.DocumentID,
		Partition:  m.Partition,
		cause:      seen.cause,
	}

	if m.DocumentID != "" && !isDigest(m.DocumentID) {
		e.Readable = source.Readable(m.DocumentID)
	}
	e.Readable = cmp.Or(e.Readable, fmt.Sprint("message ", seen.Sequence))
	return e
}

// addMessage adds a message that has no record of its own, or completes the entry of its claim.
func (g *gathering) addMessage(s *FlowSource, e Entry) {
	if e.Uncertain {
		e.Detail = sentences("It contains this value, but may belong to another partition.", e.Detail)
	}

	// The value was not typed as it is stored, and no record has shown that.
	if l, ok := g.history.Listings[s.Name]; ok && l.Empty() && !e.Uncertain {
		l.Partition = e.Partition
		l.Value = s.PartitionValue(e.Partition)
		g.history.Listings[s.Name] = l
	}

	i := g.index(func(other Entry) bool {
		return other.record != nil && other.record.Claim != nil && other.DeadLetter == 0 &&
			isClaim(other.State) && other.DocumentID == e.DocumentID && other.MessageID == e.MessageID
	})
	if i < 0 || e.State == verdictConflict {
		g.add(e)
		return
	}

	claim := &g.history.Entries[i]
	claim.At = latest(claim.At, e.At)
	claim.Source = e.Source
	claim.Type = cmp.Or(claim.Type, e.Type)
	claim.DeadLetter = e.DeadLetter
	if claimPrevails(claim.State, e.State) {
		claim.Detail = sentences(claim.Detail, e.Detail)
	} else {
		claim.State = e.State
		claim.Detail = e.Detail
	}
}

// maxParallel limits the concurrent store requests of a history.
const maxParallel = 8

// inParallel calls f for 0 to n-1, and waits for the calls.
func inParallel(n int, f func(i int)) {
	var work sync.WaitGroup
	slots := make(chan struct{}, maxParallel)

	for i := range n {
		slots <- struct{}{}
		work.Go(func() {
			f(i)
			<-slots
		})
	}
	work.Wait()
}
