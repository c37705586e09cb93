package apptest

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// desk is tickets with routes. POST /do/SUBJECT acts as a message with the subject.
func desk() app.Program {
	p := tickets()
	p.Setup = func(_ context.Context, env *app.Env) (worker.Handler, error) {
		api := workerhttp.API{Committer: env.Committer, Authenticate: workerhttp.BearerToken("a", env.Getenv("TOKEN"))}
		for _, subject := range []string{"Big", "Fail", "Panic"} {
			env.Handle("POST /do/"+subject, api.Commit(worker.Typed(
				func(ctx context.Context, m worker.Message, c command) (worker.Effects, error) {
					m.Subject = subject
					return counter(ctx, m, c)
				})))
		}

		env.Handle("GET /crash", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("no desk") }))
		env.Handle("GET /wrapped", http.StripPrefix("/w", workerhttp.API{}.Read(nil)))
		env.Handle("GET /own", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			env.Logger.ErrorContext(r.Context(), "the till is closed", slog.String("event", "sale"))
			w.Header()["Vary"] = []string{"A", "B"}
			w.WriteHeader(http.StatusBadGateway)
		}))
		return nil, nil
	}
	return p
}

func post(s *Service, subject string) *Response {
	return s.WhenRequest("POST /do/"+subject, berlin, "Authorization: Bearer t", "Idempotency-Key: "+subject)
}

func TestTest_FailsUntilFailureIsExpected(t *testing.T) {
	t.Parallel()
	forward := func(s *Service, subject string) *Result {
		s.When("m1", "Forward", `{"store":"b","wait":"`+subject+`"}`).ThenCommitted()
		return s.Result(s.Sent("tickets")[0])
	}

	for name, tt := range map[string]struct {
		fail func(*Service) (expect func())
		want string
	}{
		"own dead letter": {func(s *Service) func() {
			r := forward(s, "Empty")
			return func() { r.ThenDeadLettered("InvalidEffects") }
		}, `own message "Empty" .* InvalidEffects: The handler returned.*s.ThenDeadLettered\("InvalidEffects"\)`},

		"second dead letter of an ID": {func(s *Service) func() {
			s.When("m1", "Reject", berlin).ThenDeadLettered("SoldOut")
			s.When("m1", "Reject", berlin)
			return func() { s.ThenDeadLettered("SoldOut") }
		}, `"m1" is dead-lettered as SoldOut: .*no seat is left`},

		"discarded dead letter": {func(s *Service) func() {
			s.When("m1", "Reject", berlin)
			s.Run("deadletter", "discard", "1", "--reason=sold out", "--accept-warning", "--no-archive")
			return func() { s.ThenDeadLettered("SoldOut") }
		}, "dead-lettered as SoldOut"},

		"dead letter after retries": {func(s *Service) func() {
			r := s.When("m1", "Fail", berlin).ThenRetrying()
			s.Advance(5 * time.Minute)
			return func() { r.ThenDeadLettered("HandlerError") }
		}, "dead-lettered as HandlerError.*on fire"},

		"retry": {func(s *Service) func() {
			r := forward(s, "Fail")
			return func() { r.ThenRetrying() }
		}, `still retrying: .*on fire.*ThenRetrying\(\) on s.Result\(s.ThenSent\("tickets", "Fail"`},

		"panic": {func(s *Service) func() {
			r := s.When("m1", "Panic", berlin).ThenRetrying()
			return func() { r.ThenPanicked() }
		}, `panic: out of paper.*apptest.counter.*ThenPanicked`},

		"dead letter of a panic": {func(s *Service) func() {
			r := s.When("m1", "Panic", berlin)
			s.Advance(5 * time.Minute)
			return func() { r.ThenDeadLettered("HandlerPanic") }
		}, "dead-lettered as HandlerPanic"},

		"unsent": {func(s *Service) func() {
			s.Services.Faults.Add(fault.On(history.Send).Always().Before(fault.Reject("amqp:unauthorized-access")))
			post(s, "Big").ThenStatus(http.StatusOK)
			return func() { s.ThenUnsent("mail", "Big") }
		}, `still unsent: .*ThenUnsent\("mail", "Big"\)`},

		"failed request": {func(s *Service) func() {
			r := post(s, "Fail")
			return func() { r.ThenStatus(r.Status) }
		}, `POST /do/Fail got 50.*Cause: .*on fire.*ThenStatus\(50`},

		"panic in a request": {func(s *Service) func() {
			r := post(s, "Panic")
			r.ThenStatus(r.Status)
			return func() { r.ThenPanicked() }
		}, `POST /do/Panic panicked.*out of paper.*apptest.counter`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			Test(t, desk(), func(t *testing.T, s *Service) {
				expect := tt.fail(s)
				require.Regexp(t, "(?s)"+tt.want, s.deployment.report())
				require.Regexp(t, "(?s)"+tt.want, failureOf(s, s.deployment.verify))
				expect()
			}, "TOKEN=t", "WORKER_RETRY_SPREAD=1m")
		})
	}
}

