package cosmosstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/sqltext"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// outboxPath is the prefix of patch paths within an outbox.
const outboxPath = "/" + storable.TypeOutbox + "/"

// outboxMember is the stored form of an outbox. Messages are stored as strings because Cosmos DB
// would round their numbers.
type outboxMember struct {
	// Unsent is true until everything was sent. Then it is absent.
	Unsent   bool            `json:"unsent,omitempty"`
	Document string          `json:"document"`
	Messages []outboxMessage `json:"messages"`
	// Left names the messages that remain after a failed send.
	Left          []string `json:"left,omitempty"`
	ReplaySeconds int64    `json:"replaySeconds,omitempty"`
	Attempts      int      `json:"attempts,omitempty"`
	LastError     string   `json:"lastError,omitempty"`
}

type outboxMessage struct {
	Name      string `json:"name"`
	To        string `json:"to"`
	MessageID string `json:"messageId"`
	Line      string `json:"line"`
}

// createOutbox plans the outbox document. It repeats the fingerprint, so a duplicate is still
// recognised if the inbox record expires before the messages are sent.
func (l layout) createOutbox(c worker.Commit, now time.Time) planned {
	m := outboxMember{Unsent: true, Document: c.DocumentID, ReplaySeconds: int64(c.Replay / time.Second)}
	for _, s := range c.Messages {
		m.Messages = append(m.Messages, outboxMessage{s.Name, s.To, s.MessageID, string(s.Line)})
	}

	d := worker.Document{Name: storable.PartOutbox, Type: storable.TypeOutbox, Content: encoded(m)}
	if l.defaultTTL != nil {
		d.TTL = neverExpires
	}

	r := requestOf(c, d.Name, now)
	r.Hash = c.Fingerprint.Hash
	r.Parameters = &c.Fingerprint.Parameters
	r.Outbox = true
	return l.create(c, d, r, nil)
}

// outboxID returns the ID of a message's outbox document.
func outboxID(documentID string) string {
	return identity.PartDocumentID(documentID, storable.PartOutbox)
}

// unsent decodes an outbox document. now is the service's clock, or zero if unknown.
func (d document) unsent(partition string, now time.Time) (worker.Unsent, bool) {
	m := valueOf[outboxMember](d[storable.TypeOutbox])
	if stringOf(d[storable.MemberType]) != storable.TypeOutbox || len(m.Messages) == 0 {
		return worker.Unsent{}, false
	}

	u := worker.Unsent{
		Partition:  partition,
		DocumentID: m.Document,
		Replay:     time.Duration(m.ReplaySeconds) * time.Second,
		Replayed:   !m.Unsent,
		Attempts:   m.Attempts,
		ETag:       d.etag(),
		Idle:       max(0, now.Sub(d.modifiedAt())),
	}
	if m.Unsent {
		u.LastError = m.LastError
	}

	for _, s := range m.Messages {
		sending := worker.Sending{To: s.To, Name: s.Name, MessageID: s.MessageID, Line: []byte(s.Line)}
		if m.Unsent && len(m.Left) > 0 && !slices.Contains(m.Left, s.Name) {
			u.Omitted = append(u.Omitted, sending)
		} else {
			u.Messages = append(u.Messages, sending)
		}
	}

	if committed := timeOf(d.request()["committedAt"]); !committed.IsZero() && !now.IsZero() {
		u.Age = max(0, now.Sub(committed))
	}

	return u, true
}

// Pending implements [worker.Outbox].
func (s *Store) Pending(ctx context.Context, partition, documentID string) (worker.Unsent, error) {
	l, err := s.lookup(ctx, partition, documentID)
	if err != nil {
		return worker.Unsent{}, err
	}

	// Absence means that everything was sent, so a lagging replica must not establish it.
	found, err := l.current(ctx, outboxID(documentID))
	if err != nil {
		return worker.Unsent{}, err
	}
	if u, ok := found.unsent(l.partition, serviceTime(found.response.date)); ok {
		return u, nil
	}

	return worker.Unsent{}, fmt.Errorf("%w: %q has no pending outgoing messages", worker.ErrNotFound, documentID)
}

// serviceTime parses a Date header. It returns zero if the header is missing or invalid.
func serviceTime(date string) time.Time {
	t, err := http.ParseTime(date)
	if err != nil {
		return time.Time{}
	}
	return t
}

// TakeUp implements [worker.Outbox].
func (s *Store) TakeUp(ctx context.Context, u worker.Unsent) (worker.Unsent, error) {
	change := worker.Patch(outboxID(u.DocumentID), worker.Set(outboxPath+"attempts", u.Attempts+1))
	change.ETag = u.ETag
	w, err := s.changeOutbox(ctx, u, change)
	if err != nil {
		return u, err
	}

	u.Attempts++
	u.ETag = w.etag
	return u, nil
}

// Sent implements [worker.Outbox].
func (s *Store) Sent(ctx context.Context, u worker.Unsent) error {
	const unsent, left, ttl = outboxPath + "unsent", outboxPath + "left", "/" + storable.MemberTTL
	const isUnsent = sqltext.ConditionPrefix + "c.outbox.unsent = true"
	id := outboxID(u.DocumentID)
	lastError := worker.Set(outboxPath+"lastError", u.LastError)

	change := worker.Delete(id, "")
	switch {
	case len(u.Left) > 0 && u.Replayed: // a replay failed, so the relay must find it again
		change = worker.Patch(id, worker.Set(left, u.Left), lastError, worker.Set(unsent, true),
			worker.Set(ttl, int64(neverExpires/time.Second)))
	case len(u.Left) > 0:
		change = worker.Patch(id, worker.Set(left, u.Left), lastError).If(isUnsent)
	case u.Replay > 0:
		change = worker.Patch(id, worker.Remove(unsent), worker.Set(ttl, int64(u.Replay/time.Second))).If(isUnsent)
	}

	_, err := s.changeOutbox(ctx, u, change)
	if _, moved := errors.AsType[*worker.StateMovedError](err); moved {
		return nil // another replica recorded it first
	}

	return err
}

// changeOutbox applies one change to an outbox document.
func (s *Store) changeOutbox(ctx context.Context, u worker.Unsent, change worker.Change) (writeResult, error) {
	conn, err := s.connection(ctx)
	if err != nil {
		return writeResult{}, err
	}

	o := planned{Change: change, name: storable.PartOutbox}
	if err := conn.layout.planPatch(&o); err != nil {
		return writeResult{}, err
	}

	w := s.write(ctx, conn, plan{partition: u.Partition, operations: []planned{o}})
	switch {
	case w.class == done:
		return w, nil
	case w.failedOnChange():
		return w, &worker.StateMovedError{Document: change.ID, Cause: &resultError{result: w.result}}
	}

	return w, s.failed(ctx, conn, w.result)
}

var _ worker.Outbox = (*Store)(nil)

var _ worker.ExpiringStore = (*Store)(nil)

// RecordExpires implements [worker.ExpiringStore]. The container's default TTL counts only once the
// store has connected.
func (s *Store) RecordExpires(documents []worker.Document) bool {
	if s.opts.InboxRecords || len(documents) == 0 {
		return s.opts.InboxRecordTTL > 0
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return documents[0].TTL > 0 || s.current != nil && s.current.layout.defaultLifetime() > 0
}
