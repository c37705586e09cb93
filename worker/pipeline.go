package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

// maxDifferences bounds the paths that a conflict names.
const maxDifferences = 20

// maxRunsPerPass bounds the reruns that happen without a backoff.
const maxRunsPerPass = 3

// callGrace is how long to wait for a handler or store call after its context has ended.
const callGrace = time.Second

// A Pipeline processes received messages without settling them. The worker, dead-letter review and
// dry runs share it. It is safe for concurrent use.
type Pipeline struct {
	admitter         *admission.Admitter
	manifest         *manifestGuard
	store            Store
	handler          Handler
	handlerTimeout   time.Duration
	storeTimeout     time.Duration
	looksFirst       bool
	sessions         bool
	sharesPartitions bool
	turns            *turns
	escapes          *escapeWarning
	logger           *slog.Logger
	program          string
	version          string
	claims           ClaimConfig
	outbox           Outbox // nil: the store keeps no messages
	messages         OutboxConfig
	dispatcher       *dispatcher
	pool             *supervise.Pool // nil outside of a worker
}

// NewPipeline returns a pipeline that uses the admission, timeout, claim and outbox settings of c.
func NewPipeline(c Config, s Store, h Handler) (*Pipeline, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, err
	}
	if absent(s) || absent(h) {
		return nil, errors.New("worker: a store and a handler are needed")
	}
	if err := validateHandler(h); err != nil {
		return nil, err
	}

	a, err := admission.New(c.Admission)
	if err != nil {
		return nil, err
	}

	p := &Pipeline{
		admitter:         a,
		manifest:         newManifestGuard(c, s, a),
		store:            s,
		handler:          h,
		handlerTimeout:   c.HandlerTimeout,
		storeTimeout:     c.StoreTimeout,
		looksFirst:       c.LookFirst,
		sharesPartitions: c.Sessions || c.Admission.Partition.String() != admission.PartitionSource{}.String(),
		sessions:         c.Sessions,
		turns:            &turns{partitions: map[string]*turnQueue{}},
		escapes:          &escapeWarning{logger: c.Logger, source: c.Admission.Partition},
		logger:           c.Logger,
		program:          c.Program,
		version:          c.Version,
		claims:           c.Claim,
		messages:         c.Outbox,
		dispatcher:       newDispatcher(c.Outbox, c.StoreTimeout),
	}
	p.outbox, _ = s.(Outbox)
	return p, nil
}

// Process admits a message, runs the handler, commits its effects and sends its outgoing messages.
// It settles nothing. A message that is processed twice is committed once and then judged a
// duplicate.
func (p *Pipeline) Process(ctx context.Context, m *azservicebus.ReceivedMessage) Result {
	r := p.admitVerified(ctx, m)
	r.deadLettered = m.DeadLetterReason != nil
	p.finish(ctx, r)
	return r.Result
}

// finish makes the only pass of a message that no worker will retry.
func (p *Pipeline) finish(ctx context.Context, r *progress) {
	p.pass(ctx, r, unguarded{})
	r.deadLettered = r.deadLettered || decide(facts{cause: r.Cause, triesLeft: true}) == deadLetter
	p.finalRelease(ctx, r)
	p.send(ctx, r)

	if err := p.markSent(ctx, r.sent); err != nil {
		r.Unsent = true
		r.unsentErr = err
	}
}

// A step is a part of a pass that calls the store or the handler.
type step func(context.Context, *progress)

// guards decide when a step may begin. See [guarded] for those of a worker.
type guards interface {
	store(context.Context, *progress, step)
	handler(context.Context, *progress, step)
	await(ctx context.Context, r *progress, ready <-chan struct{})
}

// unguarded begins every step immediately.
type unguarded struct{}

func (unguarded) store(ctx context.Context, r *progress, s step)   { s(ctx, r) }
func (unguarded) handler(ctx context.Context, r *progress, s step) { s(ctx, r) }

func (unguarded) await(ctx context.Context, r *progress, ready <-chan struct{}) {
	select {
	case <-ready:
	case <-ctx.Done():
		r.interrupted(context.Cause(ctx))
	}
}

