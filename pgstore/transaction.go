package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/orderworker/orderworker/internal/inboxwrite"
	"github.com/orderworker/orderworker/internal/oncestep"
	"github.com/orderworker/orderworker/worker"
)

// A transaction is the work of one run. It opens on the handler's first call of [Tx], with one batch
// that begins, locks the partition and inserts the inbox record. A copy of the message then waits on
// that row, and a duplicate is found before the handler has done anything. A second batch commits.
//
// If the handler only queues statements, it never opens, and the commit is the only batch.
type transaction struct {
	store   *Store
	message worker.Commit
	// deadline is when the run times out.
	deadline time.Time

	// inStep is true once the handler has used the transaction in the function of a Once step.
	inStep atomic.Bool

	// opening admits one call of open at a time.
	opening sync.Mutex

	mu         sync.Mutex
	queued     []*pgx.QueuedQuery
	triedToEnd bool // the handler has tried to queue a statement that ends the transaction
	finished   bool // the handler may no longer use it
	// After an attempt to open, exactly one of these is set.
	session  *session
	existing *worker.Record
	failure  error
}

// Begin implements [worker.TxStore].
func (s *Store) Begin(ctx context.Context, c worker.Commit) worker.Tx {
	return &transaction{store: s, message: c, deadline: time.Now().Add(remaining(ctx))}
}

const (
	// keyTimeout is how long a message waits for the transaction of a copy.
	keyTimeout = 2 * time.Second
	// idleMargin is how long after the handler's deadline the server ends the transaction of a
	// frozen worker, and so frees its locks. It leaves time for the commit.
	idleMargin = 15 * time.Second
)

// insertRecord takes the key, unless it has a record other than a released claim. It locks that
// record, as [selectReplicatedRecord] does.
const insertRecord = `INSERT INTO {schema}.inbox AS inbox ` + inboxColumns + ` VALUES (` + inboxValues + `)
	ON CONFLICT (id) DO UPDATE SET ` + inboxColumns + ` = (` + inboxValues + `) WHERE inbox.released`

const updateRecord = `UPDATE {schema}.inbox SET ` + inboxColumns + ` = (` + inboxValues + `) WHERE id = $1`

var (
	errEndedByHandler = invalidEffects("tried to end its transaction with a statement such as COMMIT or ROLLBACK, " +
		"instead of returning or using a savepoint")
	errInStep = invalidEffects("used its transaction inside a Once step. A rerun would skip the step and lose that " +
		"SQL: return a result from the step, and run the SQL after it")
	errMadeReadOnly = invalidEffects("made its transaction read-only, although the commit has to write")
	errDuplicate    = errors.New("pgstore: the message's key has an inbox record")
	errFinished     = fmt.Errorf("pgstore: the handler's run has ended: %w", pgx.ErrTxClosed)
)

// open returns the handler's view of the transaction, which it opens on the first call.
func (t *transaction) open(ctx context.Context) (pgx.Tx, error) {
	t.opening.Lock()
	defer t.opening.Unlock()

	if tx, err := t.opened(); tx != nil || err != nil {
		return tx, err
	}

	ctx, cancel := context.WithDeadline(ctx, t.deadline)
	defer cancel()
	session, existing, err := t.connect(ctx)

	t.mu.Lock()
	late := t.finished
	if !late {
		t.session = session
		t.existing = existing
		t.failure = err
	}
	t.mu.Unlock()

	if late && session != nil {
		session.close()
	}
	return t.opened()
}

// opened returns the result of the attempt to open, or nothing if there has been none.
func (t *transaction) opened() (pgx.Tx, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	switch {
	case t.finished:
		return nil, errFinished
	case t.existing != nil:
		return nil, errDuplicate
	case t.session != nil:
		return &handlerTx{session: t.session, tx: t.session.tx, noteStep: t.noteStep}, nil
	}
	return nil, t.failure
}

// connect begins the transaction, or returns the record that is in its way.
func (t *transaction) connect(ctx context.Context) (opened *session, existing *worker.Record, err error) {
	leave, err := t.enter(ctx, openTransaction)
	if err != nil {
		return nil, nil, err
	}

	begin := func() (err error) {
		opened, existing, err = t.begin(ctx)
		return err
	}

	unprotect := func() {}
	if t.message.Claim == nil {
		err = begin()
	} else {
		unprotect, err = t.store.claimConn.protect(ctx, t.message.DocumentID, begin)
	}
	if opened == nil {
		leave()
		return nil, existing, err
	}

	opened.closed = func() {
		unprotect()
		leave()
	}
	return opened, nil, nil
}

