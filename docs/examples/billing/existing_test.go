package main

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// existing adds what a team's own database may have: a unique key, an enum and a role for tenants.
const existing = `
	ALTER TABLE invoices ADD UNIQUE (order_id);
	CREATE TYPE colour AS ENUM ('red', 'blue');
	CREATE ROLE tenant;
	GRANT SELECT, INSERT, UPDATE ON invoices, balances TO tenant;
	ALTER TABLE invoices ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own ON invoices USING (customer_id = current_setting('app.tenant'))`

// rejectRepeatedOrder tests the constraint's name, because other failures can have the same
// SQLSTATE. A missing table partition, for example, has that of a violated check.
func rejectRepeatedOrder(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.ConstraintName == "invoices_order_id_key" {
		return worker.Reject("AlreadyInvoiced", errors.New("the order already has an invoice"))
	}
	return err
}

var store = pgapp.Driver{}.Configure(func(c *pgxpool.Config) {
	c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		types, err := conn.LoadTypes(ctx, []string{"colour", "_colour"})
		conn.TypeMap().RegisterTypes(types)
		return err
	}
})

func becomeTenant(ctx context.Context, tx pgx.Tx, tenant string) error {
	_, err := tx.Exec(ctx, "SELECT set_config('app.tenant', $1, true), set_config('role', 'tenant', true)", tenant)
	return err
}

func TestBilling_RunsOnAnExistingDatabase(t *testing.T) {
	// A role belongs to the whole server, so the test has its own.
	t.Setenv("POSTGRES_TEST_URL", postgres.StartForTest(t, postgres.Options{}).URL())

	handle := func(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
		if err := becomeTenant(ctx, tx, "ada"); err != nil {
			return worker.Effects{}, err
		}

		effects, err := invoice(ctx, tx, m, o)
		return effects, rejectRepeatedOrder(err)
	}

	p := program
	p.Store = store
	p.Handler = pgstore.Handler(handle)

	apptest.Test(t, p, func(t *testing.T, s *apptest.Service) {
		s.When("m1", "", `{"orderId":"1","customerId":"ada","cents":5}`).ThenCommitted()
		s.When("m2", "", `{"orderId":"1","customerId":"ada","cents":5}`).ThenDeadLettered("AlreadyInvoiced")
		s.When("m3", "", `{"orderId":"2","customerId":"grace","cents":5}`).ThenRetrying()

		type colour string
		_, err := pgapp.Pool(s.Env()).Exec(t.Context(), "SELECT $1::colour[]", []colour{"red"})
		require.NoError(t, err)
	}, pgtest.Setting(t, schema+existing))
}
