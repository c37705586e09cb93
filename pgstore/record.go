package pgstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// recordFormat is the version of [storedRecord]. It changes only if older releases would misjudge a
// record.
const recordFormat = 1

// A storedRecord is the record column of the inbox. Its JSON form is a stored format.
type storedRecord struct {
	Format         int                      `json:"format"`
	Key            string                   `json:"key"`
	Partition      string                   `json:"partition,omitempty"` // empty if it is the row's id
	Attempt        string                   `json:"attempt"`
	Fingerprint    *fingerprint.Fingerprint `json:"fingerprint"`
	SequenceNumber int64                    `json:"sequenceNumber,omitempty"`
	EnqueuedAt     time.Time                `json:"enqueuedAt,omitzero"`
	SessionID      string                   `json:"sessionId,omitempty"`
	Lineage        worker.Lineage           `json:"lineage,omitzero"`
	Program        string                   `json:"program,omitempty"`
	ProgramVersion string                   `json:"programVersion,omitempty"`
	Route          map[string]string        `json:"route,omitempty"`
	Outbox         bool                     `json:"outbox,omitempty"`
	Ignored        string                   `json:"ignored,omitempty"`
	Steps          []storedStep             `json:"steps,omitempty"`
	Claim          *storedClaim             `json:"claim,omitempty"`
	Erased         bool                     `json:"erased,omitempty"`
	ErasedStatus   int                      `json:"erasedStatus,omitempty"`
}

// A storedClaim is the lease of a record in progress. It begins when the row is written.
type storedClaim struct {
	Number       int             `json:"number"`
	LeaseSeconds int64           `json:"leaseSeconds"`
	DeadLettered bool            `json:"deadLettered,omitempty"`
	Awaiting     worker.Awaiting `json:"awaiting,omitempty"`
	WaitingSince time.Time       `json:"waitingSince,omitzero"`
	OnceOnly     bool            `json:"onceOnly,omitempty"`
}

// A storedStep holds its result as JSON in a string, which keeps the exact bytes.
type storedStep struct {
	Name     string `json:"name"`
	Result   string `json:"result,omitempty"`
	Within   string `json:"within,omitempty"`
	Supplied bool   `json:"supplied,omitempty"`
	Fallback bool   `json:"fallback,omitempty"`

	Shape        string    `json:"shape,omitempty"`
	InDoubtSince time.Time `json:"inDoubtSince,omitzero"`
}

// An inboxRow is a row to write.
type inboxRow struct {
	id, consumer, messageID string
	ttl                     *time.Duration // nil to keep the row
	version                 *string        // nil for a commit
	released                bool
	record                  string
	outcome, body           []byte
}

// args returns $1 to $9 of the statements that write the inbox.
func (r inboxRow) args(more ...any) []any {
	all := []any{r.id, r.consumer, r.messageID, r.ttl, r.version, r.released, r.record, r.outcome, r.body}
	return append(all, more...)
}

// The parts that those statements share.
const (
	inboxColumns = `(id, consumer, message_id, written_at, expires_at, version, released, record, outcome, body)`
	inboxValues  = `$1::text, $2::text, $3::text, clock_timestamp(), clock_timestamp() + $4::interval, $5::text,
		$6::boolean, $7::json, $8::bytea, $9::bytea`
)

// committedRow returns the row that commits c.
func (s *Store) committedRow(c worker.Commit) inboxRow {
	record := recordOf(c)
	record.Outbox = len(c.Messages) > 0
	record.Ignored = c.Ignored

	row := s.row(c, record, true)
	row.outcome = c.Outcome
	return row
}

// claimedRow returns the row that stores a claim on the message of c.
func (s *Store) claimedRow(c worker.Commit, claim worker.ClaimRecord, version string) inboxRow {
	record := recordOf(c)
	if claim.Released { // it counts as no record, and a subject may be personal data
		record.Lineage.Subject = ""
	}
	record.Claim = &storedClaim{
		Number:       claim.Number,
		LeaseSeconds: int64(claim.Lease / time.Second),
		DeadLettered: claim.DeadLettered,
		Awaiting:     claim.Awaiting,
		WaitingSince: claim.WaitingSince,
		OnceOnly:     claim.OnceOnly,
	}

	row := s.row(c, record, claim.Released && claim.Final)
	row.version = &version
	row.released = claim.Released
	if claim.Released { // it counts as no record, so nothing is compared with its body
		row.body = nil
	}
	return row
}

func (s *Store) row(c worker.Commit, record storedRecord, expires bool) inboxRow {
	row := inboxRow{
		id:        c.DocumentID,
		consumer:  asText(c.Key.Consumer),
		messageID: asText(c.MessageID),
		record:    encode(record),
	}
	if expires && s.opts.InboxRecordTTL > 0 {
		row.ttl = &s.opts.InboxRecordTTL
	}
	if s.opts.KeepBodies {
		row.body = c.Body
	}
	return row
}

func recordOf(c worker.Commit) storedRecord {
	r := storedRecord{
		Format:         recordFormat,
		Key:            c.Key.String(),
		Attempt:        c.Attempt,
		Fingerprint:    &c.Fingerprint,
		SequenceNumber: c.SequenceNumber,
		EnqueuedAt:     c.EnqueuedAt.UTC(),
		SessionID:      c.SessionID,
		Lineage:        c.Lineage,
		Program:        c.Program,
		ProgramVersion: c.ProgramVersion,
		Route:          c.Route,
	}
	if c.PartitionKey() != c.DocumentID {
		r.Partition = c.Partition
	}

	for _, s := range c.Steps {
		step := storedStep{
			Name:         s.Name,
			Result:       string(s.Result),
			Within:       s.Within,
			Supplied:     s.Supplied,
			Fallback:     s.Fallback,
			Shape:        s.Shape,
			InDoubtSince: s.InDoubtSince.UTC(),
		}
		r.Steps = append(r.Steps, step)
	}
	return r
}

