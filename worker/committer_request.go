package worker

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/internal/consumer"
	"github.com/orderworker/orderworker/worker/internal/drain"
	"github.com/orderworker/orderworker/worker/internal/supervise"
	"github.com/orderworker/orderworker/worker/reason"
)

var errOverloaded = errors.New("the request was not begun, because the store keeps throttling earlier ones; " +
	"raise its throughput if this persists")

// A request drives the transaction of one [Request] and turns its result into a response, as a
// [job] does for a message. It belongs to one goroutine.
type request struct {
	t       transaction
	sending sending
}

// commit admits the request and makes its passes.
func (r *request) commit(ctx context.Context, m *azservicebus.ReceivedMessage, h Handler) {
	t := &r.t
	t.admit(m, h)

	switch {
	case t.refused():
	case t.unkeyedRun == nil && !pace.From(ctx).Admit(ctx, t.commit.Partition):
		t.failBeforePass(ctx, &UnavailableError{Cause: errOverloaded, RetryAfter: pace.ClientPatience})
	case t.need.needed():
		// A client that disconnects must not interrupt an external call and leave its claim in
		// doubt.
		r.passWithRetries(context.WithoutCancel(ctx), requestGate{t: t, caller: ctx})
	default:
		r.passWithRetries(ctx, openGate{})
	}
}

// passWithRetries retries a lost race, and the commit of a claimed result, which exists only in
// this process. Every other retry is left to the caller.
func (r *request) passWithRetries(ctx context.Context, g consumer.Gate) {
	t := &r.t
	deadline := time.Now().Add(t.pipeline.config.HandlerTimeout)
	pause := backoff.Policy{Base: 20 * time.Millisecond, Max: 2 * time.Second}

	for try := 0; ; try++ {
		t.pass(ctx, g)

		cause := t.result.cause
		locked := cause == CauseInProgress && t.stage.prepared() // see [ErrLocked]
		lostRace := cause == CauseStateMoved
		resultAtRisk := (cause == CauseUnavailable || locked) && t.mayHoldClaim()

		again := lostRace || resultAtRisk
		if !again || time.Now().After(deadline) || !backoff.Sleep(ctx, pause.Wait(try)) {
			return
		}
	}
}

// finish finishes the transaction and sends its outbox. d is as in [transaction.finish]. The
// error means that sent messages could not be marked as sent.
func (r *request) finish(caller context.Context, d *drain.Drain) error {
	// A client that disconnects does not delay the messages, but a deadline is kept.
	ctx := context.WithoutCancel(caller)
	if deadline, ok := caller.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}

	r.t.finish(ctx, d)
	r.sending.send(ctx, &r.t.commit, r.t.message.ReplyTo, &r.t.result)
	return r.sending.markSent(ctx)
}

// read runs h once, without a lookup, a turn or a claim. The result is not nil, because h has
// nothing to commit.
func (r *request) read(ctx context.Context, m *azservicebus.ReceivedMessage, h *readOnly) *result {
	t := &r.t
	t.admit(m, h)

	var res *result
	switch {
	case t.refused():
		return &t.result
	case t.unkeyedRun != nil:
		res = t.runUnkeyed(ctx, openGate{})
	default:
		t.lookedUp()
		res = t.runHandler(ctx, nil)
	}

	if errors.Is(res.err, errNotReadOnly) {
		return res.as(CauseInvalidEffects, reason.InvalidEffects, res.detail)
	}
	return res
}

// conclude returns the response, the result for the request's event, and the error for its caller.
// If the request has failed after an external call, the last two say so.
func (r *request) conclude() (Response, *result, error) {
	t, calls := &r.t, r.t.need.calls
	res := new(t.result)
	response, err := r.responseOf(res)

	called := len(calls.Steps) > 0 || calls.InDoubt()
	if err == nil || !called || res.cause == CauseInProgress {
		return response, res, err
	}

	awaiting := t.need.awaiting(res)
	if awaiting != AwaitingNothing {
		err = fmt.Errorf("%w; %w", err, ErrUncommittedCall)
	}

	res.detail = strings.TrimSpace(describeCalls(calls, t.commit.DocumentID, awaiting) + " " + res.detail)
	return response, res, err
}