// begin takes a connection and the message's key.
func (t *transaction) begin(ctx context.Context) (*session, *worker.Record, error) {
	s := t.store
	c, err := s.acquire(ctx, openTransaction)
	if err != nil {
		return nil, nil, err
	}

	session := &session{store: s, conn: c}
	hasKey, err := t.sendOpening(ctx, session)
	if err == nil && hasKey {
		session.escapes = c.guard.escapes()
		c.guard.armed.Store(true)
		return session, nil, nil
	}
	defer c.release()

	var existing *worker.Record
	if err == nil {
		existing, err = t.readExisting(ctx, c)
	}
	if err != nil {
		return nil, nil, s.failed(err)
	}
	return nil, existing, nil
}

// sendOpening sends the opening batch, and reports whether the message has its key: it holds a
// claim, or has inserted the inbox record. Only the store's own timeout ends the wait for a lock,
// whatever limits the role has.
func (t *transaction) sendOpening(ctx context.Context, session *session) (hasKey bool, err error) {
	s := t.store

	var b pgx.Batch
	b.BeginTx(pgx.TxOptions{IsoLevel: s.opts.Isolation, CommitQuery: retireQuery})
	session.conn.guard.locks.queueListing(&b)
	t.lockPartition(&b, func() {
		b.Queue(selectOpening, milliseconds(t.lockTimeout(ctx)), "0", milliseconds(time.Until(t.deadline)+idleMargin)).
			Query(func(rows pgx.Rows) error {
				session.writable = rows.Next() && string(rows.RawValues()[0]) == "off"
				return nil
			})
	})

	hasKey = t.message.Claim != nil
	if !hasKey {
		b.Queue(s.qualify(insertRecord), s.committedRow(t.message).args()...).Exec(func(tag pgconn.CommandTag) error {
			hasKey = tag.RowsAffected() > 0
			return nil
		})
	}
	b.Queue(selectOpened)

	results := session.conn.SendBatch(ctx, &b)
	session.tx = results.Tx()
	err = results.Close()
	return hasKey, err
}

// lockTimeout returns how long to wait for the partition and the key. Waiting for a partition is
// the normal way to take turns, so it may take longer.
func (t *transaction) lockTimeout(ctx context.Context) time.Duration {
	half := remaining(ctx) / 2
	if t.partitioned() {
		return half
	}
	return min(keyTimeout, half)
}

func (t *transaction) partitioned() bool { return t.message.PartitionKey() != t.message.DocumentID }

// lockPartition adds limit's statement and the lock of a declared partition. Every transaction
// takes that before the key, so two of them cannot deadlock on those.
func (t *transaction) lockPartition(b *pgx.Batch, limit func()) {
	if !t.partitioned() {
		limit()
		return
	}

	o := t.store.opts
	queuePartitionLock(b, o.Isolation, lockKey(o.Schema, t.message.Partition), limit)
}

// readExisting reads the record that the opening batch has locked. It commits, so that the answer
// waits for the standby.
func (t *transaction) readExisting(ctx context.Context, c conn) (existing *worker.Record, err error) {
	id := t.message.DocumentID

	var b pgx.Batch
	b.Queue(t.store.qualify(selectRecord), id).QueryRow(func(row pgx.Row) (err error) {
		existing, err = scanRecord(id, row)
		return err
	})
	b.Queue(selectDurably)
	b.Queue("COMMIT")

	err = c.confirmed(c.SendBatch(ctx, &b).Close())
	if err == nil && existing == nil {
		err = inboxwrite.ErrKeyChanged
	}
	return existing, err
}

// noteStep records a use inside a Once step, which fails the run when it ends. An error now would
// fail the step, perhaps after its call, and the call would be repeated.
func (t *transaction) noteStep(ctx context.Context) {
	if oncestep.Name(ctx) != "" {
		t.inStep.Store(true)
	}
}

