package workerhttp_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/workerhttp"
	"github.com/orderworker/orderworker/worker/workertest"
)

// A service is an API on the Cosmos DB emulator. Its container has the unique key /email, and its
// partition is the member "shop".
type service struct {
	t     *testing.T
	env   *workertest.Env
	api   workerhttp.API
	mux   *http.ServeMux
	stall bool // sends hang

	mu     sync.Mutex
	events []worker.Event
	sent   []*azservicebus.AMQPAnnotatedMessage
}

// inService runs a test in simulated time. adjust may be nil.
func inService(t *testing.T, adjust func(*worker.Config), test func(*testing.T, *service)) {
	t.Helper()
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, mux: http.NewServeMux()}
		s.env = workertest.Start(t, func(o *testenv.Options) {
			o.ContainerSpec = &cosmosdb.ContainerSpec{
				ID:           "users",
				PartitionKey: []string{"/pk"},
				UniqueKeys:   [][]string{{"/email"}},
			}
		})

		c := worker.Config{Observer: s, Outbox: worker.OutboxConfig{Sender: s, Destinations: []string{"mail"}}}
		c.Admission.Partition = admission.MustParsePartitionSource("string:body:/shop")
		if adjust != nil {
			adjust(&c)
		}

		o := s.env.StoreOptions()
		o.Partition = c.Admission.Partition
		o.InboxRecords = true
		store, err := cosmosstore.Open(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { _ = store.Close() })

		s.api = newAPI(t, c, store)
		test(t, s)
	})
}

// newAPI returns an API whose caller is the header X-Caller, or "web".
func newAPI(t *testing.T, c worker.Config, store worker.Store) workerhttp.API {
	t.Helper()
	committer, err := worker.NewCommitter(c, store)
	require.NoError(t, err)
	t.Cleanup(committer.Close)

	return workerhttp.API{Committer: committer, Authenticate: func(r *http.Request, _ []byte) (string, error) {
		if caller := r.Header.Get("X-Caller"); caller != "" {
			return caller, nil
		}
		return "web", nil
	}}
}

func (s *service) Observe(e worker.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, e)
}

func (s *service) Send(ctx context.Context, _ string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	if s.stall {
		<-ctx.Done()
		return ctx.Err()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent = append(s.sent, messages...)
	return nil
}

func (*service) Close(context.Context) error { return nil }

func (s *service) kinds() (kinds []worker.EventKind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.events {
		kinds = append(kinds, e.Kind)
	}
	return kinds
}

// do serves a request such as "POST /path". Each header has the form "Name: value".
func (s *service) do(target, body string, header ...string) *httptest.ResponseRecorder {
	return serve(s.t.Context(), s.mux, target, body, header...)
}

func serve(ctx context.Context, h http.Handler, target, body string, header ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(target, " ")
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func key(value string) string { return "Idempotency-Key: " + value }

// requireProblem asserts a problem's status and code, and returns its detail.
func requireProblem(t *testing.T, w *httptest.ResponseRecorder, status int, code string) string {
	t.Helper()
	require.Equal(t, status, w.Code, w.Body.String())
	require.Equal(t, "application/problem+json", w.Header().Get("Content-Type"))

	var p struct {
		Title, Code, Detail string
		Status              int
	}
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &p))
	require.Equal(t, code, p.Code, p.Detail)
	require.Equal(t, status, p.Status)
	require.Equal(t, http.StatusText(status), p.Title)
	require.NotEmpty(t, p.Detail)

	return p.Detail
}

type user struct {
	Shop  string `json:"shop"`
	ID    string `json:"userId"`
	Email string `json:"email"`
}

// register saves a user and sends a message.
var register = worker.Typed(func(ctx context.Context, m worker.Message, u user) (worker.Effects, error) {
	doc, err := worker.Load[user](ctx, m, u.ID)
	if err != nil {
		return worker.Effects{}, err
	}
	if doc.Exists {
		return worker.Effects{}, workerhttp.Reject(http.StatusConflict, "UserExists", "The ID is in use.")
	}

	doc.Value = u
	effects := worker.Apply(doc.Save()).Send(worker.JSONMessage("mail", "Welcome", u))
	return workerhttp.Respond(effects, http.StatusCreated, u, "Location: /shops/"+u.Shop+"/users/"+u.ID)
})

func returning(effects worker.Effects, err error) worker.Handler {
	return worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) { return effects, err })
}

// echo responds with the body that it sees.
var echo = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
	return workerhttp.Respond(worker.Effects{}, http.StatusOK, m.Body)
})
