package model_test

import (
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/history"
)

// The operations that this test adds to the history. Sequence is the number of a message, Entity a
// replica, and Key the step of a call.
const (
	opArrive       = "test.arrive"
	opAnswer       = "test.answer" // Note is the outcome that a client or an operator saw
	opStart        = "test.start"
	opStop         = "test.stop"
	opMigrated     = "test.migrated"
	opOutage       = "test.outage"  // Key is its kind, and Note its length
	opDetail       = "test.detail"  // only for the reader of a history
	opDoubt        = "test.doubt"   // a handler, a client or an operator learns that the key's claim is in doubt
	opReverse      = "test.reverse" // an operator undoes the key's calls
	opBegin        = "handler.begin"
	opRun          = "handler.run"  // the handler has read and decided
	opEnd          = "handler.end"  // Note is its verb, or empty after an error
	opPeek         = "handler.peek" // Note is the document that it read unprotected
	opStall        = "handler.stall"
	opSkip         = "handler.skip"      // it leaves out a step without asking for its result
	opReadStep     = "handler.read-step" // Note is the result, or zero if the call was not made
	opStepFailed   = "handler.step-failed"
	opUseKey       = "handler.key" // Note is the idempotency key of a call
	opCall         = "handler.call"
	opCallInDoubt  = "handler.call-in-doubt" // the handler was told that an earlier attempt may have called
	opCallReturned = "handler.returned"
	opCallLost     = "handler.lost" // the provider will not respond
)

func isHandlers(e history.Event) bool { return strings.HasPrefix(e.Op, "handler.") }

// An observation is what the emulators, the clients and the provider saw of a run.
type observation struct {
	start         time.Time
	incidentsEnd  time.Duration
	arrivals      []*message
	events        []history.Event
	responses     map[int64]response
	surveys       []survey
	sent, replies []outgoing
	dead          []deadLetter

	stored, afterQuietDay []cosmosdb.Document
}

// An outgoing is a message that has reached its destination.
type outgoing struct {
	Key, CorrelationID, Session string
	Body                        document
	Available                   time.Time
}

type deadLetter struct{ Key, Reason, Description string }

func (w *world) outgoing(path string) (messages []outgoing) {
	for _, s := range w.snapshots(path) {
		m := outgoing{Key: s.Key, Body: parse(s.Message.Data[0]).document, Available: s.Enqueued}
		m.CorrelationID, _ = s.Message.Properties.CorrelationID.(string)
		if session := s.Message.Properties.GroupID; session != nil {
			m.Session = *session
		}
		if s.Scheduled.After(s.Enqueued) {
			m.Available = s.Scheduled
		}
		messages = append(messages, m)
	}

	return messages
}

func (w *world) observe() observation {
	o := observation{
		start:         w.start,
		incidentsEnd:  w.lastIncident(),
		arrivals:      w.arrived(),
		responses:     map[int64]response{},
		surveys:       w.surveys,
		sent:          w.outgoing(destination),
		replies:       w.outgoing(replies),
		stored:        w.account.Documents(database, container),
		afterQuietDay: w.afterQuietDay,
		events:        w.history.Events(),
	}
	for number, got := range w.responses.Range {
		o.responses[number.(int64)] = got.(response)
	}
	for _, s := range w.snapshots(deadLetters) {
		o.dead = append(o.dead, deadLetter{s.Key, s.DeadLetterReason, s.DeadLetterErrorDescription})
	}
	o.translate()

	return o
}

// translate restates the events in the model's terms: messages have their numbers, created
// documents the model's names, an embedded record is a separate one, and an expiry is a delete.
func (o observation) translate() {
	entries := map[string]string{}
	for i := range o.events {
		e := &o.events[i]
		if e.Entity == queue && e.Sequence > 0 {
			m := bySequence(o.arrivals, e.Sequence, e.At.Sub(o.start))
			e.Sequence = 0 // part of the backlog
			if m != nil {
				e.Sequence = m.number
			}
			if m != nil && isArrival(*e) {
				e.Op = opArrive
			}
		}
		if e.Op == history.ExpireDocument {
			e.Writes = []history.Write{{ID: e.Key}}
		}

		var writes []history.Write
		for _, w := range e.Writes {
			s := decode(w)
			if s.Type == "inboxRecord" && !ownedByStore(w.ID) { // a copy that keeps a create from the key's id
				continue
			}
			if s.Type == "entry" {
				entries[e.Partition+w.ID] = o.arrivals[s.By-1].entryID() + s.Request.Part
			}
			if s.Type == "entry" && s.Request.Part == "" && len(inboxRecords(*e)) == 0 {
				writes = append(writes, s.embeddedRecord(w.ID))
			}
			if id, isEntry := entries[e.Partition+w.ID]; isEntry {
				w.ID = id
			}
			if s.Receipt.Deleted { // the delete takes effect now, and is carried out later
				writes = append(writes, s.Receipt.asRecord())
				w.Body = nil
			}
			writes = append(writes, w)
		}
		e.Writes = writes
	}
}

// foreign reports whether a transaction is another service's, or an expiry.
func foreign(e history.Event) bool { return e.Note == history.Seeded || e.Op == history.ExpireDocument }

// bySequence returns the message that has a sequence number at some time. An operator's attempt
// takes the number over from the dead letter.
func bySequence(arrivals []*message, sequence int64, at time.Duration) *message {
	for _, m := range slices.Backward(arrivals) {
		if m.sequence == sequence && m.at <= at {
			return m
		}
	}

	return nil
}

// authorOf returns the message that wrote an inbox record at some time.
func authorOf(arrivals []*message, s stored, start, at time.Time) *message {
	wrote := func(m *message) bool {
		if s.Request.SequenceNumber == 0 {
			sameKey := strings.Contains(s.Request.Key, " "+m.key+")")
			return m.via == viaHTTP && sameKey && m.at <= s.Request.EnqueuedAt.Sub(start)
		}

		// An operator's attempts have the sequence number of their dead letter, so only the key tells
		// an edit from its original. A timeout's key may or may not contain its sender's.
		sameKey := strings.Contains(s.Request.Key, editedKey) == strings.HasPrefix(m.key, editedKey) ||
			m.sender != nil && m.corrects == nil
		return m.sequence == s.Request.SequenceNumber && m.at <= at.Sub(start) && sameKey && !m.wroteNothing
	}

	for _, m := range slices.Backward(arrivals) {
		if wrote(m) {
			return m
		}
	}

	return nil
}

func (o observation) authorOf(s stored, at time.Time) *message {
	return authorOf(o.arrivals, s, o.start, at)
}
