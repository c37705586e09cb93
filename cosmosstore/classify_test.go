package cosmosstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestClassify_Statuses(t *testing.T) {
	ops := []operation{opCreate, opBatch, opBatchCreate, opRead, opReadContainer}
	always := func(c class) [5]class { return [5]class{c, c, c, c, c} }
	tests := []struct {
		name              string
		status, substatus int
		want              [5]class // in the order of ops
	}{
		{"200 OK", 200, 0, [5]class{unexpected, done, unexpected, done, done}},
		{"201 Created", 201, 0, [5]class{done, unexpected, done, unexpected, unexpected}},
		{"204 is unexpected", 204, 0, always(unexpected)},
		{"304 is unexpected although azcosmos accepts it", 304, 0, always(unexpected)},
		{"302 comes from a proxy", 302, 0, always(unexpected)},
		{"400 is a client error", 400, 0, always(clientError)},
		{
			"400/1001 is a wrong partition key",
			400,
			1001,
			[5]class{misconfigured, misconfigured, misconfigured, clientError, clientError},
		},
		{"401 may be this id or the key", 401, 0, always(clientError)},
		{"403 is a missing role or a firewall", 403, 0, always(misconfigured)},
		{"403/3 is a failover", 403, 3, always(unavailable)},
		{"403/1008 is a failover", 403, 1008, always(unavailable)},
		{"403/1014 is a full partition", 403, 1014, always(partitionFull)},
		{"403/5300 is not allowed with a token", 403, 5300, always(misconfigured)},
		{
			"404 is absent for a read and a missing container for others",
			404,
			0,
			[5]class{misconfigured, misconfigured, misconfigured, absent, misconfigured},
		},
		{"404/1002 is replica lag", 404, 1002, [5]class{unavailable, unavailable, unavailable, lagging, unavailable}},
		{"404/1003 is a missing container", 404, 1003, always(misconfigured)},
		{"404/1013 is a container being created", 404, 1013, always(unavailable)},
		{"408 may have happened", 408, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"409 is an existing document", 409, 0, [5]class{exists, unexpected, exists, unexpected, unexpected}},
		{"410/1002 may have happened", 410, 1002, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{
			"410/1007 is a partition being split",
			410,
			1007,
			[5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable},
		},
		{
			"410/21010 is a partition moving",
			410,
			21010,
			[5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable},
		},
		{"412 without a precondition", 412, 0, always(clientError)},
		{"413 is too large", 413, 0, [5]class{tooLarge, tooLarge, tooLarge, clientError, clientError}},
		{"424 is another operation's failure", 424, 0, always(unexpected)},
		{"429 is throttled", 429, 3200, always(unavailable)},
		{"449 is contention", 449, 0, always(contended)},
		{"500 may have happened", 500, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"502 may have happened", 502, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"503 may have happened", 503, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"504 may have happened", 504, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"507 may have happened", 507, 0, [5]class{ambiguous, ambiguous, ambiguous, unavailable, unavailable}},
		{"unknown 4xx is a client error", 418, 0, always(clientError)},
		{"no status", 0, 0, always(unexpected)},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i, op := range ops {
				require.Equal(t, tt.want[i], classify(op, response{status: tt.status, substatus: tt.substatus}), "%s",
					op)
			}
		})
	}
}

func TestClassify_TransportErrors(t *testing.T) {
	at := func(err error) error {
		return &url.Error{Op: "Post", URL: "https://a/dbs/d/colls/c/docs/secret-id", Err: err}
	}

	tests := []struct {
		name        string
		err         error
		write, read class
	}{
		{
			"refused connection",
			at(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}),
			unavailable,
			unavailable,
		},
		{
			"connect timeout",
			at(&net.OpError{Op: "dial", Net: "tcp", Err: context.DeadlineExceeded}),
			unavailable,
			unavailable,
		},
		{"unknown host", at(&net.DNSError{Err: "no such host", Name: "a"}), unavailable, unavailable},
		{
			"untrusted certificate",
			at(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
			unavailable,
			unavailable,
		},
		{
			"plain text where TLS was expected",
			at(tls.RecordHeaderError{Msg: "first record does not look like TLS"}),
			unavailable,
			unavailable,
		},
		{
			"connection reset",
			nonRetriableError{at(&net.OpError{Op: "read", Err: syscall.ECONNRESET})},
			ambiguous,
			unavailable,
		},
		{"end of file", nonRetriableError{at(io.EOF)}, ambiguous, unavailable},
		{
			"reset HTTP/2 stream",
			nonRetriableError{errors.New("stream error: stream ID 3; INTERNAL_ERROR")},
			ambiguous,
			unavailable,
		},
		{"malformed response", at(errors.New("malformed HTTP response")), ambiguous, unavailable},
		{"request timeout", nonRetriableError{at(context.DeadlineExceeded)}, ambiguous, unavailable},
		{
			"caller's deadline",
			fmt.Errorf("%w: underlying transport error: secret-id", context.DeadlineExceeded),
			ambiguous,
			unavailable,
		},
		{"cancelled", context.Canceled, ambiguous, unavailable},
		{
			"no token",
			&tokenError{errors.New("no managed identity here\nGET https://login/secret-id")},
			unavailable,
			unavailable,
		},
		{"several write regions", errMultiRegionWrites, misconfigured, misconfigured},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			resp := responseOfError(tt.err)
			require.Equal(t, tt.write, classify(opCreate, resp))
			require.Equal(t, tt.write, classify(opBatch, resp))
			require.Equal(t, tt.read, classify(opRead, resp))
			require.NotEmpty(t, resp.String())
			require.NotContains(t, resp.String(), "secret-id", "errors must not quote URLs, which contain message ids")
		})
	}
}

