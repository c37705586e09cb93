package worker

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
)

// mayHaveArrived reports whether err is a timeout or a transport error, after which a call's request
// may have arrived. A failure to connect precedes the request.
func mayHaveArrived(err error) bool {
	switch {
	case err == nil, rulesOutEffect(err):
		return false
	case interruptsCall(err):
		return !anyCause(err, rulesOutEffect)
	}
	return slices.ContainsFunc(causes(err), mayHaveArrived)
}

// interruptsCall reports whether err itself, without its causes, ends a call before the whole
// response has arrived.
//
//nolint:errorlint // the callers walk the tree, because each joined error is judged separately
func interruptsCall(err error) bool {
	switch e := err.(type) {
	case *url.Error, *net.OpError, *amqp.ConnError, *amqp.SessionError, *amqp.LinkError:
		return true
	case *azservicebus.Error:
		return e.Code == azservicebus.CodeConnectionLost || e.Code == azservicebus.CodeTimeout
	case interface{ Timeout() bool }:
		if e.Timeout() {
			return true
		}
	}

	switch err {
	case io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed, context.Canceled,
		syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE:
		return true
	}

	// The errors of reading a response's body have no exported types.
	return hasPrefix(err.Error(), "http2: ", "stream error: stream ID", "connection error: ",
		"net/http: request canceled", "http: unexpected EOF", "malformed chunked encoding")
}

// rulesOutEffect reports whether err itself, without its causes, shows that no external call has
// taken effect.
//
//nolint:errorlint // as for interruptsCall
func rulesOutEffect(err error) bool {
	switch e := err.(type) {
	case noEffectError, *UnavailableError, *MisconfiguredError: // a store's error is about no external call
		return true
	case *net.DNSError, *tls.CertificateVerificationError:
		return true
	case *net.OpError:
		return refusedHandshake(e) || failedToDial(e)
	case *url.Error:
		return e.Op == "parse" || refusedTunnel(e)
	case *azservicebus.Error: // which does not unwrap
		return contains(e.Error(), "dial tcp", "failed to verify certificate")
	}

	return precedesRequest(err)
}

func failedToDial(e *net.OpError) bool { return hasPrefix(e.Op, "dial", "proxyconnect", "socks") }

// refusedTunnel reports whether e has the form in which net/http passes on a proxy's refusal.
func refusedTunnel(e *url.Error) bool { return e.Err != nil && isStatusText(e.Err.Error()) }

func refusedHandshake(e *net.OpError) bool {
	return e.Op == "remote error" && contains(e.Error(), "handshake", "certificate",
		"protocol version", "unrecognized name", "insufficient security", "no application protocol")
}

// precedesRequest reports whether err itself is one with which net/http gives up before it sends a
// request.
//
//nolint:errorlint // as for interruptsCall
func precedesRequest(err error) bool {
	return err == http.ErrSchemeMismatch || hasPrefix(err.Error(), "net/http: TLS handshake timeout",
		"tls: first record", "unsupported protocol scheme", "http: no Host in request URL", "net/http: invalid header")
}

func isStatusText(text string) bool {
	for status := http.StatusBadRequest; status <= http.StatusNetworkAuthenticationRequired; status++ {
		if text != "" && text == http.StatusText(status) {
			return true
		}
	}
	return false
}

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

func contains(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// causes returns the errors that err wraps directly.
func causes(err error) []error {
	switch e := err.(type) { //nolint:errorlint // this is the unwrapping
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	case interface{ Unwrap() error }:
		return []error{e.Unwrap()}
	}
	return nil
}

func anyCause(err error, match func(error) bool) bool {
	matches := func(cause error) bool { return anyCause(cause, match) }
	return err != nil && (match(err) || slices.ContainsFunc(causes(err), matches))
}

// A callTrace follows the HTTP requests of a step, because their errors do not always say how far
// they got. A cut TLS handshake is an EOF like any other, and a client that retries reports only its
// last failure.
type callTrace struct {
	mu sync.Mutex
	// connecting is the host for which the latest request has no connection yet, or "".
	connecting string
	// connections counts the requests that got a connection, and unanswered those of them that got
	// no response.
	connections, unanswered int
}

// attach returns a context whose requests are followed.
func (c *callTrace) attach(ctx context.Context) context.Context {
	note := func(connecting string, unanswered int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.connecting = connecting
		c.connections += max(unanswered, 0)
		c.unanswered += unanswered
	}

	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(address string) {
			host, _, _ := net.SplitHostPort(address)
			note(host, 0)
		},
		GotConn:              func(httptrace.GotConnInfo) { note("", 1) },
		GotFirstResponseByte: func() { note("", -1) },
	})
}

// leavesDoubt reports whether a step that has failed with err shows signs of having had its effect.
// [AtMostOnce] asks for proof of the opposite instead: see [callTrace.provesNoEffect].
func (c *callTrace) leavesDoubt(ctx context.Context, err error) bool {
	return !hadNoEffect(err) && (isInDoubt(err) || c.mayHaveArrived(err) || ctx.Err() != nil)
}

// mayHaveArrived is [mayHaveArrived] for the error of the step.
func (c *callTrace) mayHaveArrived(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	request, failed := errors.AsType[*url.Error](err)
	if !failed || c.connecting == "" {
		return mayHaveArrived(err)
	}

	failedAfterConnecting := !c.isConnecting(request) && mayHaveArrived(err)
	return c.unanswered > 0 || failedAfterConnecting
}

// isConnecting reports whether a failed request is the one that has no connection yet. It may be
// another, which was made without the step's context. The caller holds c.mu.
func (c *callTrace) isConnecting(request *url.Error) bool {
	target, invalid := url.Parse(request.URL)
	return invalid == nil && c.connecting != "" && target.Hostname() == c.connecting
}
