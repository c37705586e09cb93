package app_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// seatsProgram changes a document, so its inbox records have no content.
func seatsProgram() app.Program {
	return app.Program{Name: "seats", Changes: true, Handler: worker.HandlerFunc(
		func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{
				Changes: []worker.Change{worker.Upsert("hall", []byte(`{"sold":true}`))},
				Outcome: []byte(`{"row":7}`),
			}, nil
		})}
}

// withConflict commits one body in the session east, and dead-letters another from west as number 2.
func withConflict(t *testing.T, first, second string, settings ...string) *apptest.Env {
	t.Helper()
	env := apptest.Start(t, func(o *testenv.Options) {
		o.Adjust = func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false }
	}, settings...)

	w := env.Work(seatsProgram())
	for _, m := range [][2]string{{"east", first}, {"west", second}} {
		env.SendMessages(&azservicebus.Message{MessageID: new("o-1"), SessionID: &m[0], Body: []byte(m[1])})
		env.WaitUntilSettled(time.Minute)
	}
	w.Stop()

	return env
}

func TestDiff_WithoutAKeptBodyShowsTheOutcomeAndSessions(t *testing.T) {
	t.Parallel()
	env := withConflict(t, `{"seats":2}`, `{"seats":3}`)

	description := env.DeadLetters()[0].Description
	require.Contains(t, description, "body is not kept (set WORKER_KEEP_BODIES=true")
	require.Contains(t, description, `in session "east", and this one is in session "west"`)
	require.NotContains(t, description, "edited")

	code, stdout, stderr := env.Command(seatsProgram(), "", "deadletter", "diff", "2")
	require.Equal(t, 4, code)
	require.Contains(t, stderr, "is not kept. To compare later conflicts, set WORKER_KEEP_BODIES=true")

	for _, output := range []string{stdout, env.Run(seatsProgram(), "deadletter", "show", "2")} {
		require.Regexp(t, `first session +east\nthis session +west`, output)
		require.Regexp(t, `recorded outcome +\{"row":7\}`, output)
	}
}

func TestDiff_ComparesWithTheKeptBody(t *testing.T) {
	t.Parallel()
	env := withConflict(t, `{"seats":2}`, `{"seats":3}`, "WORKER_KEEP_BODIES=true")
	require.Contains(t, env.DeadLetters()[0].Description, "They differ at /seats.")

	code, stdout, stderr := env.Command(seatsProgram(), "", "deadletter", "diff", "2")
	require.Equal(t, 3, code)
	require.Contains(t, stdout, "/seats\n    - 2\n    + 3")
	require.Contains(t, stderr, "- is the stored body")
	require.Contains(t, env.Run(seatsProgram(), "get", "o-1", "-o=json"), `\"seats\":2`)
}

func TestDiff_AgreesWithShowAboutAHandlersDocument(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, func(o *testenv.Options) {
		o.Adjust = func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false }
	})

	place := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(
			worker.Document{Type: "order", Content: append([]byte(`{"status":"Placed",`), m.Body[1:]...)},
			worker.Document{Name: "audit", Type: "audit", Content: []byte(`{}`)}), nil
	})
	p := app.Program{
		Name:    "shop",
		Types:   []string{"order", "audit"},
		Handler: worker.Route(worker.ByBody("/kind"), map[string]worker.Handler{"Place": place}, worker.RejectUnknown),
	}

	w := env.Work(p)
	for _, body := range []string{`{"kind":"Place","total":40}`, `{"kind":"Place","total":41}`} {
		env.Send("A1", body)
		env.WaitUntilSettled(time.Minute)
	}
	w.Stop()

	code, diff, stderr := env.Command(p, "", "deadletter", "diff", "2")
	require.Equal(t, 3, code)
	require.Contains(t, stderr, "- is the handler's first document")

	for _, output := range []string{diff, env.Run(p, "deadletter", "show", "2")} {
		t.Log(output)
		require.Regexp(t, `Note: .* includes the handler's own members\. .*WORKER_KEEP_BODIES`, output)
		require.Contains(t, output, "  /status\n    - \"Placed\"\n  /total\n    - 40\n    + 41\n")
		require.NotRegexp(t, `edited|cannot be (shown|listed)|[0-9a-f]{64}`, output)
	}

	require.Regexp(t, `"storedHash": ?"[0-9a-f]{64}"`, env.Run(p, "deadletter", "show", "2", "-o", "json"))
	require.Regexp(t, `A1 +Place\n`, env.Run(p, "deadletter", "list"))
	require.NotContains(t, env.DeadLetters()[0].Description, "edited")
}

func TestDiff_ComparesBinaryBodies(t *testing.T) {
	t.Parallel()
	env := withConflict(t, "\x00\x01\xfe", "\x00\x01\xff\x02", "WORKER_KEEP_BODIES=true", "WORKER_CONTENT=bytes")

	code, stdout, _ := env.Command(seatsProgram(), "", "deadletter", "diff", "2")
	require.Equal(t, 3, code)
	require.Contains(t, stdout, "- 3 bytes, from offset 2: fe\n    + 4 bytes, from offset 2: ff02")

	var shown map[string]any
	require.NoError(t, json.Unmarshal([]byte(env.Run(seatsProgram(), "deadletter", "show", "2", "-o", "json")), &shown))
	require.Equal(t, "AAH+", shown["stored_b64"])
}
