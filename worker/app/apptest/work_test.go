package apptest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestMain(m *testing.M) { apptest.Main(m, brokenProgram()) }

func program() app.Program {
	return app.Program{
		Name:  "events",
		Types: []string{"event"},
		Handler: worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Create(worker.Document{Type: "event", Content: m.Body}), nil
		}),
	}
}

func brokenProgram() app.Program {
	p := program()
	p.Setup = func(context.Context, *app.Env) (worker.Handler, error) { return nil, errors.New("no price list") }
	return p
}

// A recorder collects the failures of a test that is meant to fail.
type recorder struct {
	*testing.T

	failures chan string
}

func newRecorder(t *testing.T) *recorder { return &recorder{t, make(chan string, 10)} }

func (r *recorder) Errorf(format string, args ...any) { r.failures <- fmt.Sprintf(format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// run calls f, which may end its goroutine with Fatalf.
func (r *recorder) run(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

func TestWork_ReportsEarlyExit(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	env := apptest.Start(r, nil)
	w := env.Work(brokenProgram())
	require.Contains(t, <-r.failures, "no price list")

	env.Send("1", `{}`)
	r.run(func() { env.WaitUntilSettled(24 * time.Hour) })
	require.Contains(t, <-r.failures, "a worker has failed")

	w.Stop()
	require.Empty(t, r.failures, "the exit is reported once")
}

func TestSpawn_ExitExplainsUnsettledMessages(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	env := apptest.Start(r, nil)
	<-env.Spawn().Done()
	require.Empty(t, r.failures, "a test may want its program to crash")

	env.Send("1", `{}`)
	r.run(func() { env.WaitUntilSettled(0) })
	require.Contains(t, <-r.failures, "no price list")
}

func TestStart_AcceptsEntitiesWithoutTimeToLive(t *testing.T) {
	t.Parallel()

	subscriptions := []servicebus.Subscription{{Queue: servicebus.Queue{Name: "all"}}}
	for name, entities := range map[string]servicebus.Config{
		"queue":        {Queues: []servicebus.Queue{{Name: "events"}}},
		"unlimited":    {Queues: []servicebus.Queue{{Name: "events", DefaultMessageTimeToLive: servicebus.Forever}}},
		"subscription": {Topics: []servicebus.Topic{{Name: "events", Subscriptions: subscriptions}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := apptest.Start(t, func(o *testenv.Options) { o.Entities = &entities }, "WORKER_INBOX_RECORD=true")
			w := env.Work(program())
			env.Send("1", `{}`)
			env.WaitUntilSettled(time.Minute)
			require.Equal(t, 1, w.Stop()["created"])
		})
	}
}