func TestStoreError_Details(t *testing.T) {
	t.Run("throttling sets RetryAfter", func(t *testing.T) {
		r := &http.Response{StatusCode: 429, Header: http.Header{}}
		r.Header.Set(headerRetryAfter, "1500")
		r.Header.Set(headerActivity, "act-1")
		resp := responseOfError(&azcore.ResponseError{StatusCode: 429, RawResponse: r})
		u, ok := errors.AsType[*worker.UnavailableError](
			storeError(t.Context(), result{opCreate, classify(opCreate, resp), resp}))
		require.True(t, ok)
		require.Equal(t, 1500*time.Millisecond, u.RetryAfter)
		require.False(t, u.Ambiguous)
		require.Contains(t, u.Error(), "429 Too Many Requests, activity act-1")
	})

	t.Run("invalid retry delay is ignored", func(t *testing.T) {
		for _, hint := range []string{"", "0", "-5", "soon", "99999999999999999999"} {
			r := &http.Response{StatusCode: 429, Header: http.Header{}}
			r.Header.Set(headerRetryAfter, hint)
			require.Zero(t, responseOf(r, nil).retryAfter, "%q", hint)
		}
	})

	t.Run("invalid charge is ignored", func(t *testing.T) {
		for text, want := range map[string]float64{
			"5.29":  5.29,
			"":      0,
			"-1":    0,
			"NaN":   0,
			"Inf":   0,
			"1e400": 0,
			"much":  0,
		} {
			require.Equal(t, want, numericHeader(http.Header{"X-Ms-Request-Charge": {text}}, headerCharge), "%q", text)
		}
	})

	t.Run("every misconfiguration names a fix", func(t *testing.T) {
		for _, resp := range []response{
			{status: 401},
			{status: 403},
			{status: 403, substatus: 5300},
			{status: 404},
			{status: 400, substatus: 1001},
			{failure: multiRegionWrites},
		} {
			m, ok := errors.AsType[*worker.MisconfiguredError](
				storeError(t.Context(), result{opCreate, misconfigured, resp}))
			require.True(t, ok)
			require.Greater(t, len(m.Fix), 30, "%v", resp)
		}
	})

	t.Run("401 and 403 mention clock skew", func(t *testing.T) {
		for _, status := range []int{401, 403} {
			require.Contains(t, fixFor(opRead, response{status: status}), "system clock")
		}
	})

	t.Run("404 passes a read probe", func(t *testing.T) {
		probe := func(op operation, status int) error {
			resp := response{status: status}
			return probeError(t.Context(), result{op, classify(op, resp), resp})
		}
		require.NoError(t, probe(opRead, 404))
		require.NoError(t, probe(opRead, 200))
		require.ErrorAs(t, probe(opRead, 401), new(*worker.MisconfiguredError))
		require.ErrorAs(t, probe(opRead, 400), new(*worker.UnavailableError))
		require.ErrorAs(t, probe(opRead, 503), new(*worker.UnavailableError))
		require.ErrorAs(t, probe(opReadContainer, 404), new(*worker.MisconfiguredError))
	})
}

func TestClassify_Delete(t *testing.T) {
	for status, want := range map[int]class{
		204: done,
		404: absent,
		200: unexpected,
		201: unexpected,
		429: unavailable,
		408: ambiguous,
		503: ambiguous,
		403: misconfigured,
	} {
		require.Equal(t, want, classify(opDelete, response{status: status}), status)
	}
	require.Equal(t, ambiguous, classify(opDelete, response{failure: timedOut}))
}
