package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A retryingWorker is a worker with deferral, and the commands that reach it.
type retryingWorker struct {
	*worker.Worker

	t         *testing.T
	variables map[string]string
	store     *storetest.Mem
	healthURL string
	queued    func() int
}

func startRetrying(t *testing.T, claim worker.ClaimConfig, handler worker.HandlerFunc) retryingWorker {
	t.Helper()
	env, variables := serve(t, testenv.Options{})

	sys := system{Process: Process{Environ: environOf(variables)}, program: testProgram()}
	cfg, err := resolve(sys, &pflag.FlagSet{}, settings.Receiving)
	require.NoError(t, err)
	store := storetest.NewMem()
	c := worker.Config{Claim: claim, Retry: worker.RetryConfig{Defer: true}}
	w, err := worker.New(c, worker.NewBroker(cfg.serviceBus, cfg.Broker.Queue), store, handler)
	require.NoError(t, err)

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) })
	t.Cleanup(running.Wait)
	health := httptest.NewServer(sources{{name: cfg.Source, worker: w}}.healthHandler(false))
	t.Cleanup(health.Close)
	variables["WORKER_HEALTH_ADDRESS"] = health.Listener.Addr().String()

	queued := func() int {
		counts, _ := env.Broker.Counts(cfg.Broker.Queue)
		return counts.Total()
	}
	return retryingWorker{w, t, variables, store, health.URL, queued}
}

// run returns the output of a command that succeeds, or the error of one that fails.
func (w retryingWorker) run(want int, stdin string, args ...string) string {
	w.t.Helper()
	code, stdout, stderr := execute(w.t, environOf(w.variables), stdin, args...)
	require.Equal(w.t, want, code, stderr)
	if want != cli.ExitOK {
		return stderr
	}
	return stdout
}

func TestRetries_ListAndRetryNow(t *testing.T) {
	t.Parallel()

	var fixed atomic.Bool
	handler := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		if !fixed.Load() {
			return worker.Effects{}, worker.RetryAfter(20*time.Minute, errors.New("quota exceeded"))
		}
		return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
	})

	w := startRetrying(t, worker.ClaimConfig{}, handler)
	run := w.run

	run(cli.ExitOK, `{"message_id":"a","body":{}}`+"\n"+`{"message_id":"b","body":{}}`, "send")
	require.Eventually(t, func() bool { return len(w.Retries()) == 2 }, time.Minute, 10*time.Millisecond)
	require.Contains(t, run(cli.ExitOK, "", "retries", "list"), "quota exceeded")
	require.Contains(t, run(cli.ExitOK, "", "retries", "list", "--local"), "quota exceeded")
	require.NoError(t, probe(w.healthURL+"/readyz?latch"))

	require.Contains(t, run(cli.ExitFailure, "", "retries", "now", "1", "99"),
		"message 99: the message is not in the queue")
	var listed []worker.Retry
	require.NoError(t, json.Unmarshal([]byte(run(cli.ExitOK, "", "retries", "list", "--output", "json")), &listed))
	require.True(t, listed[0].Due.Before(listed[1].Due.Add(-10*time.Minute)), "only the first was brought forward")

	fixed.Store(true)
	run(cli.ExitOK, "", "retries", "now", "--all")
	run(cli.ExitOK, "", "retries", "now", "--all", "--local")
	require.Eventually(t, func() bool { return w.store.Len() == 2 }, time.Minute, 10*time.Millisecond)

	// The operator has listed message 1, and a worker has processed it since.
	require.Eventually(t, func() bool { return w.queued() == 0 }, time.Minute, 10*time.Millisecond)
	require.Contains(t, run(cli.ExitFailure, "", "retries", "now", "1"), "message 1: the message is not in the queue")

	run(cli.ExitFailure, "", "retries", "now", "99", "--local")
	run(cli.ExitUsage, "", "retries", "now")
	run(cli.ExitUsage, "", "retries", "now", "first")
}

func TestRetries_NowStartsOneProbeOfAPausedStep(t *testing.T) {
	t.Parallel()

	w := startRetrying(t, worker.AtMostOnce(), func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) { return 0, errors.New("status 503") })
		return worker.Effects{}, err
	})

	var backlog strings.Builder
	for n := range 80 {
		fmt.Fprintf(&backlog, `{"message_id":"%d","body":{}}`+"\n", n)
	}
	w.run(cli.ExitOK, backlog.String(), "send")
	require.Eventually(t, func() bool { return len(w.Retries()) > 30 }, time.Minute, 10*time.Millisecond)

	for _, local := range []string{"--local=false", "--local"} {
		args := []string{"retries", "now", local}
		for _, r := range w.Retries()[:10] {
			args = append(args, fmt.Sprint(r.SequenceNumber))
		}

		// The exit code is not checked, because a regular probe may have taken one of the messages.
		_, stdout, stderr := execute(t, environOf(w.variables), "", args...)
		require.Equal(t, "1 message now due for a retry.\n", stdout)
		require.Contains(t, stderr, `"step charge" is paused. A probe starts`)
	}
}
