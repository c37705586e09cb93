package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/handlertest"
)

func stored(status string) string { return fmt.Sprintf(`{"id":"7","pk":"7","status":%q}`, status) }

func message(subject string) apptest.Message {
	return apptest.Message{ID: subject, Subject: subject, Body: `{}`, Properties: map[string]any{"orderId": "7"}}
}

func TestPayments_FollowTheProvidersAnswer(t *testing.T) {
	t.Parallel()

	type answer struct {
		status int
		body   string
	}
	const paid, open = `{"status":"Paid","charge":"ch_1"}`, `{"status":"Open"}`

	for name, tt := range map[string]struct {
		answers []answer
		want    string
	}{
		"charged":      {[]answer{{200, "ch_1"}}, paid},
		"declined":     {[]answer{{402, ""}}, `{"status":"Declined"}`},
		"busy":         {[]answer{{429, ""}, {200, "ch_1"}}, paid},
		"bad key":      {[]answer{{401, ""}, {403, ""}, {200, "ch_1"}}, paid},
		"server error": {[]answer{{500, ""}}, open},
		"redirect":     {[]answer{{302, ""}}, open},
		"no charge ID": {[]answer{{200, ""}}, open},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			var calls atomic.Int64
			url := apptest.Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				a := tt.answers[min(int(calls.Add(1)), len(tt.answers))-1]
				w.Header().Set("Location", "/login")
				w.WriteHeader(a.status)
				fmt.Fprint(w, a.body)
			}))

			apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
				s.Given(stored("Open"))
				payment := s.WhenMessage(message("Pay"))
				s.Advance(5 * time.Minute)

				s.ThenDocument("7", tt.want)
				require.EqualValues(t, len(tt.answers), calls.Load())
				if tt.want == open {
					payment.ThenDeadLettered("ClaimExpired")
				} else {
					payment.ThenOutcome(tt.want)
				}
			}, "PROVIDER_URL="+url)
		})
	}
}

func TestPayments_RejectAnInvalidRequestWithoutDoubt(t *testing.T) {
	t.Parallel()

	for _, status := range []int{http.StatusBadRequest, http.StatusUnprocessableEntity} {
		url := apptest.Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))

		apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
			s.Given(stored("Open"))
			s.WhenMessage(message("Pay")).ThenDeadLettered("InvalidCharge")
			s.WhenMessage(message("Pay")).ThenDeadLettered("InvalidCharge") // after a doubt, it is ClaimExpired
		}, "PROVIDER_URL="+url)
	}
}

func TestClient_RepeatsNoRequestAfterADroppedConnection(t *testing.T) {
	t.Parallel()

	for method, header := range map[string]http.Header{
		http.MethodGet:  {},
		http.MethodPost: {"Idempotency-Key": {"7"}},
	} {
		var calls atomic.Int64
		provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if calls.Add(1) == 2 {
				panic(http.ErrAbortHandler)
			}
		}))
		t.Cleanup(provider.Close)

		request, err := http.NewRequestWithContext(t.Context(), method, provider.URL, nil)
		require.NoError(t, err)
		request.Header = header

		first, err := client.Do(request)
		require.NoError(t, err)
		require.NoError(t, first.Body.Close())

		_, err = client.Do(request)
		require.Error(t, err)
		require.EqualValues(t, 2, calls.Load())
	}
}

func TestPayments_IgnoreCancelledOrder(t *testing.T) {
	t.Parallel()

	url := apptest.Server(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the card was charged")
	}))

	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(stored("Open"))
		s.WhenMessage(message("Cancel")).ThenCommitted()
		s.WhenMessage(message("Pay")).ThenIgnored("NotOpen")
		s.ThenDocument("7", `{"status":"Cancelled"}`)
	}, "PROVIDER_URL="+url)
}

// payDuringCancellation handles a payment whose order is cancelled before the provider answers.
// Only handlertest can change a document while the handler runs.
func payDuringCancellation(t *testing.T, status int) *handlertest.Result {
	var s *handlertest.Scenario
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		s.Given(stored("Cancelled"))
		w.WriteHeader(status)
		fmt.Fprint(w, "ch_1")
	}))
	defer provider.Close()

	s = handlertest.New(t, worker.Config{
		Admission: admission.Config{Partition: program.Partition},
		Outbox:    worker.OutboxConfig{Destinations: program.Destinations},
		Claim:     program.Claim,
	}, routes(provider.URL))

	return s.Given(stored("Open")).WhenMessage(azservicebus.ReceivedMessage{
		MessageID:             "m-7",
		Subject:               new("Pay"),
		Body:                  []byte(`{}`),
		ApplicationProperties: map[string]any{"orderId": "7"},
	})
}

func TestPayments_RefundOrderCancelledDuringCharge(t *testing.T) {
	payDuringCancellation(t, http.StatusOK).ThenCommitted().ThenSent("payments", `{"charge":"ch_1"}`)
}

func TestPayments_DoNotRefundADeclinedCard(t *testing.T) {
	payDuringCancellation(t, http.StatusPaymentRequired).ThenCommitted().ThenSent("payments") // no message
}