// responseOf returns what a [Committer] returns for a result.
func (r *request) responseOf(res *result) (Response, error) {
	c, committed, unsent := &r.t.commit, res.cause == CauseCommitted, r.sending.unsent != nil

	switch existing := res.outcome.Existing; {
	case committed && existing != nil, res.judgement == Incomplete: // the application may delete documents later
		return Response{
			Outcome:      existing.Outcome,
			Repeated:     existing.Attempt != c.Attempt && !slices.Contains(r.t.formerAttempts, existing.Attempt),
			Unsent:       unsent,
			Stale:        existing.Stale,
			Ignored:      existing.Ignored,
			Erased:       existing.Erased,
			ErasedStatus: existing.ErasedStatus,
		}, nil
	case res.judgement == Stale:
		return Response{Stale: true}, nil
	case committed:
		return Response{Outcome: c.Outcome, Unsent: unsent, Ignored: c.Ignored}, nil
	case res.cause == CauseIgnored:
		return Response{Ignored: res.reason}, nil
	}

	return Response{}, errorOf(res, r.t.pipeline.txs != nil)
}

// A requestGate ends a claimed request whose caller has gone, but only until the request has begun.
// After that its result must be recorded, whether or not the caller waits for it.
type requestGate struct {
	openGate

	t      *transaction
	caller context.Context //nolint:containedctx // the steps run under another context, which never ends
}

func (g requestGate) begun() bool { return g.t.mayHoldClaim() || g.t.runs > 0 }

// Cutoff returns a channel that is closed once the server's shutdown forbids a run. A request that
// has begun gets half the drain, because its caller may never retry.
func (g requestGate) Cutoff() <-chan struct{} {
	if g.begun() {
		return g.Drain().Halfway()
	}
	return g.Drain().Begun()
}

func (g requestGate) Drain() *drain.Drain { return serverDrain(g.caller) }

func (g requestGate) Handler(ctx context.Context, step func()) error {
	if err := context.Cause(g.caller); err != nil && !g.begun() {
		return err
	}
	if supervise.Closed(g.Cutoff()) {
		return ErrStopping
	}
	return g.openGate.Handler(ctx, step)
}

func (g requestGate) Queue(ctx context.Context, ready <-chan struct{}) error {
	if !g.begun() {
		ctx = g.caller
	}

	select {
	case <-ready:
		return nil
	case <-g.Cutoff():
		return ErrStopping
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// sourceSent is the entry of [Commit.Route] that holds the hash of a [sentBody]. The hash is kept
// among the routed types because earlier releases skip an unknown entry there and preserve it. They
// would drop a new member of the record.
const sourceSent = "sent"

// A sentBody is the body of an HTTP request as its client sent it. The request's fingerprint also
// depends on the names of its wildcards and on its Compare function, which a deployment may change.
// Earlier releases compare only that, so a record has both hashes, and either proves a repeat.
//
// The zero value is that of any other message, and matches no record.
type sentBody struct {
	hash string
	// partsDigest is empty unless the body is multipart.
	partsDigest []byte
}

func sentBodyOf(m *Message, content admission.Content) sentBody {
	request := body.HTTPOf(m.ApplicationProperties)
	switch {
	case request == nil:
		return sentBody{}
	case request.PartsDigest != nil:
		return sentBody{hash: hex.EncodeToString(request.PartsDigest), partsDigest: request.PartsDigest}
	}

	asJSON, _ := fingerprint.NewParameters(fingerprint.FormJSON, nil, nil) // constant and valid
	f, err := fingerprint.Compute(bytes.TrimPrefix(request.Sent, []byte("\uFEFF")), asJSON)
	if err != nil || content == admission.Bytes {
		asBytes, _ := fingerprint.NewParameters(fingerprint.FormBytes, nil, nil) // constant and valid
		f, _ = fingerprint.Compute(request.Sent, asBytes)                        // accepts any bytes
	}
	return sentBody{hash: f.Hash}
}

// matches reports whether r was stored for a request with this body. m is the request's message.
func (s sentBody) matches(r *Record, m *Message) bool {
	if s.hash == "" || r.Fingerprint == nil {
		return false
	}
	if stored, ok := r.Route[sourceSent]; ok {
		return stored == s.hash
	}

	// An earlier release has stored only the fingerprint. It can be recomputed unless it is the
	// result of a Compare function.
	content, multipart := m.Body, s.partsDigest != nil
	if multipart {
		content = s.partsDigest
	}

	f, err := fingerprint.Compute(content, r.Fingerprint.Parameters)
	return err == nil && f.Hash == r.Fingerprint.Hash && multipart == (f.Parameters.Part == fingerprint.PartDigest)
}
