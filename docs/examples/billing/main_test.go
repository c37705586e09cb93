package main

import (
	_ "embed"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/docs/examples/billing/db"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

//go:embed schema.sql
var schema string

// start runs the program with a broker and a database of its own.
func start(t *testing.T, settings ...string) (*apptest.Env, *db.Queries) {
	pool := pgtest.Store(t, schema).Pool()
	env := apptest.Start(t, func(o *testenv.Options) {
		o.Entities = &servicebus.Config{Queues: []servicebus.Queue{
			{Name: "orders", DefaultMessageTimeToLive: time.Hour},
			{Name: "invoices"},
		}}
	}, append(settings, "POSTGRES_URL="+pool.Config().ConnString())...)

	env.Work(program)
	return env, db.New(pool)
}

func TestBilling_InvoicesEachOrderOnce(t *testing.T) {
	t.Parallel()
	env, queries := start(t)

	env.Send("m1", `{"orderId":"1","customerId":"ada","cents":4000}`)
	env.Send("m1", `{"orderId":"1","customerId":"ada","cents":4000}`)
	env.Send("m2", `{"orderId":"2","customerId":"ada","cents":250}`)
	env.WaitUntilSettled(time.Minute)

	balance, err := queries.GetBalance(t.Context(), "ada")
	require.NoError(t, err)
	require.EqualValues(t, 4250, balance)
	require.Empty(t, env.DeadLetters())
}
