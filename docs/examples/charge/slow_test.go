package main

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

// A slowProvider finishes each charge after the client has given up. It is a RoundTripper and not
// a server, because simulated time stands still while a real server has a request.
type slowProvider struct {
	takes   time.Duration
	calls   atomic.Int64
	charged atomic.Bool
}

func (p *slowProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	switch {
	case r.Method == http.MethodPost:
		p.calls.Add(1)
		time.AfterFunc(p.takes, func() { p.charged.Store(true) })
		<-r.Context().Done()
		return nil, r.Context().Err()
	case p.charged.Load():
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"id":"ch_1"}`))}, nil
	}
	return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
}

func useProvider(t *testing.T, p *slowProvider) {
	original := client.Transport
	client.Transport = p
	t.Cleanup(func() { client.Transport = original })
}

func TestCharge_WaitsForSlowProvider(t *testing.T) {
	p := &slowProvider{takes: client.Timeout + 2*time.Second}
	useProvider(t, p)

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		payment := s.When("pay-1", "", `{"card":"visa","amount":500}`)

		s.Advance(5 * time.Minute)
		payment.ThenCommitted().ThenOutcome(`{"charge":"ch_1"}`)
		require.EqualValues(t, 1, p.calls.Load())
	}, "PROVIDER_URL=http://127.0.0.1")
}

func TestCharge_ProviderSlowerThanRetriesNeedsAnOperator(t *testing.T) {
	p := &slowProvider{takes: 24 * time.Hour}
	useProvider(t, p)

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		payment := s.When("pay-1", "", `{"card":"visa","amount":500}`)

		s.Advance(3 * time.Hour)
		payment.ThenDeadLettered("HandlerError")
		require.EqualValues(t, 1, p.calls.Load())
	}, "PROVIDER_URL=http://127.0.0.1")
}