func TestTest_VerifiesAtTheEnd(t *testing.T) {
	t.Parallel()
	var d *deployment
	Test(t, tickets(), func(_ *testing.T, s *Service) { d = s.deployment })
	require.True(t, d.verified)
}

func TestService_ComparesNumbersExactly(t *testing.T) {
	t.Parallel()
	const exact, rounded = `{"big":9007199254740993}`, `{"big":9007199254740992}`

	Test(t, desk(), func(t *testing.T, s *Service) {
		response := post(s, "Big")
		result := s.When("m1", "Big", berlin)

		for name, assert := range map[string]func(string){
			"body":     func(want string) { response.ThenBody(want) },
			"outcome":  func(want string) { result.ThenOutcome(want) },
			"document": func(want string) { s.ThenDocument("count", want) },
			"sent":     func(want string) { s.ThenSent("mail", "Big", want) },
		} {
			require.Contains(t, failureOf(s, func() { assert(rounded) }), "9007199254740993", name)
			assert(exact)
		}

		var count struct{ Big int64 }
		s.Document("count", &count)
		require.Equal(t, int64(1<<53+1), count.Big)

		s.Given(`{"id":"given","pk":"a","big":9007199254740993}`)
		s.ThenDocument("given", rounded)
	}, "TOKEN=t")
}

func TestService_RefusesAmbiguousAndUnknownNames(t *testing.T) {
	t.Parallel()
	Test(t, desk(), func(t *testing.T, s *Service) {
		s.Given(`{"id":"rack","pk":"a","free":1}`, `{"id":"rack","pk":"b","free":2}`)
		s.ThenDocument("rack", `{"pk":"b","free":2}`)
		require.Empty(t, s.Sent("MAIL"))
		own := s.WhenRequest("GET /own", "").ThenStatus(http.StatusBadGateway).ThenHeader("Vary", "A, B")

		for _, tt := range []struct {
			step func()
			want string
		}{
			{func() { s.ThenDocument("rack", `{"free":1}`) }, "2 partitions have this id. Add the partition key /pk"},
			{func() { s.ThenDocument("rack", `{"pk":"b","free":1}`) }, `"free":2`},
			{func() { s.Document("rack", new(any)) }, "2 partitions"},
			{func() { s.ThenNoDocument("rack") }, "want no document"},
			{func() { s.ThenNoDocument("") }, "id is empty"},
			{func() { s.Sent("mial") }, `no destination "mial". It has ["mail" "tickets"]`},
			{func() { s.ThenSent("mial", "", `{}`) }, "no destination"},
			{func() { s.ThenUnsent("mial", "") }, "no destination"},
			{func() { s.ThenUnsent("mail", "Big") }, "want a failed send"},
			{func() { s.ThenDeadLettered("SoldOut") }, "want a further message"},
			{func() { s.When("m1", "Add", berlin).ThenPanicked() }, "but it is committed"},
			{func() { s.WhenRequest("GET /onw", "") }, `no such route. It has ["POST /do/Big"`},
			{func() { s.WhenRequest("PUT /own", "") }, "no such route"},
			{func() { s.Run("deadletter", "lsit") }, "exited with"},
			{func() { own.ThenHeader("Vary: A", "") }, "not the name of a header"},
			{func() { own.ThenHeader("Vary", "A") }, "want the header"},
			{func() { own.ThenPanicked() }, "want a panic"},
		} {
			require.Contains(t, failureOf(s, tt.step), tt.want)
		}
	}, "TOKEN=t")
}

func TestService_FailuresShowHiddenCauses(t *testing.T) {
	t.Parallel()
	Test(t, desk(), func(t *testing.T, s *Service) {
		failed := post(s, "Fail")
		require.Regexp(t, "Cause: .*on fire", failureOf(s, func() { failed.ThenStatus(http.StatusOK) }))
		failed.ThenStatus(failed.Status)

		wrapped := s.WhenRequest("GET /wrapped", "").ThenStatus(http.StatusInternalServerError)
		require.Contains(t, failureOf(s, func() { wrapped.ThenBody(`{"n":1}`) }), "empty secret")
		require.Contains(t, failureOf(s, func() { s.WhenRequest("GET /crash", "") }), "Cause: panic: no desk")

		s.WhenRequest("GET /own", "").ThenStatus(http.StatusBadGateway)
		require.Contains(t, s.deployment.report(), "the till is closed")

		s.When("m1", "Remind", `{"store":"b","wait":"1s"}`)
		s.Advance(time.Second)
		require.Contains(t, failureOf(s, func() { s.Result(s.Sent("tickets")[0]).ThenCommitted() }),
			"sent to tickets, and the selected source receives from orders")
		require.Regexp(t, `does not receive from tickets.*"Reminder".*SERVICEBUS_QUEUE=tickets`, s.deployment.report())

		require.Regexp(t, `(?s)at startup.*invalid HTTP route.*empty secret.*Env.Getenv`,
			failureOf(s, func() { s.Restart("TOKEN=") }))
	}, "TOKEN=t", "SERVICEBUS_QUEUE=orders", "WORKER_LOG_LEVEL=error")
}
