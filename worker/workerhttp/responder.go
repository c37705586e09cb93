package workerhttp

import (
	"context"
	"net/http"

	"github.com/orderworker/orderworker/worker"
)

// A responder is the only way in which a request is answered, so that no response goes unreported.
type responder struct {
	w     http.ResponseWriter
	api   *API
	route string

	// These are set during authentication; see [markWebhook]. Only a signature shows that the
	// request is certainly a webhook.
	webhook, signed bool
	// result is the request's Exchange, in which the Committer leaves the events of its result.
	result worker.Exchange
	sent   bool
}

type responderKey struct{}

// markWebhook notes that r comes from a webhook's sender, or claims to.
func markWebhook(r *http.Request, signed bool) {
	if out, ok := r.Context().Value(responderKey{}).(*responder); ok {
		out.webhook = true
		out.signed = out.signed || signed
	}
}

// sendResult sends the response to the Committer's result.
func (out *responder) sendResult(ctx context.Context, reply response) {
	out.describe(&out.result, reply)
	out.report(ctx, &out.result)
	out.write(reply)
}

// sendProblem answers without a result of the Committer. It leaves out.result alone, because after
// a timeout the Committer is still using it on another goroutine.
func (out *responder) sendProblem(ctx context.Context, p *problem) {
	reply := p.response()

	var x worker.Exchange
	out.describe(&x, reply)
	out.report(ctx, &x)
	out.write(reply)
}

// finish reports a result that came after the timeout's response, and a panic that prevented any.
func (out *responder) finish(ctx context.Context) {
	if out.result.Status == 0 { // sendResult has not reported it
		out.result.Route = out.route
		out.report(ctx, &out.result)
	}

	if !out.sent {
		out.report(ctx, &worker.Exchange{Route: out.route, Detail: "A panic ended the request without a response."})
	}
}

// describe notes in x that the request is answered with reply.
func (out *responder) describe(x *worker.Exchange, reply response) {
	x.Route = out.route
	x.Status = reply.Status
	x.Webhook = out.webhook

	if p := reply.problem; p != nil {
		x.Code = p.Code
		x.Detail = p.Detail
		x.Err = p.cause
	}
}

func (out *responder) report(ctx context.Context, x *worker.Exchange) {
	if out.api.Committer != nil { // otherwise the route is misconfigured, and has no logger
		out.api.Committer.Report(ctx, x)
	}
}

func (out *responder) write(reply response) {
	out.sent = true

	if p := reply.problem; p != nil {
		reply = p.render(out.api.Documentation)
	}
	reply.write(out.w)
}
