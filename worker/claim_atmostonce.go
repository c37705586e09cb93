package worker

import (
	"crypto/tls"
	"net"
	"net/url"
	"slices"
	"time"
)

// AtMostOnce returns the claims for a handler that makes its external calls through [Once], and
// must never repeat one:
//
//	Claim: worker.AtMostOnce(),
//
// A step that fails is in doubt, unless it returns [NoEffect] or provably never connected. So is a
// step that a crash interrupts. A call in doubt is not made again until a [Reconciler] or an
// operator has found that it had no effect. [Unavailable] and [RetryAfter] say when to try again,
// and not that nothing happened, so a status of 429 needs NoEffect as well.
//
// The lease is one minute, which suits the default settings, and [ClaimConfig.OnceOnly] is set. You
// may change the Lease and the Reconciler of the result. Setting OnExpired gives up the rule above.
//
// # A provider that is down
//
// A step has provably never connected if its error is a failure of package net or net/http to look
// up, dial or shake hands with a host, and no HTTP request with the step's context got a connection.
// The call is then made again without an operator. The error may be wrapped with %w, but not joined
// with another error, which could be that of an earlier call.
//
// A gRPC status is no such proof, because a dropped connection has the code Unavailable too. But
// gRPC names the peer of every call that got a connection:
//
//	var server peer.Peer
//	reply, err := client.Charge(ctx, request, grpc.Peer(&server))
//	if err != nil && server.Addr == nil {
//		return "", worker.Unavailable("payments", worker.NoEffect(err))
//	}
//
// # A provider that keeps failing
//
// A [Worker] pauses a step of a route once its calls in doubt outnumber its successes by twice
// [BreakerConfig.Failures]. A run that reaches the step is then discarded, whatever the handler does
// with the error of Once, and begins no other step. Its message waits as it would after
// [Unavailable]. Messages that do not need the step go on.
//
// Only probes make the call, one at a time. After one that ends in doubt, the next waits for a
// quarter of the pause so far, between 5 seconds and 15 minutes. After a success the next follows
// at once, and five in a row end the pause. A pause that returns within a minute goes on with twice
// the wait, and needs twenty. [Worker.RetryNow] starts a probe early.
//
// A call does not count if its handler goes on to commit or rejects the message, or once a
// Reconciler has found it done. If steps of many different names end in doubt, the route's steps
// are paused together. Each replica counts for itself, and a restart forgets the count. Requests
// and an operator's commands are never paused.
//
// # One call in each step
//
// The worker calls a step's function once, but cannot stop it from making two requests, and sees
// only those of net/http that have the step's context. If any other succeeds, and a later one fails
// to connect, the whole step is called again. Give each call its own step, and turn off the retries
// of any client, as grpc.WithDisableRetry does.
func AtMostOnce() ClaimConfig {
	return ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: atMostOnce}
}

// provesNoEffect reports whether a step that has failed with err is known to have had no effect.
// Every joined error needs its own proof. Suppose that provider 1 charges the card but answers 504,
// and provider 2 refuses the connection: the second error says nothing about the first.
func (c *callTrace) provesNoEffect(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	proves := func(cause error) bool {
		_, marked := cause.(noEffectError) //nolint:errorlint // everyBranch walks the tree
		return marked || c.neverConnected(cause)
	}
	return !isInDoubt(err) && everyBranch(err, proves)
}

// neverConnected reports whether err itself, without its causes, is a failure to connect that no
// connection has preceded. Suppose that a client gets a 504, retries, and is refused: its error names
// only the refusal. The caller holds c.mu.
//
//nolint:errorlint // everyBranch walks the tree
func (c *callTrace) neverConnected(err error) bool {
	if e, ok := err.(*net.OpError); ok && refusedHandshake(e) {
		// In TLS 1.3, the client has its connection before the server has checked its certificate.
		onlyTheRefusedOne := c.connections == 1 && c.unanswered == 1
		return c.connections == 0 || onlyTheRefusedOne
	}
	if c.connections > 0 {
		return false
	}

	switch e := err.(type) {
	case *net.DNSError, *tls.CertificateVerificationError:
		return true
	case *net.OpError:
		return failedToDial(e)
	case *url.Error:
		invalidURL := e.Op == "parse"
		failedBeforeRequest := e.Err != nil && precedesRequest(e.Err)
		proxyRefused := c.connecting != "" && refusedTunnel(e)
		return invalidURL || failedBeforeRequest || proxyRefused || c.isConnecting(e)
	}
	return false
}

// everyBranch reports whether each path from err to a root cause has an error that matches.
func everyBranch(err error, match func(error) bool) bool {
	if err == nil {
		return false
	}

	if match(err) {
		return true
	}

	wrapped := causes(err)
	unmatched := func(cause error) bool { return !everyBranch(cause, match) }
	return len(wrapped) > 0 && !slices.ContainsFunc(wrapped, unmatched)
}