// queue adds a statement for the commit.
func (t *transaction) queue(sql string, args []any) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.finished {
		return errFinished
	}
	if endsTransaction(sql, false) { // pgx sends several statements in one text only without escapes
		t.triedToEnd = true
		return errEndsTransaction
	}

	t.queued = append(t.queued, &pgx.QueuedQuery{SQL: sql, Arguments: args})
	return nil
}

// addQueued adds the handler's queued statements, which come last in a commit.
func (t *transaction) addQueued(b *commitBatch) {
	b.firstQueued = b.Len()
	for _, q := range t.queued {
		b.Queue(q.SQL, q.Arguments...)
	}
}

// Finish implements [worker.Tx].
func (t *transaction) Finish(e worker.Effects, err error) worker.TxState {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finished = true

	state := worker.TxState{
		Used:     t.session != nil || len(t.queued) > 0,
		Open:     t.session != nil,
		Existing: t.existing,
		Err:      t.failure,
	}
	if t.session != nil {
		state.Err = t.store.judgeRun(t.session.end(), e, err)
	}
	if t.triedToEnd {
		state.Err = errEndedByHandler
	}
	if t.inStep.Load() {
		state.Err = errInStep
	}

	if _, rejected := errors.AsType[*worker.RejectError](err); rejected && state.Err == nil && t.message.Claim != nil {
		state.Used = len(t.queued) > 0 || t.session != nil && t.session.mayHaveWritten()
	}
	return state
}

// Commit implements [worker.Tx].
func (t *transaction) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	s := t.store
	if t.session != nil {
		return t.commitOpen(ctx, c)
	}

	leave, err := t.enter(ctx, programQuery)
	if err != nil {
		return worker.Outcome{}, err
	}
	defer leave()
	return s.commit(ctx, c, t)
}

func (t *transaction) commitOpen(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if err := checkCommit(c); err != nil {
		return worker.Outcome{}, err
	}
	defer t.session.close()

	o, err := inboxwrite.Replace(ctx, inboxwrite.OpenCommit, c, t.store.find, func(claim worker.ClaimRecord) error {
		return t.session.commit(func(conn conn) error { return t.sendCommit(ctx, conn, c, claim.ETag) })
	})
	o.Calls++ // the opening batch
	return o, err
}

// sendCommit commits the open transaction. If c has a claim with another version, the transaction
// stays open: a renewal may have had no response, and a rerun could repeat an external call.
func (t *transaction) sendCommit(ctx context.Context, conn conn, c worker.Commit, version string) error {
	s, row := t.store, t.store.committedRow(c)

	var own pgx.Batch
	switch {
	case c.Claim != nil:
		own.Queue(s.qualify(writeRecord), row.args(version)...)
	case len(row.outcome) > 0 || row.record != s.committedRow(t.message).record:
		own.Queue(s.qualify(updateRecord), row.args()...)
	}
	s.queueOutbox(&own, c)

	b := commitBatch{open: t.session, asStore: own.Len() > 0}
	b.limit(ctx, selectLimits)
	if c.Claim != nil {
		b.Queue(`SAVEPOINT orderworker_commit`)
	}
	if b.asStore {
		b.Queue(selectAsStore)
		b.QueuedQueries = append(b.QueuedQueries, own.QueuedQueries...)
		b.Queue(selectAsHandler)
	}
	t.addQueued(&b)

	err := s.send(ctx, conn, &b)
	if errors.Is(err, inboxwrite.ErrKeyTaken) {
		if _, err := conn.Exec(ctx, `ROLLBACK TO orderworker_commit`); err != nil {
			return s.failed(err)
		}
	}
	return err
}

// Close implements [worker.Tx].
func (t *transaction) Close() {
	t.mu.Lock()
	t.finished = true
	session := t.session
	t.mu.Unlock()

	if session != nil {
		session.close()
	}
}

// enter waits in the process for the message's partition. Open transactions go to the server one at
// a time. Queued statements hold the lock for less than a round trip, so several go at once.
func (t *transaction) enter(ctx context.Context, why purpose) (leave func(), err error) {
	if !t.partitioned() {
		return func() {}, nil
	}

	places := 1
	if why == programQuery {
		places = max(1, t.store.pool.budget.size/2)
	}
	return t.store.partitions.enter(ctx, queueName{t.message.Partition, why}, places, t.lockTimeout(ctx))
}
