package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestBilling_KeepsTheLimitForTwoSpellingsOfOneCustomer(t *testing.T) {
	t.Parallel()
	const customer = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"

	// The trigger holds each write until both transactions have got that far.
	const tables = `ALTER TABLE balances ALTER customer_id TYPE uuid USING customer_id::uuid;
		CREATE SEQUENCE arrived;
		CREATE FUNCTION meet() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM nextval('arrived');
			WHILE (SELECT last_value FROM arrived) < 2 LOOP PERFORM pg_sleep(0.01); END LOOP;
			RETURN NEW;
		END $$;`
	const trigger = `CREATE TRIGGER meet BEFORE INSERT OR UPDATE ON balances FOR EACH ROW EXECUTE FUNCTION meet()`

	for name, rows := range map[string]string{
		"new customer":   "",
		"known customer": "INSERT INTO balances VALUES ('" + customer + "', 0);",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := pgtest.Store(t, schema+tables+rows+trigger)

			config := worker.Config{Admission: admission.Config{Partition: program.Partition}}
			c, err := worker.NewCommitter(config, store)
			require.NoError(t, err)
			defer c.Close()

			handle := func(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
				_, err := invoice(ctx, tx, m, o)
				return worker.Effects{}, err // there is no broker for its event
			}

			var errs [2]error
			var both sync.WaitGroup
			for i, id := range []string{customer, strings.ToUpper(customer)} {
				body := fmt.Appendf(nil, `{"orderId":"%d","customerId":%q,"cents":%d}`, i, id, creditLimit)
				request := worker.Request{Caller: "web", Key: id, Body: body}
				both.Go(func() { _, errs[i] = c.Commit(t.Context(), request, pgstore.Handler(handle)) })
			}
			both.Wait()

			require.ErrorContains(t, errors.Join(errs[:]...), "OverCreditLimit")

			var invoiced, owed int
			const sums = `SELECT (SELECT sum(cents) FROM invoices), (SELECT sum(cents) FROM balances)`
			require.NoError(t, store.Pool().QueryRow(t.Context(), sums).Scan(&invoiced, &owed))
			require.Equal(t, []int{creditLimit, creditLimit}, []int{invoiced, owed})
		})
	}
}
