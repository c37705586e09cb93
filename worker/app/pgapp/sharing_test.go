package pgapp_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

func TestSharing_TwoQueuesWithOneConsumerNameAreReported(t *testing.T) {
	t.Parallel()
	const warning = "have the same consumer name"

	for _, store := range []string{"PostgreSQL", "Cosmos DB"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			p := app.Program{Name: "shop", Types: []string{"order"}}
			p.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
				return worker.Ignore("Seen"), nil
			})

			var settings []string
			if store == "PostgreSQL" {
				p.Store = pgapp.Driver{}
				p.Types = nil
				settings = []string{"POSTGRES_URL=" + pgtest.Store(t, "").Pool().Config().ConnString(), "WORKER_ALLOW_KEYS=true"}
			}
			env := apptest.Start(t, func(o *testenv.Options) {
				o.Entities = &servicebus.Config{Queues: []servicebus.Queue{{Name: "orders"}, {Name: "cancelled"}}}
			}, settings...)

			warningsOfRun := func(queue string, flags ...string) int {
				var log bytes.Buffer
				p := p
				p.LogHandler = slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})

				_, err := env.Services.Broker.Send(queue, servicebus.Message{
					Properties: &servicebus.Properties{MessageID: "m"},
					BodyKind:   servicebus.BodyData,
					Data:       [][]byte{[]byte(`{}`)},
				})
				require.NoError(t, err)

				w := env.Work(p, append(flags, "--queue="+queue)...)
				require.Eventually(t, func() bool {
					left, err := env.Services.Broker.Messages(queue)
					return err == nil && len(left) == 0
				}, patience, 5*time.Millisecond)
				w.Stop()
				return strings.Count(log.String(), warning)
			}

			require.Zero(t, warningsOfRun("orders"))
			require.NotContains(t, env.Run(p, "check"), warning)
			require.Contains(t, env.Run(p, "check", "--queue=cancelled"), warning, "before its first run")

			require.Equal(t, 1, warningsOfRun("cancelled"))
			require.Equal(t, 1, warningsOfRun("orders"), "the first queue loses messages too")
			require.Contains(t, env.Run(p, "check"), "Program.Sources")

			env.Run(p, "manifest", "migrate", "--queue=cancelled", "--consumer=own", "--execute", "--reason=shared")
			require.Zero(t, warningsOfRun("cancelled", "--consumer=own"))
			require.NotContains(t, env.Run(p, "check"), warning)
		})
	}
}
