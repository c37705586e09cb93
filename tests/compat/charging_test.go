//go:build compat

package compat

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// releaseWithoutAtMostOnce stores neither a step's shape nor the time of its doubt.
const releaseWithoutAtMostOnce = "643749a3"

func TestUpgrade_ReleaseKeepsCallInDoubtOfAtMostOnce(t *testing.T) {
	var calls atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	t.Cleanup(provider.Close)

	source := read(t, "charging", "main.go")
	released := strings.NewReplacer(
		"worker.AtMostOnce()", "worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}",
		`"os"`, `"os"; "time"`,
	).Replace(source)

	old := deploy(t, buildProgram(t, extract(t, releaseWithoutAtMostOnce), released)).
		on("review", "PROVIDER_URL="+provider.URL, "WORKER_RETRY_SPREAD=2s")
	upgraded := old
	upgraded.version = buildProgram(t, current, source)

	order := messages(`{}`, "order-1")
	upgraded.process(order)
	require.Contains(t, upgraded.run("", "deadletter show 1"), `"charge":`, "the shape is stored")

	// A copy reaches an old replica, which would have repeated this call had it made it.
	old.process(order)
	require.Equal(t, map[string]int{"ClaimExpired": 2}, old.deadLetterReasons())
	require.Contains(t, old.run("", "claims list"), "order-1")

	old.run("", `deadletter resolve 1 --attempt 1 --as done --outcome {"charge":"ch_1"}`+audit)
	upgraded.process(order)

	stored, found := old.Account.Document(old.Database, old.Container, "order-1")
	require.True(t, found)
	require.Contains(t, stored.Body, `"charge":"ch_1"`)
	require.EqualValues(t, 1, calls.Load())
}
