package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/handlertest"
)

// when handles a message for an order with the given status. during runs within a charge.
func when(t *testing.T, subject, status string, during func(*handlertest.Scenario)) *handlertest.Result {
	var s *handlertest.Scenario
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		during(s)
		fmt.Fprint(w, "ch_1")
	}))
	defer provider.Close()

	s = handlertest.New(t, worker.Config{
		Admission: admission.Config{Partition: admission.MustParsePartitionSource("property:orderId")},
		Outbox:    worker.OutboxConfig{Destinations: []string{"payments"}},
		Claim:     claim,
	}, routes(provider.URL))

	return s.Given(stored(status)).WhenMessage(azservicebus.ReceivedMessage{
		MessageID:             "m-7",
		Subject:               &subject,
		Body:                  []byte(`{}`),
		ApplicationProperties: map[string]any{"orderId": "7"},
	})
}

func stored(status string) string { return fmt.Sprintf(`{"id":"7","pk":"7","status":%q}`, status) }

func TestPayments_ChargeOpenOrder(t *testing.T) {
	when(t, "Pay", "Open", func(*handlertest.Scenario) {}).
		ThenCommitted().
		ThenDocument("7", `{"status":"Paid","charge":"ch_1"}`)
}

func TestPayments_IgnoreCancelledOrder(t *testing.T) {
	when(t, "Pay", "Cancelled", func(*handlertest.Scenario) { t.Error("the card was charged") }).ThenIgnored("NotOpen")
}

func TestPayments_RefundOrderCancelledDuringCharge(t *testing.T) {
	when(t, "Pay", "Open", func(s *handlertest.Scenario) { s.Given(stored("Cancelled")) }).
		ThenCommitted().
		ThenSent("payments", `{"charge":"ch_1"}`)
}

func TestCancel_CancelsOpenOrder(t *testing.T) {
	when(t, "Cancel", "Open", nil).ThenCommitted().ThenDocument("7", `{"status":"Cancelled"}`)
}
