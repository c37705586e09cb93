package app_test

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

// Proxy variables and trusted roots are read once per process, so their test needs child processes.
func TestMain(m *testing.M) { apptest.Main(m, subscriber()) }

// tunnel returns an HTTP proxy that requires a password and connects only to the given addresses.
func tunnel(t *testing.T, targets map[string]string) *httptest.Server {
	t.Helper()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("ops:right")) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}

		upstream, err := net.Dial("tcp", targets[r.Host])
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer upstream.Close()

		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()

		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(client, upstream)
			client.Close()
		}()
		io.Copy(upstream, client)
	}))

	t.Cleanup(proxy.Close)
	return proxy
}

func TestWebSockets_CommandsWorkThroughAProxy(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SSL_CERT_FILE is needed to trust the test certificate")
	}

	t.Parallel()
	d := newDeployment(t)

	certificate, pem, err := cosmosdb.SelfSigned("bus.localhost", "store.localhost")
	require.NoError(t, err)
	roots := filepath.Join(t.TempDir(), "roots.pem")
	require.NoError(t, os.WriteFile(roots, pem, 0o600))

	serveTLS := func(h http.Handler) string {
		server := httptest.NewUnstartedServer(h)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
		server.StartTLS()
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}

	// The services' advertised port is vacant, so only the proxy can reach them.
	_, port, _ := net.SplitHostPort(vacantAddress(t))
	bus, store := "bus.localhost:"+port, "store.localhost:"+port
	proxy := tunnel(t, map[string]string{
		bus:   serveTLS(d.Services.Broker.Handler()),
		store: serveTLS(d.Services.Account),
	})

	command := func(password, line string) *exec.Cmd {
		c := exec.CommandContext(t.Context(), os.Args[0], strings.Fields(line)...)
		c.Stdin = strings.NewReader(`{"message_id":"m1","body":{"large":"` + strings.Repeat("x", 200_000) + `"}}`)
		c.Env = append(d.Services.Environ(),
			"APPTEST_PROGRAM=1", "GORACE=atexit_sleep_ms=0", "SSL_CERT_FILE="+roots,
			"HTTPS_PROXY=http://ops:"+password+"@"+proxy.Listener.Addr().String(),
			"WORKER_ALLOW_KEYS=true", "WORKER_HEALTH_ADDRESS=off", "WORKER_DESTINATIONS=orders",
			"COSMOS_ENDPOINT=https://"+store, "SERVICEBUS_TRANSPORT=websockets",
			"SERVICEBUS_CONNECTION_STRING="+
				strings.Replace(d.Services.Broker.ConnectionString(bus), "Emulator=true", "Emulator=false", 1))
		return c
	}

	d.expire("m2", orderBody)
	for _, line := range []string{
		"send", "check --peek 1", "deadletter reprocess 1 --reason=t", "get m2", "outbox list",
	} {
		output, err := command("right", line).CombinedOutput()
		require.NoError(t, err, "%s: %s", line, output)
	}

	// The first settlement loses its connection, so the worker has to open another tunnel.
	d.Services.Faults.Add(fault.On(history.Complete).Before(fault.Action{Kind: fault.CloseConnection}))
	running := command("right", "run")
	require.NoError(t, running.Start())
	d.WaitUntilSettled(30 * time.Second)
	require.NoError(t, running.Process.Signal(os.Interrupt))
	require.NoError(t, running.Wait())
	require.Subset(t, d.Services.Stored(), []string{"m1", "m2"})

	output, err := command("mistyped", "send").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(output), "Proxy Authentication Required")
	require.NotContains(t, string(output), "mistyped")
}

func TestWebSockets_ConnectionStringSelectsTheTransport(t *testing.T) {
	t.Parallel()
	broker := newDeployment(t).Services.Broker
	server := httptest.NewServer(broker.Handler())
	defer server.Close()

	var output strings.Builder
	connection := strings.TrimSuffix(broker.ConnectionString(server.Listener.Addr().String()), ";")
	code := app.Run(t.Context(), subscriber(), app.Process{
		Args:    []string{"send"},
		Environ: []string{"SERVICEBUS_CONNECTION_STRING=" + connection + ";TransportType=AmqpWebSockets"},
		Stdin:   strings.NewReader(`{"message_id":"m1","body":{}}`),
		Stdout:  &output,
		Stderr:  &output,
	})

	require.Zero(t, code, output.String())

	counts, err := broker.Counts("orders")
	require.NoError(t, err)
	require.Equal(t, 1, counts.Active)
}

type leakyCredential struct{ calls atomic.Int32 }

func (c *leakyCredential) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	c.calls.Add(1)
	return azcore.AccessToken{}, errors.New("vault rejected eyJhbGciOi.eyJzdWIi.c2lnbmF0dXJl")
}

func TestCredential_TokenInAnErrorIsNotLogged(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	credential := &leakyCredential{}
	p.Credential = credential

	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	var logs strings.Builder
	health := vacantAddress(t)
	process := app.Process{
		Args:    []string{"run", "--health-address", health, "--cosmos-endpoint", "https://" + vacantAddress(t)},
		Environ: append(d.Services.Environ(), "COSMOS_KEY="),
		Stdout:  &logs,
		Stderr:  &logs,
	}

	ended := make(chan int, 1)
	go func() { ended <- app.Run(ctx, p, process) }()

	awaitResponse(t, health, "/readyz", "vault rejected")
	require.NotContains(t, fetch(health, "/readyz"), "eyJ")
	stop()

	require.Zero(t, <-ended)
	require.Positive(t, credential.calls.Load())
	require.Contains(t, logs.String(), "breaker_opened")
	require.NotContains(t, logs.String(), "eyJ")
}
