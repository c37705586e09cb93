package worker

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/orderworker/orderworker/worker/internal/drain"
)

// This file has all that connects a Committer to the program that hosts it: to the program's
// worker, to its HTTP server, and to the response to each request.

// ShareOutages makes a store outage that either c or w sees count for both. Call it before
// [Worker.Run], if they use the same store and have claims. Package app does so.
//
// No lease can be renewed during an outage, so after one they wait for the holder of an expired
// claim before they treat it as in doubt. A Committer that had no request would not know of the
// outage, whereas a worker keeps reading the manifest.
func (c *Committer) ShareOutages(w *Worker) {
	period := c.pipeline.leases.grace.Period
	period.Start() // requests may arrive before the worker runs
	w.grace.Follow(period)
}

// Serve runs server on l until ctx ends, and then stops it without beginning an external call that
// it might have to cut off. Package app serves a program's routes with it.
//
// During the stop, which lasts at most drainTimeout, every [Committer] treats the server's requests
// as a [Worker] treats its messages. It knows them by their context, which must derive from that of
// the [http.Request]:
//
//   - A request that needs a claim and has not begun fails with [ErrStopping]. One that has begun
//     starts no further run or [Once] step in the second half of drainTimeout.
//   - A claim that a store outage has left is written again until drainTimeout is over, also after
//     its request has been answered. Serve waits for that.
//
// Serve wraps server.Handler, which must not be nil, and closes server. It returns nil after a
// graceful stop, [context.DeadlineExceeded] if it had to cancel requests, or the server's error.
func Serve(ctx context.Context, server *http.Server, l net.Listener, drainTimeout time.Duration) error {
	if server.Handler == nil {
		return errors.New("worker: Serve: the server's Handler is nil")
	}

	stop := drain.New()
	server.Handler = drainedHandler{server.Handler, stop}
	defer server.Close()
	defer stop.End()

	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	stop.Begin(drainTimeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()

	err := server.Shutdown(ctx)
	stop.Wait()
	if errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil // a listener that fails to close has harmed no request
}

// A drainedHandler is the handler of a server that [Serve] runs. The drain belongs to the server
// and not to a Committer, because a server may use several, and each may also commit for callers
// that go on while the server stops.
type drainedHandler struct {
	http.Handler

	drain *drain.Drain
}

// serverDrain returns the drain of the server that has received the request of ctx. It is nil
// unless [Serve] runs that server.
func serverDrain(ctx context.Context) *drain.Drain {
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return nil
	}

	handler, _ := server.Handler.(drainedHandler)
	return handler.drain
}

// An Exchange is an HTTP request and its response, as a [Committer] reports them in events, logs
// and metrics. Package workerhttp makes one for each request; see [Committer.Report]. It belongs to
// one goroutine.
type Exchange struct {
	// Route is the pattern that matched the request. It is empty if none did.
	Route string
	// Status is zero if no response was sent.
	Status int
	// Code and Detail are those of an error response. Err is a cause that the client is not told.
	Code, Detail string
	Err          error
	// Webhook is true if the request is signed, or has a key in a place that its sender chose. The
	// log line says so, for the alert on webhooks that are turned away.
	Webhook bool

	// emitResult emits the events of the Committer's result. It is nil if there are none to emit.
	emitResult func(Exchange)
}

// Report emits the event of an HTTP request once its response is known, so that each request has
// one event, with its route and status.
//
// If x was the [Request.Exchange] of a call of Commit or Read, that is the event of the call's
// result. Otherwise it describes only the response, such as a 401. An x that has no unreported
// result, no Status and no Detail has no event.
func (c *Committer) Report(ctx context.Context, x *Exchange) {
	emitResult := x.emitResult
	x.emitResult = nil

	switch {
	case emitResult != nil:
		emitResult(*x)
	case x.Status != 0, x.Detail != "":
		c.reportResponse(ctx, *x)
	}
}
