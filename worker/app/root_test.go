package app

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

// Not parallel: it modifies os.Args.
func TestRun_IgnoresOSArgs(t *testing.T) {
	words := os.Args
	os.Args = []string{words[0], "nope"}
	defer func() { os.Args = words }()
	code, stdout, stderr := execute(t, nil, "")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.Contains(t, stdout, "healthcheck")
}

func TestRun_ExplainsUsageErrors(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		args []string
		want string
	}{
		{"no such command", []string{"nope"}, `unknown command "nope" for "orderworker"`},
		{"unknown subcommand", []string{"deadletter", "nope"}, `unknown command "nope" for "orderworker deadletter"`},
		{"unexpected argument", []string{"run", "extra"}, `Usage: orderworker run [flags]`},
		{"missing argument", []string{"get"}, `Usage: orderworker get [KEY] [flags]`},
		{"too many arguments", []string{"get", "a", "b"}, `accepts 1 argument, received 2`},
		{
			"no such flag", []string{"run", "--nonsense"},
			"unknown flag: --nonsense\nUsage: orderworker run [flags]\nSee orderworker run --help",
		},
		{"unknown shorthand", []string{"run", "-x"}, `unknown shorthand flag: 'x' in -x`},
		{"flag without its value", []string{"run", "--queue"}, `flag needs an argument: --queue`},
		{"non-numeric value", []string{"check", "--peek", "many"}, `"many" is not an integer`},
		{
			"path that is not served", []string{"healthcheck", "--path", "/health"},
			`"/health" is not one of /livez, /readyz`,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			code, stdout, stderr := execute(t, nil, "", tt.args...)
			require.Equal(t, cli.ExitUsage, code, stderr)
			require.Empty(t, stdout)
			require.Contains(t, stderr, tt.want)
			require.NotContains(t, stderr, "strconv")
		})
	}
}

func TestHealth_ServerHasTimeouts(t *testing.T) {
	t.Parallel()
	s := healthServer(nil)
	require.Positive(t, s.IdleTimeout)
	require.Positive(t, s.ReadHeaderTimeout)
	require.Positive(t, s.WriteTimeout)
}

func TestHealthcheck_UsesNoProxy(t *testing.T) {
	t.Parallel()
	require.Nil(t, directClient.Transport.(*http.Transport).Proxy,
		"HTTP_PROXY must not apply to the container's own address")
}

func TestHealthcheck_ProbesConfiguredAddress(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))

	t.Cleanup(server.Close)
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	for _, tt := range []struct {
		name, address, path string
		code                int
	}{
		{"alive", server.Listener.Addr().String(), "/livez", cli.ExitOK},
		{"not ready", server.Listener.Addr().String(), "/readyz", cli.ExitFailure},
		{"not ready, without the slash", server.Listener.Addr().String(), "readyz", cli.ExitFailure},
		{"all interfaces", ":" + port, "/livez", cli.ExitOK},
		{"connection refused", unusedAddress(t), "/livez", cli.ExitFailure},
		{"switched off", "off", "/livez", cli.ExitUsage},
		{"invalid address", "here", "/livez", cli.ExitUsage},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			code, _, stderr := execute(t, []string{"WORKER_HEALTH_ADDRESS=" + tt.address}, "", "healthcheck", "--path",
				tt.path)
			require.Equal(t, tt.code, code, stderr)
		})
	}
}

func TestHealthcheck_PrintsReadinessProblems(t *testing.T) {
	t.Parallel()
	const unready = `{"ready":false,"problems":[{"part":"broker","detail":"no such queue"}]}`

	for _, tt := range []struct{ body, want string }{
		{unready, "\n  - broker: no such queue\n"},
		{`{"sources":{"a":{"ready":true},"b":` + unready + `}}`, "\n  - b: broker: no such queue\n"},
		{"<html>", "\n"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, tt.body, http.StatusServiceUnavailable)
		}))
		t.Cleanup(server.Close)

		environ := []string{"WORKER_HEALTH_ADDRESS=" + server.Listener.Addr().String()}
		code, _, stderr := execute(t, environ, "", "healthcheck", "--path", "/readyz")
		require.Equal(t, cli.ExitFailure, code)
		require.Equal(t, "orderworker: "+server.URL+"/readyz returned 503 Service Unavailable"+tt.want, stderr)
	}
}

// Sequence numbers are per queue, so a suggested command must target the same queue.
func TestSuggest_RepeatsSettings(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	delete(d.settings, "SERVICEBUS_QUEUE")
	_, stdout, _ := d.run("show", "2", "--queue", "orders", "--body-max-bytes=1000000")
	suggested := 0
	for line := range strings.Lines(stdout) {
		if command, ok := strings.CutPrefix(line, "      orderworker "); ok {
			suggested++
			require.Contains(t, command, " --queue=orders --body-max-bytes=1000000")
		}
	}

	require.Equal(t, 3, suggested, stdout)
	for _, args := range [][]string{
		{"show", "99"}, {"discard", "1", "--reason", "x", "--archive", d.file("a b.jsonl")},
		{"plan", "--file", d.file("p.jsonl")},
	} {
		_, _, stderr := d.run(append(args, "--queue", "orders")...)
		require.Contains(t, stderr, " --queue=orders", args)
		require.NotContains(t, stderr, "/a b.jsonl --", "a shell would read two words")
	}

	_, _, stderr := d.run("show", "99", "--forwarded")
	require.Contains(t, stderr, "deadletter log --sequence 99 --forwarded")
}

func TestDeadletterLog_IsPerQueue(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	code, _, stderr := d.runWith(`{"message_id":"p1","body":{"a":1}}`+"\n", "import", "-", "--execute", "--reason",
		"of another queue", "--queue", "payments")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.NotContains(t, d.ok("log"), "of another queue")
	require.Contains(t, d.ok("log", "--queue", "payments"), "of another queue")
}

func TestSuggest_UsesTypedExecutable(t *testing.T) {
	t.Parallel()
	require.Equal(t, "./shop-payments", invokedName("./shop-payments"))
	require.Equal(t, `'/my programs/shop'`, invokedName("/my programs/shop"))
	require.Empty(t, invokedName("/cache/go-build123/b001/exe/orderworker"), "it is gone when go run ends")

	source := Program{Name: "shop-payments"}
	s := system{Program{Name: "shop", Sources: []Program{source}}, Process{Command: "./shop"}}
	require.Equal(t, "./shop --source shop-payments", s.commandOf(source))
}
