package main

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBilling_SendsInvoicedEvent(t *testing.T) {
	t.Parallel()
	env, _ := start(t)

	env.Send("m1", `{"orderId":"1","customerId":"ada","cents":4000}`)
	env.WaitUntilSettled(time.Minute)

	events, err := env.Services.Broker.Messages("invoices")
	require.NoError(t, err)
	require.Len(t, events, 1)
	require.Equal(t, "Invoiced", *events[0].Message.Properties.Subject)
	require.JSONEq(t, `{"number":1,"orderId":"1","customerId":"ada","cents":4000}`,
		string(bytes.Join(events[0].Message.Data, nil)))
}

func TestBilling_RejectsBadOrders(t *testing.T) {
	t.Parallel()
	env, queries := start(t)

	env.Send("accepted", `{"orderId":"1","customerId":"ada","cents":999000}`)
	env.WaitUntilSettled(time.Minute)
	env.Send("no-id", `{"customerId":"ada","cents":1}`)
	env.Send("negative", `{"orderId":"2","customerId":"ada","cents":-1}`)
	env.Send("over", `{"orderId":"3","customerId":"ada","cents":1001}`)
	env.Send("overflow", fmt.Sprintf(`{"orderId":"4","customerId":"ada","cents":%d}`, int64(math.MaxInt64)))
	env.WaitUntilSettled(time.Minute)

	reasons := map[string]string{}
	for _, d := range env.DeadLetters() {
		reasons[d.MessageID] = d.Reason
	}
	require.Equal(t, map[string]string{
		"no-id": "InvalidOrder", "negative": "InvalidOrder", "over": "OverCreditLimit", "overflow": "OverCreditLimit",
	}, reasons)

	balance, err := queries.GetBalance(t.Context(), "ada")
	require.NoError(t, err)
	require.EqualValues(t, 999000, balance)
}