// pass takes an admitted message to a result. After [progress.resume] it continues from the
// delivery's stage.
func (p *Pipeline) pass(ctx context.Context, r *progress, g guards) {
	if !r.decided() && r.stage == stageAdmitted && (p.looksFirst || len(r.earlier) > 0 || r.Message.DeliveryCount > 1) {
		g.store(ctx, r, p.lookFirst)
	}

	for runs := 1; !r.decided(); runs++ {
		p.transact(ctx, r, g)

		// The handler did not ask for these conditions, so callers of Process do not expect them.
		lost := r.Cause == CauseStateMoved && r.run != nil
		if lost && runs < maxRunsPerPass && (r.run.lostImplicitly(r.Err) || r.run.observed().unconfirmed) {
			r.resume()
		}
	}
}

// Preview admits a message and compares it with the stored record, without calling the handler or
// writing. If there is no record, the result has neither a Cause nor a Judgement.
func (p *Pipeline) Preview(ctx context.Context, m *azservicebus.ReceivedMessage) Result {
	return p.preview(ctx, m).Result
}

func (p *Pipeline) preview(ctx context.Context, m *azservicebus.ReceivedMessage) *progress {
	r := p.admitVerified(ctx, m)
	if r.decided() {
		return r
	}

	record, err := p.findRecord(ctx, r)
	if errors.Is(err, ErrNotFound) {
		return r
	}

	// Only a commit shows whether an ordinary document is in the way or is the message's target.
	blocked := m.DeadLetterReason != nil && *m.DeadLetterReason == reason.StoredHashMissing
	if err == nil && record.ordinary() && p.sharesPartitions && !blocked {
		return r
	}

	var u *Unsent
	if err == nil {
		r.Outcome = Outcome{Existing: &record}
		r.Commit.Attempt = "" // a preview has written nothing
		p.judge(r)
		u, err = p.toSend(ctx, r)
	}
	if err != nil {
		r.failed(ctx, err)
	}

	r.Unsent = u != nil && !u.Replayed
	return r
}

// Lookup returns a message's key and the record stored under it, even if the body is invalid. The
// error is a [*reason.Refusal] if the message has no key, [ErrNotFound], or a store error.
func (p *Pipeline) Lookup(ctx context.Context, m *azservicebus.ReceivedMessage) (identity.Key, Record, error) {
	key, partition, refusal := p.manifest.admitter().Key(m)
	if refusal != nil {
		return identity.Key{}, Record{}, refusal
	}
	record, err := p.find(ctx, partition, key.DocumentID())
	return key, record, err
}

// find asks the store for a record.
func (p *Pipeline) find(ctx context.Context, partition, documentID string) (Record, error) {
	return askStore(ctx, p,
		func(ctx context.Context) (Record, error) { return p.store.Find(ctx, partition, documentID) })
}

// askStore makes one store call, bounded by the store timeout.
func askStore[T any](ctx context.Context, p *Pipeline, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, p.storeTimeout)
	defer cancel()
	return supervise.Call(ctx, p.pool, callGrace, call, nil)
}

// admit validates a received message and returns the initial state of its delivery.
func (p *Pipeline) admit(m *azservicebus.ReceivedMessage) *progress {
	message, refusal := p.manifest.admitter().Admit(m)
	if refusal != nil {
		return &progress{Result: Result{Cause: CauseRefused, Reason: refusal.Reason, Detail: refusal.Detail}}
	}

	r := &progress{Result: Result{Admitted: true, Message: message, Commit: Commit{
		Key:            message.Key,
		DocumentID:     message.DocumentID,
		Attempt:        rand.Text(),
		Fingerprint:    message.Fingerprint,
		MessageID:      message.MessageID,
		SequenceNumber: message.SequenceNumber,
		EnqueuedAt:     message.EnqueuedAt,
		Partition:      message.Partition,
		Program:        p.program,
		ProgramVersion: p.version,
	}}}

	r.earlier = p.manifest.earlierLocations(m)

	path, _ := inspect(p.handler, message)
	r.setRoute(path)
	return r
}

