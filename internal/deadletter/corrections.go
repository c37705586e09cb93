package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// A correction under another key or partition leaves no record under the message's own, and a
// resubmitted copy has none while it is queued. Only the journal shows that applying the message
// now would apply it a second time.

// correctedWarning is the warning for a message that was corrected.
func (s Settings) correctedWarning() string {
	return s.Terms.Fill("This message was already corrected or imported, so this can create a second set of " +
		"[[documents]] and repeat its external calls.")
}

// resubmittedWarning is the warning for moving a message that was resubmitted.
const resubmittedWarning = "This message was resubmitted under its own key and partition, so both that copy and " +
	"this one can be applied. If the copy was dead-lettered again, correct that dead letter instead."

// discardsCorrection is the warning for discarding a message whose correction may hold a claim.
const discardsCorrection = "If a correction of this message did not commit, its external calls may have been made. " +
	"Check the journal, and finish the correction before discarding the original."

// An Identity is what the copies of a message share. The hash tells them from a different message
// with the same key.
type Identity struct {
	DocumentID string `json:"documentId,omitempty"`
	// Partition is empty if the key determines it.
	Partition string `json:"partition,omitempty"`
	Hash      string `json:"hash,omitempty"`
}

func (s Settings) identityOf(i Item) Identity {
	return Identity{i.DocumentID, s.explicitPartition(i.partition), i.Verdict.ArrivedHash}
}

// source returns the message that the action started from.
func (e Entry) source() Identity {
	if e.Original != (Identity{}) {
		return e.Original
	}
	return e.own()
}

// own returns the message that the action was given, which for an import is the line.
func (e Entry) own() Identity { return Identity{e.DocumentID, e.Partition, e.ArrivedHash} }

// appliesUnder reports whether the action applied or sent its message under i's key and partition.
func (e Entry) appliesUnder(i Identity) bool {
	if e.Action == Edit {
		return e.ReplacedBy == i.DocumentID && e.ReplacedIn == i.Partition
	}
	return e.DocumentID == i.DocumentID && e.Partition == i.Partition
}

// isAbout reports whether the action was on l itself, and not on a copy of it.
func (e Entry) isAbout(l *DeadLetter) bool {
	return l.Sequence != 0 && e.Sequence == l.Sequence && e.EnqueuedAt.Equal(l.EnqueuedAt)
}

// effective returns the entries of the actions that may have had an effect.
func (r *Reviewer) effective(ctx context.Context, q Query) ([]Entry, error) {
	q.Queue = r.settings.Queue

	var found []Entry
	harmless := map[string]bool{}
	for e, err := range r.journal.Entries(ctx, q) {
		if err != nil {
			return nil, fmt.Errorf("look for corrections in the journal: %w", err)
		}

		found = append(found, e)
		// With claims, a run that did not commit may still have made an external call.
		if e.Result == string(Rejected) && !r.settings.Claims {
			harmless[e.ActionID] = true
		}
	}

	return slices.DeleteFunc(found, func(e Entry) bool { return harmless[e.ActionID] }), nil
}

// historyStart returns the time from which the journal is searched.
func (r *Reviewer) historyStart() time.Time {
	return time.Now().AddDate(0, 0, -r.settings.HistoryDays())
}

// corrected reports whether the journal has an edit or an import that may have applied another
// version of l. The archive cannot say so: it is immutable, and the correction may come later.
func (r *Reviewer) corrected(ctx context.Context, l *DeadLetter) (bool, error) {
	if l.Sequence == 0 {
		return false, nil
	}

	// The hour allows for a difference between the broker's clock and the operator's.
	from := r.historyStart()
	if enqueued := l.EnqueuedAt.Add(-time.Hour); enqueued.After(from) {
		from = enqueued
	}

	found, err := r.effective(ctx, Query{From: from, Sequence: l.Sequence})
	corrects := func(e Entry) bool { return (e.Action == Edit || e.Origin == FromFile) && e.isAbout(l) }
	return slices.ContainsFunc(found, corrects), err
}

// withCorrections completes a verdict for the offer to discard. A correction that fails leaves its
// claim under the corrected key, where the verdict does not look.
func (r *Reviewer) withCorrections(ctx context.Context, item Item) Item {
	if r.settings.Claims && r.journal != nil && !item.Verdict.Kind.processed() {
		corrected, err := r.corrected(ctx, item.DeadLetter)
		item.Verdict.correctionTried = corrected || err != nil // an unreadable journal rules nothing out
	}
	return item
}

