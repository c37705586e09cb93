// Package pgtest tests a PostgreSQL handler on a real server.
//
//	func TestInvoice(t *testing.T) {
//		store := pgtest.Store(t, "CREATE TABLE invoices (order_id text, cents bigint)")
//		pipeline, err := worker.NewPipeline(worker.Config{}, store, pgstore.Handler(invoice))
//		...
//		m := &azservicebus.ReceivedMessage{MessageID: "m1", Body: body}
//		result := pipeline.Process(t.Context(), m)
//		err = store.Pool().QueryRow(t.Context(), "SELECT sum(cents) FROM invoices").Scan(&cents)
//	}
//
// To test a whole program, pass [Setting] to apptest.Test.
//
// Each call creates a database, so tests can run in parallel. Make it outside a testing/synctest
// bubble, because the server outlives the test.
//
// The databases are on the server that POSTGRES_TEST_URL names, whose role needs CREATEDB. Without
// that variable, the first call starts a server on the loopback interface, which ends with the test
// binary. It uses an installed PostgreSQL, or downloads one. If neither is possible, the test is
// skipped, or fails if POSTGRES_REQUIRED is 1.
package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv/postgres"
)

// TB is the subset of [testing.TB] that this package uses.
type TB interface {
	Helper()
	Skipf(format string, args ...any)
	Fatalf(format string, args ...any)
	Errorf(format string, args ...any)
	Cleanup(end func())
	Context() context.Context
}

const urlVariable = "POSTGRES_TEST_URL"

var sharedServer = sync.OnceValues(func() (*postgres.Server, error) {
	return postgres.Start(context.Background(), postgres.Options{})
})

// URL returns the connection string of an empty database, which is dropped when the test ends.
func URL(t TB) string {
	t.Helper()
	url, drop, err := createDatabase(t.Context())
	postgres.Require(t, err)

	t.Cleanup(func() {
		if err := drop(context.WithoutCancel(t.Context())); err != nil {
			t.Errorf("pgtest: %v", err)
		}
	})
	return url
}

func createDatabase(ctx context.Context) (url string, drop func(context.Context) error, err error) {
	if given := strings.TrimSpace(os.Getenv(urlVariable)); given != "" {
		url, drop, err = postgres.CreateDatabase(ctx, given)
		if err != nil {
			err = fmt.Errorf("%s must name a running server and a role with CREATEDB: %w", urlVariable, err)
		}
		return url, drop, err
	}

	server, err := sharedServer()
	if errors.Is(err, postgres.ErrUnavailable) {
		err = fmt.Errorf("%w, or set %s to the URL of a server", err, urlVariable)
	}
	if err != nil {
		return "", nil, err
	}
	return postgres.CreateDatabase(ctx, server.URL())
}

// Setting returns the setting POSTGRES_URL=... for a new database. schema holds the SQL statements
// that create the program's tables, and may be empty.
func Setting(t TB, schema string) string {
	t.Helper()
	return "POSTGRES_URL=" + withSchema(t, schema)
}

func withSchema(t TB, schema string) (url string) {
	t.Helper()
	url = URL(t)
	if err := apply(t.Context(), url, schema); err != nil {
		t.Fatalf("pgtest: apply the schema: %v", err)
	}
	return url
}

// Store returns a migrated store in a new database, and closes it when the test ends. schema holds
// the SQL statements that create the handler's tables, and may be empty. adjust can change any
// option.
func Store(t TB, schema string, adjust ...func(*pgstore.Options)) *pgstore.Store {
	t.Helper()
	o := pgstore.Options{URL: pgstore.URL(withSchema(t, schema))}
	for _, a := range adjust {
		a(&o)
	}

	store, err := pgstore.Open(t.Context(), o)
	if err != nil {
		t.Fatalf("pgtest: open the store: %v", err)
	}
	t.Cleanup(func() { _ = store.Close() })

	if _, _, err := store.Migrate(t.Context()); err != nil {
		t.Fatalf("pgtest: migrate: %v", err)
	}
	return store
}

// apply uses a connection of its own, so that a SET in schema does not reach the handler.
func apply(ctx context.Context, url, schema string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	return conn.PgConn().Exec(ctx, schema).Close()
}
