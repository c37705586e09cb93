package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/workertest"
)

const chairs = `{"sku":"chair","quantity":4}`

type service struct {
	*testenv.Env
	t   *testing.T
	api http.Handler
}

func withService(t *testing.T, test func(t *testing.T, s service)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // lets the SDK's goroutines end
		env := workertest.Start(t, func(o *testenv.Options) {
			o.Config = strings.NewReader(`{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns",
				"Queues":[{"Name":"stock"}]}]}}`)
		})
		env.Services.Account.SetLag(cosmosdb.Lag{By: 100 * time.Millisecond})

		options := env.StoreOptions("order")
		options.InboxRecords = true
		store, err := cosmosstore.Open(t.Context(), options)
		require.NoError(t, err)
		defer store.Close()

		committer, err := newCommitter(store, worker.NewSender(env.Client))
		require.NoError(t, err)
		var relay sync.WaitGroup
		relay.Go(func() { committer.Run(t.Context()) })
		t.Cleanup(relay.Wait)

		test(t, service{env.Services, t, newAPI(committer, clients{"web": "secret", "app": "secret"})})
	})
}

func (s service) post(client, key, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, "/orders", strings.NewReader(body))
	r.SetBasicAuth(client, "secret")
	r.Header.Set("Idempotency-Key", key)

	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	return w
}

// reservations returns the distinct bodies on the stock queue.
func (s service) reservations() map[string]bool {
	messages, err := s.Broker.Messages("stock")
	require.NoError(s.t, err)

	bodies := map[string]bool{}
	for _, m := range messages {
		bodies[string(m.Message.Data[0])] = true
	}
	return bodies
}

func TestOrders_RepeatGetsStoredOutcome(t *testing.T) {
	withService(t, func(t *testing.T, s service) {
		first := s.post("web", `"k1"`, chairs)
		repeat := s.post("web", `k1`, `{"quantity": 4, "sku": "chair"}`)

		require.Equal(t, http.StatusCreated, first.Code)
		require.Equal(t, http.StatusCreated, repeat.Code)
		require.Equal(t, first.Body.String(), repeat.Body.String())
		require.Equal(t, map[string]bool{first.Body.String(): true}, s.reservations())
	})
}

func TestOrders_KeysAreScopedPerCaller(t *testing.T) {
	withService(t, func(t *testing.T, s service) {
		require.NotEqual(t, s.post("web", "k1", chairs).Body.String(), s.post("app", "k1", chairs).Body.String())
		require.Len(t, s.reservations(), 2)
	})
}

func TestOrders_ConcurrentRepeatsCreateOneOrder(t *testing.T) {
	withService(t, func(t *testing.T, s service) {
		s.Faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Wait(10 * time.Millisecond)))

		bodies := make([]string, 10)
		var requests sync.WaitGroup
		for i := range bodies {
			requests.Go(func() { bodies[i] = s.post("web", "k1", chairs).Body.String() })
		}
		requests.Wait()

		for _, body := range bodies {
			require.Equal(t, map[string]bool{body: true}, s.reservations())
		}
	})
}

func TestOrders_RejectsBadRequests(t *testing.T) {
	withService(t, func(t *testing.T, s service) {
		s.post("web", "used", chairs)

		for name, tt := range map[string]struct {
			client, key, body string
			want              int
		}{
			"other content":  {"web", "used", `{"sku":"desk","quantity":1}`, http.StatusUnprocessableEntity},
			"unknown client": {"other", "k", chairs, http.StatusUnauthorized},
			"no key":         {"web", "", chairs, http.StatusBadRequest},
			"not JSON":       {"web", "k", "<order/>", http.StatusBadRequest},
			"no body":        {"web", "k", "", http.StatusBadRequest},
			"invalid order":  {"web", "k", `{"sku":"chair"}`, http.StatusBadRequest},
			"large body": {
				"web", "k", chairs + strings.Repeat(" ", 256<<10), http.StatusRequestEntityTooLarge,
			},
		} {
			response := s.post(tt.client, tt.key, tt.body)
			require.Equal(t, tt.want, response.Code, name)
			require.Equal(t, "application/problem+json", response.Header().Get("Content-Type"), name)
		}

		require.Len(t, s.reservations(), 1)
	})
}

func TestOrders_SurviveStoreAndDestinationOutages(t *testing.T) {
	withService(t, func(t *testing.T, s service) {
		require.NoError(t, s.Broker.SetStatus("stock", servicebus.Disabled))
		s.Faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(http.StatusServiceUnavailable, 0)))
		require.Equal(t, http.StatusServiceUnavailable, s.post("web", "k1", chairs).Code)

		s.Faults.Clear()
		retry := s.post("web", "k1", chairs)
		require.Equal(t, http.StatusCreated, retry.Code)
		require.Empty(t, s.reservations())

		require.NoError(t, s.Broker.SetStatus("stock", servicebus.Active))
		time.Sleep(3 * time.Minute)
		require.Equal(t, map[string]bool{retry.Body.String(): true}, s.reservations())
	})
}