// correctionCache spares a run the journal queries for each of its messages.
type correctionCache struct {
	mu sync.Mutex
	// The maps are nil until the journal is read.
	bySequence map[int64][]*Entry
	bySource   map[string][]*Entry // by document ID
	// lines holds the lines of this import that were allowed, by sequence number.
	lines map[int64][]*Entry
}

// load reads the edits and imports, and for an import also the resubmits. A sender's duplicate can
// arrive after the correction, so the search does not start at the enqueue time.
func (c *correctionCache) load(ctx context.Context, r *run) error {
	if c.bySequence != nil {
		return nil
	}

	queries := []Query{{Action: Edit}, {Origin: FromFile}}
	if r.Command.Origin == FromFile {
		queries = append(queries, Query{Action: Resubmit})
	}

	var all []Entry
	for _, q := range queries {
		q.From = r.historyStart()
		found, err := r.effective(ctx, q)
		// A role without the query permission can still apply messages.
		if _, denied := errors.AsType[*worker.MisconfiguredError](err); err != nil && !denied {
			return err
		}
		all = append(all, found...)
	}

	c.bySequence, c.bySource = map[int64][]*Entry{}, map[string][]*Entry{}
	c.lines = map[int64][]*Entry{}
	for _, e := range all {
		c.bySequence[e.Sequence] = append(c.bySequence[e.Sequence], &e)
		c.addSource(&e)
	}

	return nil
}

func (c *correctionCache) addSource(e *Entry) {
	if id := e.source().DocumentID; id != "" {
		c.bySource[id] = append(c.bySource[id], e)
	}
}

// about returns the entries of actions on l, or on another message with one of its identities.
func (c *correctionCache) about(l *DeadLetter, identities ...Identity) []*Entry {
	var found []*Entry
	for _, e := range c.bySequence[l.Sequence] {
		if e.isAbout(l) {
			found = append(found, e)
		}
	}

	returned, _ := l.resubmitCount()
	addCopies := func(i Identity) {
		for _, e := range c.bySource[i.DocumentID] {
			from := e.source()
			isCopy := from.Hash == i.Hash && mayBeSamePartition(from.Partition, i.Partition) && !e.isAbout(l)
			// A copy that has come back is no longer in the queue.
			cameBack := returned > 0 && e.Action == Resubmit && e.appliesUnder(from)
			if isCopy && !cameBack && !slices.Contains(found, e) {
				found = append(found, e)
			}
		}
	}

	for _, i := range identities {
		addCopies(i)
	}

	// A correction that was sent to the queue can be dead-lettered and corrected in turn.
	for next := 0; next < len(found); next++ {
		if e := found[next]; e.Action == Resubmit && e.Origin == FromFile {
			addCopies(e.own())
		}
	}

	return found
}

// repeatedBy returns the earlier lines of the file that were exported from l, like line. It omits
// those that were split from it: edited lines with different content are all wanted.
func (c *correctionCache) repeatedBy(line Entry, l *DeadLetter) []*Entry {
	var found []*Entry
	for _, e := range c.lines[l.Sequence] {
		unedited := e.own() == line.Original || line.own() == e.Original
		if e.isAbout(l) && (unedited || e.ArrivedHash == line.ArrivedHash) {
			found = append(found, e)
		}
	}

	return found
}

// checkCorrections adds a warning to an offer that would apply target, if the message or a copy of
// it has gone to another key or partition. If it returns false, it has set the outcome.
func (a *attempt) checkCorrections(ctx context.Context, offer *Offer, target Item) bool {
	applies := a.step.Action != Discard && a.step.Action != Resolve && !target.Verdict.Kind.processed()
	if !applies || offer.Refused != "" || a.Command.Choice.Acknowledged || a.journal == nil {
		return true
	}

	cache := &a.correctionCache
	cache.mu.Lock()
	defer cache.mu.Unlock()

	if err := cache.load(ctx, a.run); err != nil {
		return a.stored(err, "Nothing was done")
	}

	to := a.settings.identityOf(target)
	l := a.item.DeadLetter
	earlier := cache.about(l, a.entry.Original, a.settings.identityOf(a.item), to)
	for _, e := range append(earlier, cache.repeatedBy(a.entry, l)...) {
		switch {
		case e.appliesUnder(to):
		case e.Action == Resubmit && e.Origin != FromFile:
			offer.warn(resubmittedWarning)
		default:
			offer.warn(a.settings.correctedWarning())
		}
	}

	// Another line of the file may be a copy of this message, or be exported from it too.
	if a.Command.Origin == FromFile && offer.Warning == "" {
		line := new(a.entry)
		cache.addSource(line)
		cache.lines[l.Sequence] = append(cache.lines[l.Sequence], line)
	}

	return true
}
