package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

const (
	ada     = `{"id":"ada","pk":"ada","points":100,"tier":"gold"}`
	byAda   = `{"purchaseId":"p1","customerId":"ada","points":5}`
	byGrace = `{"purchaseId":"p2","customerId":"grace","points":7}`
)

func TestLoyalty_AwardsEachPurchaseOnce(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		s.Given(ada)
		s.When("m1", "Purchased", byAda).ThenCommitted()
		s.When("m2", "Purchased", byAda).ThenDuplicate()
		s.ThenDocument("ada", `{"points":105,"tier":"gold"}`)
	})
}

func TestLoyalty_ServesAndTakesCommands(t *testing.T) {
	env := apptest.Start(t, nil)
	env.Put(ada)

	printed := map[string]string{}
	for _, pair := range env.Services.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		printed[name] = value
	}
	cfg := config{
		endpoint:      printed["COSMOS_ENDPOINT"],
		key:           printed["COSMOS_KEY"],
		database:      env.Services.Database,
		container:     env.Services.Container,
		busConnection: printed["SERVICEBUS_CONNECTION_STRING"],
		queue:         env.Services.Queue.Name,
		address:       "127.0.0.1:0",
	}

	consumer := newConsumer(cfg)
	accounts, err := openContainer(cfg)
	require.NoError(t, err)

	get := func(path string) *httptest.ResponseRecorder {
		response := httptest.NewRecorder()
		routes(accounts, consumer).ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
		return response
	}
	await := func(path string, status int, body string) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			response := get(path)
			assert.Equal(t, status, response.Code)
			assert.Equal(t, body, response.Body.String())
		}, time.Minute, 10*time.Millisecond)
	}
	require.Equal(t, http.StatusServiceUnavailable, get("/status/consumer").Code)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- serve(ctx, cfg, consumer) }()
	await("/status/consumer", http.StatusOK, "")

	env.Send("m1", byAda)
	env.Send("m2", byAda)
	env.Send("m3", byGrace)
	env.WaitUntilSettled(time.Minute)
	await("/points/ada", http.StatusOK, "105")

	env.Put(`{"id":"grace","pk":"grace","points":0}`)
	await("/points/grace", http.StatusOK, "0")
	reprocess := []string{"deadletter", "reprocess", "3", "--reason", "the account exists now"}
	require.Zero(t, consumer.Command(t.Context(), "loyalty worker", reprocess))
	await("/points/grace", http.StatusOK, "7")

	stop()
	require.NoError(t, <-stopped)
}
