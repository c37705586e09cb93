package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestCharge_RetriesBusyProvider(t *testing.T) {
	t.Parallel()

	var calls atomic.Int64
	url := apptest.Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		fmt.Fprint(w, `{"id":"ch_1"}`)
	}))

	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		payment := s.When("pay-1", "", `{"card":"visa","amount":500}`).ThenRetrying()

		s.Advance(time.Minute)
		payment.ThenCommitted().ThenOutcome(`{"charge":"ch_1"}`)
	}, "PROVIDER_URL="+url)
}

func TestCharge_UnreachableProviderLeavesNoDoubt(t *testing.T) {
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()

	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		payment := s.When("pay-1", "", `{"card":"visa","amount":500}`)

		s.Advance(time.Minute)
		payment.ThenRetrying()
	}, "PROVIDER_URL="+closed.URL, "PROVIDER_KEYS=none")
}

func TestCharge_UnclearResponseNeedsAnOperator(t *testing.T) {
	t.Parallel()

	for _, status := range []int{http.StatusGatewayTimeout, http.StatusSeeOther, http.StatusOK} {
		var calls atomic.Int64
		url := apptest.Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			calls.Add(1)
			w.Header().Set("Location", "/login")
			w.WriteHeader(status) // without a charge ID
		}))

		apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
			payment := s.When("pay-1", "", `{"card":"visa","amount":500}`)

			s.Advance(5 * time.Minute)
			payment.ThenDeadLettered("ClaimExpired")
			require.EqualValues(t, 1, calls.Load(), status)
		}, "PROVIDER_URL="+url, "PROVIDER_KEYS=none")
	}
}
