package app_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func TestRoutes_StayInServiceDuringADownstreamOutage(t *testing.T) {
	t.Parallel()

	down := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Unavailable("bank", errors.New("no route"))
	})
	p := withSetup(func(_ context.Context, e *app.Env) (worker.Handler, error) {
		e.Handle("GET /", http.NotFoundHandler())
		return down, nil
	})

	for routes, want := range map[string]string{"127.0.0.1:0": "200 OK", "off": "503 Service Unavailable"} {
		d, address := newDeployment(t), vacantAddress(t)
		w := d.Work(p, "--health-address", address, "--http-address", routes)
		d.Send("m1", `{}`)

		awaitResponse(t, address, "/readyz", `"part":"handler"`)
		require.Contains(t, fetch(address, "/readyz"), want+` {"ready":false`)
		w.Stop() // while the broker is still there to take the message back
	}
}

func TestRoutes_AreValidatedAtStartup(t *testing.T) {
	t.Parallel()

	p := withSetup(func(_ context.Context, e *app.Env) (worker.Handler, error) {
		api := workerhttp.API{Committer: e.Committer, Authenticate: workerhttp.BearerToken("web", e.Getenv("UNSET"))}
		e.Handle("POST /orders", api.Commit(subscriber().Handler))
		return subscriber().Handler, nil
	})

	const problem = `invalid HTTP route "POST /orders": workerhttp: API.Authenticate is nil`
	d := newDeployment(t)
	d.rejects(p, 2, problem, "run")

	code, stdout, stderr := d.Command(p, "", "check")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, problem)
}

func TestRoutes_ReadDocumentsAndAreCounted(t *testing.T) {
	t.Parallel()

	p := withSetup(func(_ context.Context, e *app.Env) (worker.Handler, error) {
		anyone := func(*http.Request, []byte) (string, error) { return "web", nil }
		show := worker.Typed(func(ctx context.Context, _ worker.Message, r struct{ ID string }) (worker.Effects, error) {
			state, err := e.Read(ctx, "", r.ID)
			return worker.Effects{Outcome: state.Content}, err
		})

		e.Handle("GET /orders/{id}", workerhttp.API{Committer: e.Committer, Authenticate: anyone}.Read(show))
		return subscriber().Handler, nil
	})

	d, address := newDeployment(t), vacantAddress(t)
	d.Put(`{"id":"7","pk":"7","amount":40}`)
	w := d.Work(p, "--http-address", address)

	awaitResponse(t, address, "/orders/7", `"amount":40`)
	require.Contains(t, fetch(address, "/order/7"), "404")

	counts := w.Stop()
	require.Equal(t, 1, counts["request_read"])
	require.Equal(t, 1, counts["request_rejected"])
}
