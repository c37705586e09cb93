// Package workerhttp serves a [worker.Handler] over HTTP, once per idempotency key. It follows the
// IETF draft "The Idempotency-Key HTTP Header Field", and also serves webhooks that bring their own
// key.
//
//	api := workerhttp.API{Committer: env.Committer, Authenticate: workerhttp.BearerToken("shop", token)}
//	env.Handle("POST /stores/{store}/orders", api.Commit(worker.Typed(place)))
//	env.Handle("GET /stores/{store}/orders/{orderId}", api.Read(worker.Typed(show)))
//
// A handler sees the request as a message. It returns its response with [Respond], and declines
// with [Reject]. It finds the parts of the request in these places:
//
//   - The JSON body is the message's body. An empty body is {}.
//   - The wildcards of the route's pattern are added to that body as string members, so
//     [worker.Typed] and a partition source such as body:/store find them. The body may not
//     contradict them. They are also properties of the message, and {sessionId} is its session ID.
//   - [worker.ByProperty] and a partition source such as property:X-Shop find the header that they
//     name, unless it is named like a credential or has two different values.
//   - [Caller], [Query] and [Parts] return the rest. The caller is also the property "caller".
//
// Because a wildcard is a string, the partition source verbatim:body:/id puts GET /todos/7 and a
// POST with the body {"id":7} into different partitions. The prefixes number: and string: convert
// both to one value.
//
// Errors are answered as application/problem+json (RFC 9457), with a reason code in the member
// "code". A client must retry with the same key, since its request may be committed, if it gets:
//
//   - no response;
//   - a response with the header Retry-After;
//   - a 5xx response that is neither application/problem+json nor a replay. A proxy sends those, as
//     502, 503 or 504, when a replica stops or is slow.
//
// Each response is reported as an event of the [worker.Committer], with its route and status.
package workerhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/worker"
)

const (
	defaultMaxBytes = 256 << 10
	defaultTimeout  = 30 * time.Second
)

// An API holds the settings of a group of routes. Committer and Authenticate are required.
type API struct {
	// Committer commits the requests. In a program it is app.Env's.
	Committer *worker.Committer
	// Authenticate identifies the caller. Keys are scoped to the caller, so clients can neither read
	// nor block each other's requests.
	Authenticate Authenticator

	// Key says where a request's key is: "header:NAME", or "body:POINTER" for a string or number at
	// a JSON pointer. The default is "header:Idempotency-Key".
	Key string
	// Compare returns what must be equal in a repeat, besides the method and URL. Set it if a
	// sender's retries differ, for example in a timestamp. By default the body is compared: JSON by
	// content, and multipart apart from its boundary.
	//
	// With Compare, a body need not be a JSON object. To accept a form or an array, return the
	// argument, and parse the message's body in the handler.
	//
	// A request that is repeated unchanged is still replayed after a deployment has changed Compare
	// or renamed a wildcard. A retry that differs is answered with 422 if its first request was
	// committed before Compare was set.
	Compare func(body []byte) []byte

	// MaxBytes limits the body. The default is 256 KiB.
	MaxBytes int64
	// Timeout is the longest wait for a response, unless the request's context has an earlier
	// deadline. The default is 30 seconds.
	Timeout time.Duration

	// Documentation is the URL of a page that explains the API's keys and errors to clients. Error
	// responses link to it, as the draft recommends.
	Documentation string
}

// Commit returns a handler that runs h once per key and commits its effects. A repeat gets the
// first response, with the header "Idempotent-Replayed: true".
//
// A repeat must have the same method, URL and body, and the same value in any header that a router
// reads. Otherwise it is answered with 422. The queue's hash settings, such as WORKER_HASH_IGNORE,
// do not apply; see [API.Compare]. Without claims, concurrent repeats may each run h. One run is
// committed, and all get its response.
//
// A key belongs to its caller, and in Cosmos DB also to its partition. It is remembered for as long
// as its inbox record exists.
//
// The result has a Validate method, which a program calls at startup. While that fails, every
// request is answered with 500.
func (a API) Commit(h worker.Handler) http.Handler { return newEndpoint(a, h, true) }

// Read is like [API.Commit] for a route that changes nothing, such as a GET route. It needs no key,
// and runs h for every request; see [worker.Committer.Read].
func (a API) Read(h worker.Handler) http.Handler { return newEndpoint(a, h, false) }

// An endpoint serves one route.
type endpoint struct {
	api     API
	handler worker.Handler
	commits bool
	key     keySource
	invalid error
}