// lookFirst spares a repeated message its handler run. The commit decides in any case.
func (p *Pipeline) lookFirst(ctx context.Context, r *progress) {
	record, err := p.findRecord(ctx, r)

	// The commit finds a record that this read missed, unless it is in an earlier location.
	if err != nil && !errors.Is(err, ErrNotFound) && (isOutage(err) || len(r.earlier) > 0) {
		r.failed(ctx, err)
		return
	}

	if err == nil {
		p.judgeFound(r, record)
	}

	// While a record blocks the message, each retry looks again: a commit that has no separate
	// inbox record would not collide with a claim.
	if !r.decided() {
		r.stage = stageReady
	}
}

// lookAfter replaces the result of a run that committed nothing if the message has a record.
func (p *Pipeline) lookAfter(ctx context.Context, r *progress) {
	record, err := p.find(ctx, r.Commit.Partition, r.Commit.DocumentID)
	switch {
	case err == nil:
		p.judgeFound(r, record)
	case !errors.Is(err, ErrNotFound):
		r.failed(ctx, err)
	}
}

// judgeFound judges the message by a record that a lookup returned, if that settles anything.
func (p *Pipeline) judgeFound(r *progress, record Record) {
	takeOver := record.Claim != nil && record.Claim.Over && p.claims.Lease > 0
	if takeOver || record.ordinary() {
		return
	}

	r.Outcome = Outcome{Existing: &record}
	p.judge(r)
}

// judge sets the result from the store's outcome.
func (p *Pipeline) judge(r *progress) {
	r.Err = nil
	r.RetryAfter = 0
	r.ArrivedHash = ""

	arrived := r.Commit
	if e := r.Outcome.Existing; e != nil {
		arrived.Route = comparableRoute(r.Message, r.Commit.Route, e.Route)
	}

	r.Judgement = Judge(arrived, r.Outcome, func(parameters fingerprint.Parameters) (fingerprint.Fingerprint, error) {
		f, err := p.admitter.Rehash(r.Message, parameters)
		r.ArrivedHash = f.Hash
		return f, err
	})
	if r.Judgement == Duplicate && p.manifest.foreign(r.Outcome.Existing) {
		r.rejectForeign()
		return
	}
	if r.Judgement.Committed() {
		r.Cause = CauseCommitted
		r.Reason = ""
		r.Detail = ""
		if e := r.Outcome.Existing; e != nil {
			r.Detail = foreign(r.Commit, *e)
		}
		return
	}

	if e := r.Outcome.Existing; r.Judgement == Conflict && e != nil {
		r.Differences = p.differences(r.Message, *e)
	}

	r.decide(CauseConflict, reasonOf(r.Judgement), describe(r.Result))
	switch r.Judgement {
	case Conflict:
		e := r.Outcome.Existing
		if source := routeMismatch(arrived.Route, e.Route); source != "" && r.ArrivedHash == e.Fingerprint.Hash {
			r.Detail = fmt.Sprintf(
				"The key %s was used for a message of type %+q, and this one has type %+q (%s) with the same body. "+
					"Nothing was changed. Send it under a new key, or discard it.",
				r.Commit.Key, e.Route[source], arrived.Route[source], source)
		}
	case InProgress:
		r.Cause = CauseInProgress
	case ClaimExpired, UnknownRecord:
		r.Cause = CauseUncertain
	case 0:
		r.Cause = CauseUncertain
		r.Detail = "The store reported neither a successful create nor a conflicting record."
	}
}

// foreign returns a warning if another program committed the message. That is correct only if this
// program has replaced it.
func foreign(c Commit, existing Record) string {
	if existing.Program == "" || c.Program == "" || existing.Program == c.Program {
		return ""
	}
	return fmt.Sprintf(
		"The program %s has processed this message, and %s makes nothing of it. Where both are at work, give each a queue of its own, or "+
			"for a copy of its messages a name of its own (WORKER_CONSUMER).",
		existing.Program,
		c.Program,
	)
}

// differences returns the paths at which a message differs from a record. It returns nil if the
// stored content does not match its own hash, because it was edited or the handler transformed it.
func (p *Pipeline) differences(m Message, e Record) []fingerprint.Difference {
	parameters := e.Fingerprint.Parameters
	arrived, err := p.admitter.Content(m, parameters)
	if err != nil {
		return nil
	}
	if stored, err := fingerprint.Compute(e.Content, parameters); err != nil || stored.Hash != e.Fingerprint.Hash {
		return nil
	}
	return fingerprint.Compare(e.Content, arrived, parameters, maxDifferences)
}
