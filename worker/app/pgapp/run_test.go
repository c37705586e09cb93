package pgapp_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

func TestRun_CommitsEachKeyOnce(t *testing.T) {
	t.Parallel()
	f := migrated(t)

	counts := f.deliver("m1", `{"id":"a","cents":5}`, "m1", `{"cents":5,"id":"a"}`, "m1", `{"id":"a","cents":6}`)

	require.Equal(t, 1, counts["created"], counts)
	require.Equal(t, 5, f.count("SELECT sum(cents) FROM invoices"))
	require.Equal(t, 1, f.count("SELECT count(*) FROM orderworker.inbox WHERE consumer = 'billing'"))
	require.Len(t, f.DeadLetters(), 1)
}

func TestRun_DoesNotMigrate(t *testing.T) {
	t.Parallel()
	f := start(t)

	require.Contains(t, f.run(1, "run"), "migrate command")
	require.Zero(t, f.count("SELECT count(*) FROM pg_namespace WHERE nspname = 'orderworker'"))
}

func TestPool_ReachesTheDatabaseFromSetup(t *testing.T) {
	t.Parallel()
	f := migrated(t)

	var name string
	f.program.Setup = func(ctx context.Context, env *app.Env) (worker.Handler, error) {
		require.Nil(t, env.Credential, "none is needed")
		require.EqualValues(t, 4+4, pgapp.Pool(env).Config().MaxConns)
		return nil, pgapp.Pool(env).QueryRow(ctx, "SHOW application_name").Scan(&name)
	}
	f.ok("check")
	require.Equal(t, "billing", name)

	require.Nil(t, pgapp.Pool(&app.Env{}))
}
