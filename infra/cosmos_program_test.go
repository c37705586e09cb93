package infra_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/role"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	program "github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func TestRoles_PermitEachKindOfProgram(t *testing.T) {
	t.Parallel()

	order := worker.Document{Type: "order", Content: []byte(`{}`)}
	line := worker.Document{Name: "line", Type: "line", Content: []byte(`{}`)}
	event := worker.JSONMessage("events", "Sold", 1)
	patch := worker.Apply(worker.Patch("stock", worker.Increment("/available", -1)))

	creates := program.Program{
		Name: "creates", Types: []string{"order", "line"}, Handler: returning(worker.Create(order, line)),
	}
	changing := func(h worker.Handler, destinations ...string) program.Program {
		return program.Program{
			Name:         "changes",
			Handler:      h,
			Changes:      true,
			Partition:    admission.MustParsePartitionSource("string:body:/sku"),
			Destinations: destinations,
		}
	}

	save := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		stock, err := worker.Load[struct{ Available int }](ctx, m, "stock")
		if err != nil {
			return worker.Effects{}, err
		}

		stock.Value.Available--
		return worker.Apply(stock.Save()).Send(event), nil
	})
	query := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Query[struct{}](ctx, m, "c.available > @1", 0)
		return patch, err
	})
	call := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (string, error) { return "ch_1", nil })
		return worker.Create(order), err
	})
	upsert := worker.Apply(worker.Upsert("price", []byte(`{"version":1}`)))

	for name, tt := range map[string]struct {
		program    program.Program
		deployment role.Deployment
	}{
		"creates": {creates, role.Narrow},
		"sources": {program.Program{Name: "shop", Sources: []program.Program{creates}}, role.Narrow},
		"sends": {program.Program{
			Name: "sends", Types: []string{"order"}, Destinations: []string{"events"},
			Handler: returning(worker.Create(order).Send(event)),
		}, role.WithDestinations},
		"claims": {program.Program{
			Name: "claims", Types: []string{"order"}, Handler: call, Claim: worker.ClaimConfig{Lease: time.Minute},
		}, role.BuiltInRole},
		"patches":          {changing(returning(patch)), role.BuiltInRole},
		"queries":          {changing(query), role.BuiltInRole},
		"sets a version":   {changing(returning(upsert.SetVersion("price", "/version", 1))), role.BuiltInRole},
		"keeps no record":  {changing(returning(upsert.WithoutRecord())), role.BuiltInRole},
		"saves and sends":  {changing(save, "events"), role.BuiltInRole},
		"ordering example": {changing(save, "events"), role.Ordering},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			env := apptest.Start(t, func(o *testenv.Options) {
				o.Config = strings.NewReader(`{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns",
					"Queues":[{"Name":"orders"},{"Name":"events"}]}]}}`)
			})
			env.Put(`{"id":"stock","pk":"chair","available":5}`)
			env.Send("m1", `{"sku":"chair"}`)

			role.Verify(t, env, tt.program, tt.deployment)
		})
	}
}

func TestRoles_PermitARequestThatSends(t *testing.T) {
	t.Parallel()

	effects, err := workerhttp.Respond(worker.Effects{}.Send(worker.JSONMessage("events", "Sold", struct{}{})),
		http.StatusCreated, nil)
	require.NoError(t, err)

	p := program.Program{Name: "api", Changes: true, Destinations: []string{"events"}}
	p.Setup = func(_ context.Context, env *program.Env) (worker.Handler, error) {
		api := workerhttp.API{Committer: env.Committer, Authenticate: workerhttp.BearerToken("web", "token")}
		env.Handle("POST /orders", api.Commit(returning(effects)))
		return returning(effects), nil
	}

	apptest.Test(t, p, func(t *testing.T, s *apptest.Service) {
		s.Services.Account.SetRole(role.Actions(t, role.WithDestinations))

		s.WhenRequest("POST /orders", `{}`, "Authorization: Bearer token", "Idempotency-Key: k1").ThenStatus(201)
		s.ThenSent("events", "Sold", `{}`)
	})
}

func returning(effects worker.Effects) worker.Handler {
	return worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) { return effects, nil })
}
