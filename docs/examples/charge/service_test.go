package main

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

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
	p := program(func(name string) string { return map[string]string{"PROVIDER_URL": url}[name] })

	apptest.Test(t, p, func(_ *testing.T, s *apptest.Service) {
		payment := s.When("pay-1", "", `{"card":"visa","amount":500}`).ThenRetrying()

		s.Advance(time.Minute)
		payment.ThenCommitted().ThenOutcome(`{"charge":"ch_1"}`)
	})
}
