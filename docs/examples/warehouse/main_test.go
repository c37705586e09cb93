package main

import (
	"bytes"
	"database/sql"
	_ "embed"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

//go:embed schema.sql
var schema string

const tenChairs = "INSERT INTO stock VALUES ('chair', 10);"

func chairs(orderID string, quantity int) string {
	return fmt.Sprintf(`{"orderId":%q,"sku":"chair","quantity":%d}`, orderID, quantity)
}

// TestMain lets a test start its own binary as the service.
func TestMain(m *testing.M) {
	if os.Getenv("TEST_SERVICE") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestWarehouse_ReservesEachOrderOnce(t *testing.T) {
	t.Parallel()

	pool, err := sql.Open("pgx", "")
	require.NoError(t, err)
	warehouse := newService(pool)
	require.NoError(t, pool.Close()) // a repository that still uses it now fails

	apptest.Test(t, warehouse.program(), func(_ *testing.T, s *apptest.Service) {
		s.When("m1", "OrderPlaced", chairs("1", 6)).ThenCommitted()
		s.When("m2", "OrderPlaced", chairs("1", 6)).ThenDuplicate()
		s.When("m3", "OrderPlaced", chairs("2", 6)).ThenDeadLettered("NotInStock")
		s.When("m4", "OrderPlaced", chairs("3", 4)).ThenCommitted()
	}, pgtest.Setting(t, schema+tenChairs))
}

func TestWarehouse_ServesAndTakesCommands(t *testing.T) {
	t.Parallel()
	url := strings.TrimPrefix(pgtest.Setting(t, schema+tenChairs), "POSTGRES_URL=")
	env := apptest.Start(t, nil)
	address := vacantAddress(t)

	const bus = "SERVICEBUS_CONNECTION_STRING="
	printed := env.Services.Environ()
	connection := printed[slices.IndexFunc(printed, func(v string) bool { return strings.HasPrefix(v, bus) })][len(bus):]

	warehouse := func(args ...string) *exec.Cmd {
		c := exec.CommandContext(t.Context(), os.Args[0], args...)
		c.Env = append(os.Environ(), "TEST_SERVICE=1", "DATABASE_URL="+url, "BUS_CONNECTION="+connection,
			"QUEUE="+env.Services.Queue.Name, "ADDRESS="+address)
		return c
	}
	command := func(args ...string) string {
		out, err := warehouse(append([]string{"worker"}, args...)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}

	out, err := warehouse().CombinedOutput()
	require.Error(t, err, "the service must not start without its inbox")
	require.Contains(t, string(out), "migrate")
	command("migrate")

	var log bytes.Buffer
	service := warehouse()
	service.Stderr = &log
	require.NoError(t, service.Start())
	consuming := func() bool { return get(address, "/status/consumer") == "200 " }
	require.Eventually(t, consuming, time.Minute, 10*time.Millisecond)

	env.Send("m1", chairs("1", 6))
	env.Send("m2", chairs("1", 6))
	env.WaitUntilSettled(time.Minute)
	env.Send("m3", chairs("2", 6))
	env.WaitUntilSettled(time.Minute)
	require.Equal(t, "200 4", get(address, "/stock/chair"))
	require.Contains(t, command("deadletter", "list"), "NotInStock")
	require.Contains(t, command("deadletter", "show", "3"), "warehouse worker deadletter reprocess 3")

	restock(t, url)
	command("deadletter", "reprocess", "3", "--reason", "restocked")
	require.Equal(t, "200 8", get(address, "/stock/chair"))

	require.NoError(t, service.Process.Signal(syscall.SIGTERM))
	require.NoError(t, service.Wait(), "%s", &log)
	require.Contains(t, log.String(), `"event":"summary"`, "the worker logs through the service's logger")
}

func restock(t *testing.T, url string) {
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()

	_, err = db.ExecContext(t.Context(), "UPDATE stock SET available = available + 10")
	require.NoError(t, err)
}

func vacantAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

// get returns the status and body of a response, or the error.
func get(address, path string) string {
	response, err := http.Get("http://" + address + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}
