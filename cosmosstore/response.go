package cosmosstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"

	"github.com/orderworker/orderworker/internal/tokenerror"
)

// Response headers, in canonical form.
const (
	headerSubstatus    = "X-Ms-Substatus"
	headerActivity     = "X-Ms-Activity-Id"
	headerCharge       = "X-Ms-Request-Charge"
	headerSessionToken = "X-Ms-Session-Token"
	headerRetryAfter   = "X-Ms-Retry-After-Ms"
)

// failure is the reason a request got no HTTP response, or none that can be used.
type failure int

const (
	noFailure         failure = iota
	notSent                   // no connection: the request cannot have had an effect
	connectionLost            // the connection failed after the request may have been sent
	timedOut                  // the deadline passed or the caller cancelled
	noToken                   // the credential failed to get a token
	multiRegionWrites         // requestPolicy blocked the write
	notAtomic                 // a failed batch was not rolled back
)

// response is the response to one operation, as plain values.
type response struct {
	failure      failure
	status       int
	substatus    int
	retryAfter   time.Duration
	activityID   string
	charge       float64
	sessionToken string
	date         string // the service's clock
	// text describes the failure if there is no status.
	text string
	// explanation is the service's detail for a 401 or 403.
	explanation explanation
}

// responseOfError converts an azcosmos or transport error, and is the only place that inspects
// them. It never quotes a URL or body, because both contain message IDs.
func responseOfError(err error) response {
	if e, ok := errors.AsType[*tokenError](err); ok {
		return response{failure: noToken, text: "no token for the account: " + tokenerror.Text(e.error)}
	}
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok {
		if e.RawResponse == nil {
			return response{status: e.StatusCode}
		}
		return responseOf(e.RawResponse, nil)
	}

	switch {
	case errors.Is(err, errMultiRegionWrites):
		return response{failure: multiRegionWrites, text: err.Error()}
	case neverSent(err):
		return response{failure: notSent, text: "no connection to the account: " + transportErrorText(err)}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return response{failure: timedOut, text: "request timed out"}
	}

	return response{failure: connectionLost, text: "the connection to the account was lost: " + transportErrorText(err)}
}

// responseOf converts the result of an azcosmos call.
func responseOf(r *http.Response, err error) response {
	switch {
	case err != nil:
		return responseOfError(err)
	case r == nil:
		return response{failure: connectionLost, text: "azcosmos returned neither a response nor an error"}
	}

	resp := response{
		status:       r.StatusCode,
		substatus:    int(numericHeader(r.Header, headerSubstatus)),
		retryAfter:   time.Duration(numericHeader(r.Header, headerRetryAfter)) * time.Millisecond,
		activityID:   r.Header.Get(headerActivity),
		charge:       numericHeader(r.Header, headerCharge),
		sessionToken: r.Header.Get(headerSessionToken),
		date:         r.Header.Get("Date"),
	}
	if r.StatusCode == http.StatusUnauthorized || r.StatusCode == http.StatusForbidden {
		resp.explanation = explain(r)
	}

	return resp
}

// numericHeader parses a non-negative header. Invalid values count as zero, because one NaN would
// corrupt every later sum.
func numericHeader(h http.Header, name string) float64 {
	text := strings.TrimSpace(h.Get(name))
	if text == "" {
		return 0 // the common case; avoids allocating an error
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && f >= 0 && f <= math.MaxInt32 {
		return f
	}
	return 0
}

// neverSent reports whether an error proves that no byte of the request was sent.
func neverSent(err error) bool {
	connection, ok := errors.AsType[*net.OpError](err)
	_, unknownHost := errors.AsType[*net.DNSError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	dialFailed := ok && connection.Op == "dial"
	return dialFailed || unknownHost || untrusted || notTLS || errors.Is(err, syscall.ECONNREFUSED)
}

// transportErrorText returns an error's message without the URL that net/http adds.
func transportErrorText(err error) string {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if strings.Contains(err.Error(), "://") {
		return fmt.Sprintf("%T", err)
	}
	return err.Error()
}

// String formats the response for errors and logs.
func (resp response) String() string {
	if resp.failure != noFailure {
		return resp.text
	}

	s := strconv.Itoa(resp.status)
	if resp.substatus != 0 {
		s += "/" + strconv.Itoa(resp.substatus)
	}
	if text := http.StatusText(resp.status); text != "" {
		s += " " + text
	}
	if resp.activityID != "" {
		s += ", activity " + resp.activityID
	}

	if resp.explanation.excerpt != "" {
		s += ", " + strconv.Quote(resp.explanation.excerpt)
	}

	return s
}
