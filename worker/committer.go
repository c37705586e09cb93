package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/internal/drain"
)

// A Request is a unit of work that does not come from a queue, such as an HTTP request.
type Request struct {
	// Caller is the authenticated client. It scopes Key, so clients can neither read nor block each
	// other's requests. It is required; use a constant if there is only one client.
	Caller string
	// Key is the caller's idempotency key. Caller and Key together may have 1,016 bytes. It is
	// required unless a [Router] ignores the request.
	Key string
	// Operation identifies the action and its target, such as "POST /orders/7/cancel". It is
	// compared along with Body. The handler sees it as the message's Subject.
	Operation string
	// Body is the content. It may be empty.
	Body []byte
	// Digest, if not empty, is compared in place of Body. Set it when retries differ, as multipart
	// boundaries and webhook timestamps do. Body may then be anything within the size limit. A
	// request with a Digest never matches one without: the error is [ErrKeyReused].
	Digest []byte

	// ContentType, SessionID and Properties are passed to the handler and the partition source, and
	// are not compared. SessionID does not order requests.
	ContentType string
	SessionID   string
	Properties  map[string]any

	// Exchange, if not nil, holds the request's events back until it is passed to
	// [Committer.Report], which adds the HTTP response to them.
	Exchange *Exchange
}

// A Response is the result of a successful [Committer.Commit].
type Response struct {
	// Outcome is the [Effects.Outcome] of the run that committed the request.
	Outcome []byte
	// Repeated is true if an earlier or concurrent request with this key was committed instead.
	Repeated bool
	// Unsent is true if outgoing messages are committed but left to the relay.
	Unsent bool
	// Stale is true if [Effects.Version] was outdated, so only the key was recorded, without
	// Outcome.
	Stale bool
	// Ignored is the handler's code if it returned [Ignore], or if [Change.OrIgnore] applied. The
	// key stays unused then, unless a claimed handler may have made an external call.
	Ignored string
	// Erased is true for a repeat whose Outcome an operator has erased.
	Erased bool
	// ErasedStatus is the HTTP status of an erased request whose response had neither body nor
	// headers, and otherwise zero.
	ErasedStatus int
}

// A Committer applies requests with the guarantee that a [Worker] gives messages: a handler's
// documents, changes and outgoing messages are committed atomically, once per key. It is safe for
// concurrent use.
type Committer struct {
	pipeline *Pipeline
	reporting
	codes responseCodes
	// closing retries the claims of requests that did not come through [Serve]. Close begins it,
	// by calling stop.
	closing *drain.Drain
	stop    func()
}

// NewCommitter returns a Committer that writes to s. It can share c and s with a [Worker]. Of
// c.Admission it uses Consumer, Partition, Content and the body size limit. It does no I/O.
func NewCommitter(c Config, s Store) (*Committer, error) {
	c = c.withDefaults()
	c.LookFirst = true // a repeat gets the stored outcome, whatever the handler would decide now

	closing := drain.New()
	committer := &Committer{closing: closing, stop: sync.OnceFunc(func() { closing.Begin(releaseTime) })}

	p, err := newPipeline(c, s, pools{}, func(e Event) { committer.observers.observe(e) })
	if err != nil {
		return nil, err
	}

	p.manifest.cannotConfirm = true
	committer.pipeline = p
	committer.reporting, err = newReporting(p, c.Manifest.Source)
	if err != nil {
		return nil, err
	}

	p.manifest.warnIfAbsent()
	return committer, nil
}

// Run relays unsent messages until ctx ends, and then closes c and the sender. It is required
// unless a [Worker] with the same container and destinations is always running.
func (c *Committer) Run(ctx context.Context) {
	defer c.pipeline.outboxes.close()
	defer c.Close()

	c.pipeline.leases.grace.Start()

	// A request fails unless its pacer soon has a token for it. The relay has a separate pacer, as
	// a worker's messages do, so that its backlog gives way to requests and takes none of their
	// tokens.
	relay := outboxRelay{
		outboxes:    c.pipeline.outboxes,
		pacer:       &pace.Pacer{OnThrottle: c.pipeline.pacer.OnThrottle},
		concurrency: c.pipeline.config.Concurrency,
		observe:     c.observers.observe,
		oldest:      &unsentAge{},
	}
	relay.run(ctx)
	<-ctx.Done()
}

// Close tries for up to two seconds to release the claims that a store outage has left; the rest
// run out. It also logs the last minute's response counts. Without [Committer.Run], call it before
// closing the store. It closes neither the store nor the sender, which a [Worker] may share, and
// may be called more than once.
func (c *Committer) Close() {
	c.stop()
	c.closing.Wait()
	c.closing.End()

	c.logs.responses.close()
}