// encode returns the JSON of a value that has only strings, numbers and times of this era.
func encode(v any) string {
	text, _ := json.Marshal(v) //nolint:errchkjson // see above
	return string(text)
}

// asText replaces the bytes that a text column cannot hold. No decision may depend on the result.
func asText(s string) string {
	const replacement = "\uFFFD"
	return strings.ReplaceAll(strings.ToValidUTF8(s, replacement), "\x00", replacement)
}

const (
	selectRecord = `SELECT message_id, written_at, clock_timestamp(), version, released, record, outcome, body
		FROM {schema}.inbox WHERE id = $1`

	// A commit is visible on the primary as soon as it stops waiting for the synchronous standby, so a
	// plain read can find a record that a failover would lose. Locking the row makes the read a
	// write, which is acknowledged only when the standby has everything before it.
	selectReplicatedRecord = selectRecord + ` FOR KEY SHARE`
)

// Find implements [worker.Store]. It ignores the partition.
func (s *Store) Find(ctx context.Context, _, documentID string) (worker.Record, error) {
	r, err := s.find(ctx, documentID)
	switch {
	case err != nil:
		return worker.Record{}, err
	case r == nil, r.Claim != nil && r.Claim.Released:
		return worker.Record{}, notFoundError(fmt.Sprintf("pgstore: no inbox record has the id %q", documentID))
	}
	return *r, nil
}

// find returns the record with an id, even if it is a released claim, or nil.
func (s *Store) find(ctx context.Context, id string) (found *worker.Record, err error) {
	query := func(statement string) *pgx.QueuedQuery {
		q := &pgx.QueuedQuery{SQL: s.qualify(statement), Arguments: []any{id}}
		q.QueryRow(func(row pgx.Row) (err error) {
			found, err = scanRecord(id, row)
			return err
		})
		return q
	}

	read := func(statement string) error {
		c, err := s.claimConn.acquire(ctx, id, false)
		if err != nil {
			return err
		}

		return s.callOn(c, func(c conn) error {
			err := c.transact(ctx, query(statement))
			if !s.opts.AllowReadOnly || !hasCode(err, codeReadOnly) {
				return err
			}

			// A command that only looks needs no lock, and any other fails at its journal entry.
			rollBack(c.pg(), c.guard.locks.rollback())
			return c.transact(ctx, query(selectRecord))
		})
	}

	if !s.plainReads.Load() {
		if err := read(selectReplicatedRecord); !hasCode(err, codeDenied) {
			return found, err
		}
	}

	// A role that can read but not lock cannot commit either: it belongs to a reviewer.
	err = read(selectRecord)
	s.plainReads.Store(err == nil)
	return found, err
}

// scanRecord decodes a row of [selectRecord]. It returns nil if there is none.
func scanRecord(id string, row pgx.Row) (*worker.Record, error) {
	r := worker.Record{DocumentID: id}
	var written, now time.Time
	var version *string
	var released bool
	var text []byte

	err := row.Scan(&r.MessageID, &written, &now, &version, &released, &text, &r.Outcome, &r.Content)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	r.Body = r.Content

	var stored storedRecord
	if err := json.Unmarshal(text, &stored); err != nil || stored.Format != recordFormat {
		r.Key = stored.Key
		r.Attempt = "unknown" // so that it does not pass for an unrelated document
		r.Unknown = fmt.Sprintf("format %d", stored.Format)
		return &r, nil //nolint:nilerr // the worker judges such a record
	}
	stored.copyTo(&r)

	if version == nil || stored.Claim == nil {
		r.CommittedAt = written.UTC()
		return &r, nil
	}

	lease := time.Duration(stored.Claim.LeaseSeconds) * time.Second
	r.Claim = &worker.ClaimRecord{
		Number:       stored.Claim.Number,
		Lease:        lease,
		Released:     released,
		DeadLettered: stored.Claim.DeadLettered,
		Awaiting:     stored.Claim.Awaiting,
		WaitingSince: stored.Claim.WaitingSince,
		OnceOnly:     stored.Claim.OnceOnly,
		ETag:         *version,
		Since:        written.UTC(),
		Over:         lease == 0 || now.Sub(written) > lease,
	}
	return &r, nil
}

func (stored storedRecord) copyTo(r *worker.Record) {
	r.Key = stored.Key
	r.Partition = cmp.Or(stored.Partition, r.DocumentID)
	r.Attempt = stored.Attempt
	r.Fingerprint = stored.Fingerprint
	r.SequenceNumber = stored.SequenceNumber
	r.EnqueuedAt = stored.EnqueuedAt
	r.SessionID = stored.SessionID
	r.Lineage = stored.Lineage
	r.Program = stored.Program
	r.ProgramVersion = stored.ProgramVersion
	r.Route = stored.Route
	r.Outbox = stored.Outbox
	r.Ignored = stored.Ignored
	r.Erased = stored.Erased
	r.ErasedStatus = stored.ErasedStatus

	for _, s := range stored.Steps {
		step := worker.Step{
			Name:         s.Name,
			Within:       s.Within,
			Supplied:     s.Supplied,
			Fallback:     s.Fallback,
			Shape:        s.Shape,
			InDoubtSince: s.InDoubtSince,
		}
		if s.Result != "" {
			step.Result = []byte(s.Result)
		}
		r.Steps = append(r.Steps, step)
	}
}