func newEndpoint(a API, h worker.Handler, commits bool) *endpoint {
	a.MaxBytes = cmp.Or(a.MaxBytes, defaultMaxBytes)
	a.Timeout = cmp.Or(a.Timeout, defaultTimeout)
	key, err := parseKeySource(a.Key)

	faults := []error{err}
	require := func(ok bool, text string) {
		if !ok {
			faults = append(faults, errors.New(text))
		}
	}
	require(a.Committer != nil, "API.Committer is nil")
	require(a.Authenticate != nil,
		"API.Authenticate is nil. BearerToken and Signature return nil for an empty secret: is its variable set?")
	require(a.MaxBytes > 0 && a.Timeout > 0, "API.MaxBytes or API.Timeout is negative")
	require(a.Documentation == "" || isLink(a.Documentation),
		"API.Documentation is not an absolute URL, such as https://example.com/docs/errors")
	require(h != nil, "the handler is nil")
	if v, ok := h.(interface{ Validate() error }); ok {
		faults = append(faults, v.Validate())
	}

	e := &endpoint{api: a, handler: h, commits: commits, key: key}
	if err := errors.Join(faults...); err != nil {
		e.invalid = fmt.Errorf("workerhttp: %w", err)
	}

	// The sender of a webhook chooses where its key is.
	if commits && a.Key != "" && !strings.EqualFold(a.Key, "header:Idempotency-Key") {
		e.api.Authenticate = markingWebhooks(a.Authenticate, key)
	}
	return e
}

// Validate reports all errors in the endpoint's configuration.
func (e *endpoint) Validate() error { return e.invalid }

func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out := &responder{w: w, api: &e.api, route: r.Pattern}
	ctx, cancel := context.WithTimeout(context.WithValue(continueTrace(r), responderKey{}, out), e.api.Timeout)
	defer cancel()
	defer out.finish(ctx)

	if e.invalid != nil {
		out.sendProblem(ctx, errMisconfigured.because(e.invalid))
		return
	}

	request, h, err := e.admit(w, r.WithContext(ctx))
	if err != nil {
		out.sendProblem(ctx, problemOf(err))
		return
	}

	e.respond(ctx, out, request, h)
}

// respond answers by the deadline of ctx. A claimed request may go on after that, because its
// external call must be recorded. respond waits for it, so that a server's shutdown does too.
func (e *endpoint) respond(ctx context.Context, out *responder, request worker.Request, h worker.Handler) {
	deadline, _ := ctx.Deadline()

	// The work ends a little earlier, so that a request whose send hangs is reported as committed.
	work, cancel := context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/10))
	defer cancel()

	answered := make(chan struct{})
	timeout := time.AfterFunc(time.Until(deadline), func() {
		defer close(answered)

		out.w.Header().Set("Connection", "close") // it stays busy until the work ends
		out.sendProblem(ctx, errTimeout)
		_ = http.NewResponseController(out.w).Flush() // the client may have disconnected
	})

	var reply *response
	defer func() { // also after a panic, since out.w must not be used once ServeHTTP has ended
		switch {
		case !timeout.Stop():
			<-answered
		case reply != nil:
			out.sendResult(ctx, *reply)
		}
	}()

	request.Exchange = &out.result
	reply = new(e.run(work, request, h, out.signed))
}

func (e *endpoint) run(ctx context.Context, request worker.Request, h worker.Handler, signed bool) response {
	run := e.api.Committer.Read
	if e.commits {
		run = e.api.Committer.Commit
	}

	result, err := run(ctx, request, h)
	if e.commits {
		err = e.key.explain(request, err)
	}

	if err != nil {
		return problemOf(err).response()
	}

	reply := responseOf(result.Outcome)
	switch abandoned := result.Ignored == erasable.AbandonedCode; {
	case !abandoned && validStatus(result.ErasedStatus):
		reply.Status = result.ErasedStatus
	case signed && (abandoned || result.Erased):
		reply = responseOf(nil) // 410 tells the sender of a webhook to disable the endpoint
	case abandoned:
		return errAbandoned.response()
	case result.Erased:
		return errErased.response()
	}

	if result.Repeated {
		reply.Header.Set("Idempotent-Replayed", "true")
	}
	return reply
}

// continueTrace returns the request's context with the caller's trace, unless middleware has already
// started a span.
func continueTrace(r *http.Request) context.Context {
	ctx := r.Context()
	if trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
}
