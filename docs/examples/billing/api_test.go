package main

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPostInvoice_AnswersRepeatsAlike(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())
	_, queries := start(t, "STOREFRONT_TOKEN=secret", "WORKER_HTTP_ADDRESS="+address)

	post := func(token, key, cents string) (status int, body string) {
		order := strings.NewReader(`{"orderId":"1","customerId":"ada","cents":` + cents + `}`)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/invoices", order)
		require.NoError(t, err)
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Idempotency-Key", key)

		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0, err.Error()
		}
		defer response.Body.Close()

		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response.StatusCode, string(text)
	}

	require.Eventually(t, func() bool {
		status, _ := post("wrong", "k1", "4000")
		return status == http.StatusUnauthorized
	}, time.Minute, 20*time.Millisecond)

	for range 2 {
		status, body := post("secret", "k1", "4000")
		require.Equal(t, http.StatusCreated, status, body)
		require.JSONEq(t, `{"number":1,"orderId":"1","customerId":"ada","cents":4000}`, body)
	}

	status, body := post("secret", "k1", "5000")
	require.Equal(t, http.StatusUnprocessableEntity, status, body)
	status, body = post("secret", "k2", "0")
	require.Equal(t, http.StatusBadRequest, status, body)

	balance, err := queries.GetBalance(t.Context(), "ada")
	require.NoError(t, err)
	require.EqualValues(t, 4000, balance)
}
