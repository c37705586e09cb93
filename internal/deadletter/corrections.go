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

// A correction under another key or partition leaves no record under the message's own. Only the
// journal shows that applying the message now would apply it a second time.

// correctedWarning is the warning for such a message.
func (s Settings) correctedWarning() string {
	return s.Terms.Fill("This message was already corrected or imported, so this can create a second set of " +
		"[[documents]] and repeat its external calls.")
}

// historyStart returns the time from which the journal can have entries about l.
func (r *Reviewer) historyStart(l *DeadLetter) time.Time {
	// The hour allows for a difference between the broker's clock and the operator's.
	from := time.Now().AddDate(0, 0, -r.settings.HistoryDays())
	if enqueued := l.EnqueuedAt.Add(-time.Hour); enqueued.After(from) {
		return enqueued
	}
	return from
}

// corrections returns the entries of edits and imports that may have had an effect. A sequence of
// zero selects those of all messages.
func (r *Reviewer) corrections(ctx context.Context, from time.Time, sequence int64) ([]Entry, error) {
	var found []Entry
	harmless := map[string]bool{}
	for e, err := range r.journal.Entries(ctx, Query{From: from, Queue: r.settings.Queue, Sequence: sequence}) {
		if err != nil {
			return nil, fmt.Errorf("look for corrections in the journal: %w", err)
		}
		if e.Action != Edit && e.Origin != FromFile {
			continue
		}

		found = append(found, e)
		// With claims, a run that did not commit may still have made an external call.
		if e.Result == string(Rejected) && !r.settings.Claims {
			harmless[e.ActionID] = true
		}
	}

	return slices.DeleteFunc(found, func(e Entry) bool { return harmless[e.ActionID] }), nil
}

// corrected reports whether the journal has an edit or an import that may have applied another
// version of l. The archive cannot say so: it is immutable, and the correction may come later.
func (r *Reviewer) corrected(ctx context.Context, l *DeadLetter) (bool, error) {
	if l.Sequence == 0 {
		return false, nil
	}

	found, err := r.corrections(ctx, r.historyStart(l), l.Sequence)
	return slices.ContainsFunc(found, func(e Entry) bool { return e.EnqueuedAt.Equal(l.EnqueuedAt) }), err
}

// correctionCache spares a run a journal query for each of its messages.
type correctionCache struct {
	mu         sync.Mutex
	from       time.Time
	bySequence map[int64][]Entry
}

// correctionsOf returns the corrections with l's sequence number.
func (r *run) correctionsOf(ctx context.Context, l *DeadLetter) ([]Entry, error) {
	cache := &r.correctionCache
	cache.mu.Lock()
	defer cache.mu.Unlock()

	if from := r.historyStart(l).Truncate(24 * time.Hour); cache.bySequence == nil || from.Before(cache.from) {
		var only int64
		if len(r.steps) == 1 {
			only = l.Sequence
		}

		// A role without the query permission can still apply messages.
		found, err := r.corrections(ctx, from, only)
		if _, denied := errors.AsType[*worker.MisconfiguredError](err); err != nil && !denied {
			return nil, err
		}

		cache.from, cache.bySequence = from, map[int64][]Entry{}
		for _, e := range found {
			cache.bySequence[e.Sequence] = append(cache.bySequence[e.Sequence], e)
		}
	}

	return cache.bySequence[l.Sequence], nil
}

// checkCorrections adds a warning to an offer that would apply target, if an earlier correction of
// the message went to another key or partition. If it returns false, it has set the outcome.
func (a *attempt) checkCorrections(ctx context.Context, offer *Offer, target Item) bool {
	l := a.item.DeadLetter
	applies := a.step.Action != Discard && a.step.Action != Resolve && !target.Verdict.Kind.processed()
	if !applies || offer.Refused != "" || a.Command.Choice.Acknowledged || l.Sequence == 0 || a.journal == nil {
		return true
	}

	found, err := a.correctionsOf(ctx, l)
	if err != nil {
		return a.stored(err, "Nothing was done")
	}

	elsewhere := func(e Entry) bool {
		id, partition := e.DocumentID, e.Partition
		if e.Action == Edit {
			id, partition = e.ReplacedBy, e.ReplacedIn
		}
		return e.EnqueuedAt.Equal(l.EnqueuedAt) &&
			(id != target.DocumentID || partition != a.settings.explicitPartition(target.partition))
	}
	if slices.ContainsFunc(found, elsewhere) {
		offer.warn(a.settings.correctedWarning())
	}

	return true
}