// Commit runs h for a new request, commits its effects and sends its messages. For a repeated
// request it returns the stored outcome. If a document that h read changes before the commit, h
// runs again, for up to [Config.HandlerTimeout]. With claims, the end of ctx has no effect once the
// key is claimed.
//
// Sending ends with the deadline of ctx, and the relay sends the rest.
//
// The error is [ErrKeyReused], [ErrRequestInProgress], [ErrRequestInDoubt], a [*reason.Refusal] for
// an invalid request, a [*RejectError] from the handler, or a [*FailedError]. After any other error
// the request may or may not be committed, and the caller should retry with the same key. With
// claims, also test the error for [ErrUncommittedCall].
func (c *Committer) Commit(ctx context.Context, request Request, h Handler) (Response, error) {
	if err := request.check(h); err != nil {
		return Response{}, err
	}

	r := c.newRequest()
	ctx, report := c.begin(ctx, r, request.Exchange)
	if err := c.register(ctx, request); err != nil {
		c.pipeline.leases.grace.note(ctx, err)
		report(storeFailed(ctx, err, 0), EventRequestFailed)
		return Response{}, err
	}

	r.commit(ctx, request.message(), request.handlerFor(h))
	rewordKeyRefusal(&r.t.result)
	if err := r.finish(ctx, cmp.Or(serverDrain(ctx), c.closing)); err != nil {
		c.observers.observe(Event{Kind: EventUnrecorded, DocumentID: r.t.commit.DocumentID, Err: err})
	}

	response, res, err := r.conclude()
	report(res, requestEvent(response, err))
	return response, err
}

// register checks the manifest, unless the request has no key and so cannot be stored.
func (c *Committer) register(ctx context.Context, request Request) error {
	if identity.Blank(request.Key) {
		return nil
	}
	return c.pipeline.manifest.register(ctx)
}

func (c *Committer) newRequest() *request {
	r := &request{sending: sending{outboxes: c.pipeline.outboxes}}
	r.t.pipeline = c.pipeline
	return r
}

// check returns the errors that admission cannot report.
func (r Request) check(h Handler) error {
	switch {
	case isNil(h):
		return errors.New("worker: Commit: handler is nil")
	case identity.Blank(r.Caller):
		return errors.New("worker: Commit: Request.Caller is required to scope the key")
	}

	return validateHandler(h)
}

// message converts the request for admission. It is keyed like a CloudEvent: an ID that is unique
// within a source.
func (r Request) message() *azservicebus.ReceivedMessage {
	key := identity.Key{Kind: identity.CloudEvent, Source: "request:" + r.Caller, Value: r.Key}

	return &azservicebus.ReceivedMessage{
		Subject:               &r.Operation,
		Body:                  r.Body,
		ContentType:           &r.ContentType,
		SessionID:             &r.SessionID,
		ApplicationProperties: r.Properties,
		EnqueuedTime:          new(time.Now()),
		RawAMQPMessage: &azservicebus.AMQPAnnotatedMessage{
			Properties: &azservicebus.AMQPAnnotatedMessageProperties{MessageID: key},
			Footer:     map[any]any{body.DigestAnnotation: r.Digest},
		},
	}
}

// handlerFor wraps h so that it always writes an inbox record, and so that a key that is reused for
// another operation is a conflict. For that it routes by the operation, because routed types are
// recorded and compared. The operation is hashed, since recorded types are truncated.
func (r Request) handlerFor(h Handler) Handler {
	recorded := Wrap(h, HandlerFunc(func(ctx context.Context, m Message) (Effects, error) {
		effects, err := h.Handle(ctx, m)
		effects.withoutRecord = false
		return effects, err
	}))

	operation := fmt.Sprintf("%x", sha256.Sum256([]byte(r.Operation)))
	return Route(func(Message) string { return operation }, map[string]Handler{operation: recorded}, RejectUnknown)
}

// Read runs h for a request that changes nothing, and returns its [Effects.Outcome], which may have
// any size. The handler reads the request's partition as it would in [Committer.Commit]. Each read
// is current, but several are not one snapshot.
//
// A request without a partition is refused only if h reads a document or calls [Query]. Its
// [Message.Partition] is empty, and its [Tx] locks nothing. [QueryAll] lists every partition.
//
// Nothing is stored, and request.Key is not used. Any effect other than an outcome is a
// [*FailedError], and statements in a [Tx] are rolled back. Other errors are as for Commit.
func (c *Committer) Read(ctx context.Context, request Request, h Handler) (Response, error) {
	request.Key = rand.Text() // no record can be in the way
	if err := request.check(h); err != nil {
		return Response{}, err
	}

	r := c.newRequest()
	ctx, report := c.begin(ctx, r, request.Exchange)

	reader := &readOnly{inner: h}
	res := r.read(ctx, request.message(), reader)
	if res.cause == CauseIgnored && res.reason == readCode {
		report(&result{}, EventRequestRead)
		return Response{Outcome: reader.outcome}, nil
	}

	response, err := r.responseOf(res)
	report(res, requestEvent(response, err))
	return response, err
}

// readCode cannot be the code of a handler's own [Ignore], which has only letters and digits.
const readCode = "(read)"

var errNotReadOnly = errors.New("the handler of a read returned documents, changes or messages. " +
	"Return only an outcome, or commit the request")

// readOnlyKey marks the context of a read's handler.
type readOnlyKey struct{}

// readOnly keeps its handler's outcome, and then ignores the request, so that nothing is stored.
type readOnly struct {
	inner   Handler
	outcome []byte
}

func (r *readOnly) Handle(ctx context.Context, m Message) (Effects, error) {
	e, err := r.inner.Handle(context.WithValue(ctx, readOnlyKey{}, true), m)
	switch {
	case err != nil, e.ignored != "":
		return e, err
	case len(e.Documents)+len(e.Changes)+len(e.Messages) > 0:
		return Effects{}, errNotReadOnly
	}

	r.outcome = e.Outcome
	return Effects{ignored: readCode}, nil
}
