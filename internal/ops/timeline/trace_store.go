package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
)

func (s *search) searchStore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()

	for _, at := range s.locations {
		first := !s.recorded
		record, err := s.Store.Find(ctx, at.Partition, at.DocumentID)
		if err == nil {
			s.addRecord(at.Partition, record)
		}
		if err == nil && (s.trace.Record == (source.Location{}) || first && !isOrdinary(record)) {
			s.trace.Record = at
			s.trace.Stored = record.Content
			s.trace.Readable = source.ReadableRecord(record)
			state, _ := stateOf(record)
			s.trace.Remark = state.Remark
		}

		// An outbox can outlive its inbox record.
		if record.Outbox || errors.Is(err, worker.ErrNotFound) {
			err = s.addOutbox(ctx, at, record.CommittedAt)
		}
		if IsOutage(err) {
			s.trace.Outage = err
			return
		}
		if err != nil && !errors.Is(err, worker.ErrNotFound) {
			s.gap("The store could not be read: %v", err)
			return
		}
	}
}

func (s *search) addRecord(partition string, r worker.Record) {
	if !r.EnqueuedAt.IsZero() {
		e := Event{At: r.EnqueuedAt, Stage: StageReceived, Detail: "It arrived."}
		if r.SequenceNumber != 0 { // a request has none
			e.Detail = fmt.Sprintf("Message %d arrived.", r.SequenceNumber)
		}
		s.add(e)
	}

	if isOrdinary(r) {
		s.documentIn = append(s.documentIn, partition)
		s.trace.documentID = r.DocumentID
	}

	s.recorded = s.recorded || !isOrdinary(r)
	s.seenIn(cmp.Or(r.Partition, partition))
	s.add(recordEvent(partition, r))
}

// recordEvent tells the state of a record at the length of a timeline.
func recordEvent(partition string, r worker.Record) Event {
	state, why := stateOf(r)
	at := source.Location{Partition: partition, DocumentID: r.DocumentID}
	e := Event{
		At:        r.CommittedAt,
		Stage:     state.Stage,
		Detail:    why,
		Outcome:   Outcome{Stored: outcomeOf(r).Stored}, // an erasure is told below
		partition: partition,
		messageID: r.MessageID,
		label:     cmp.Or(r.Lineage.Subject, typeOf(r)),
		inbox:     !isOrdinary(r),
		remark:    state.Remark,
	}
	if r.Claim != nil {
		e.At = latest(r.CalledBy(), r.EnqueuedAt) // a store may keep whole seconds
	}
	if r.Outbox {
		e.sender = at
	}

	claim := pending.ClaimOf(r)
	if claim.Resolvable() || claim.Unfinished() || claim.Closable() && claim.Awaiting() != worker.AwaitingQueue {
		e.Claim = &source.Location{Partition: cmp.Or(r.Partition, partition), DocumentID: r.DocumentID}
	}

	switch {
	case !e.inbox:
		e.Detail = fmt.Sprintf("A document without an inbox record is stored as %s.", at)
		e.plain = "A document has this ID. That does not show whether any message has worked."
	case e.Stage == StageUnknownRecord:
		e.Detail = "A record is stored in a format that this version cannot read: " + r.Unknown + "."
	case e.Stage == StageInDoubt:
		e.Detail = fmt.Sprintf("Attempt %d did not commit. %s", r.Claim.Number, why)
	case isClaim(e.Stage) && claim.Closable() && len(r.Steps) > 0:
		e.Detail = fmt.Sprintf("Attempt %d did not commit, and the steps %q are done. %s",
			r.Claim.Number, claim.DoneSteps(), claim.Standing())
	case isClaim(e.Stage):
		e.Detail = fmt.Sprintf("Attempt %d claimed the key and has not committed.", r.Claim.Number)
	case e.remark == RemarkStale:
		e.Detail = "Processed without changes, because an equal or newer version was stored."
	case e.Stage == StageCommitted:
		e.Detail = sentences(why, fmt.Sprintf("Stored as %s.", at))
		e.plain = why
		if e.Stored == nil {
			e.plain = cmp.Or(why, appliedDetail)
		}
	}

	if r.Erased && !source.Abandoned(r) {
		e.say("An operator has erased its outcome, step results and any kept body.")
	}
	if len(r.MissingParts) > 0 {
		e.say("Missing documents: " + strings.Join(r.MissingParts, ", ") + ".")
	}

	return e
}

// say adds a sentence to the event.
func (e *Event) say(sentence string) {
	e.plain = sentences(e.Text(), sentence)
	e.Detail = sentences(e.Detail, sentence)
}

func (s *search) addOutbox(ctx context.Context, at source.Location, committedAt time.Time) error {
	u, err := s.Store.Pending(ctx, at.Partition, at.DocumentID)
	if err != nil || u.Replayed {
		return err
	}

	detail := fmt.Sprintf("The outbox holds %s.", textfmt.Count(len(u.Messages), "unsent message"))
	if u.LastError != "" {
		detail += " Last error: " + u.LastError
	}

	s.add(Event{
		At:        cmp.Or(committedAt, time.Now().Add(-u.Age)),
		Stage:     StageOutboxPending,
		Detail:    detail,
		partition: at.Partition,
	})

	return nil
}
