package cosmosstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

// newHTTPClient returns a dedicated HTTP client. The azcosmos default is process-wide and times out
// only after 65 s. No timeout is needed here, because requestPolicy limits every request.
//
// HTTP/2 connections are pinged when nothing has been read for a while, so that one that died in
// silence is found within five seconds.
func newHTTPClient(roots *x509.CertPool) *http.Client {
	dialer := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}
	return &http.Client{
		Transport: &http.Transport{
			Proxy:                 http.ProxyFromEnvironment,
			DialContext:           dialer.DialContext,
			ForceAttemptHTTP2:     true,
			MaxIdleConns:          200,
			MaxIdleConnsPerHost:   100,
			IdleConnTimeout:       90 * time.Second,
			TLSHandshakeTimeout:   5 * time.Second,
			ExpectContinueTimeout: time.Second,
			TLSClientConfig:       &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
			HTTP2:                 &http.HTTP2Config{SendPingTimeout: 3 * time.Second, PingTimeout: 2 * time.Second},
		},
		// A redirect would turn a create into a GET, whose response would read as success.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// tokenError is the failure of a credential.
type tokenError struct{ error }

func (e *tokenError) Unwrap() error { return e.error }

// credential wraps a credential to distinguish its errors from Cosmos DB errors.
type credential struct{ azcore.TokenCredential }

// GetToken implements azcore.TokenCredential.
func (c credential) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := c.TokenCredential.GetToken(ctx, o)
	if err != nil && ctx.Err() == nil {
		return token, &tokenError{err}
	}
	return token, err
}

// maxResponseBytes bounds the body of a reply in bytes: somewhat more than the largest that the service
// sends, a page of 4 MB.
const maxResponseBytes = 5 << 20

// limitedTransport ends replies that are larger than any of the service's. azcosmos reads each to its
// end, so one that something else sends in the place of the account, and never ends, would take all
// memory. It counts as a connection that broke.
type limitedTransport struct{ policy.Transporter }

// Do implements policy.Transporter.
func (b limitedTransport) Do(r *http.Request) (*http.Response, error) {
	resp, err := b.Transporter.Do(r)
	if resp != nil && resp.Body != nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}
