package pgstore_test

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/testenv/postgres"
	"github.com/orderworker/orderworker/worker"
)

// addressOf returns the address of the server that a store's next connection reaches.
func addressOf(t *testing.T, store *pgstore.Store) string {
	t.Helper()
	c, err := store.Pool().Acquire(t.Context())
	require.NoError(t, err)
	defer c.Release()
	return c.Conn().PgConn().Conn().RemoteAddr().String()
}

func allowReadOnly(o *pgstore.Options) { o.AllowReadOnly = true }

func TestSeveralHosts_SurviveFailoverAndReturnOfFormerPrimary(t *testing.T) {
	t.Parallel()
	b, first := bankOnOwnServer(t)
	second := first.StandbyForTest(t)

	// The first host keeps its address when it returns as a standby.
	front := postgres.ProxyForTest(t, first.Addr())
	b.url = postgres.Via(b.url, front.Addr()+","+second.Addr())
	b.store = b.open(b.url)
	require.Equal(t, worker.Created, b.process("before", booking(nil)).Judgement)

	first.Crash()
	require.NoError(t, second.Promote(t.Context()))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.True(c, b.process("after", booking(nil)).Committed())
	}, patience, poll)

	front.SetTarget(second.StandbyForTest(t).Addr())
	for _, store := range []*pgstore.Store{b.store, b.open(b.url)} {
		store.Pool().Reset()
		require.NoError(t, store.Ready(t.Context()))
	}
	for _, r := range b.concurrently(8, strconv.Itoa, booking(nil)) {
		require.True(t, r.Committed(), r.Err)
	}
	b.requireStored(10)
}

func TestSeveralHosts_PreferOneThatAcceptsWrites(t *testing.T) {
	b, primary := bankOnOwnServer(t)
	standby := primary.StandbyForTest(t)

	u, err := url.Parse(b.url)
	require.NoError(t, err)
	password, _ := u.User.Password()
	host, standbyPort, _ := net.SplitHostPort(standby.Addr())
	hosts, ports := host+","+host, standbyPort+","+u.Port()

	login := fmt.Sprintf("user=%s password=%s dbname=%s", u.User.Username(), password, u.Path[1:])
	standbyFirst := postgres.Via(b.url, standby.Addr()+","+primary.Addr())
	primaryFirst := postgres.Via(b.url, primary.Addr()+","+standby.Addr())
	const readOnly = "&default_transaction_read_only=on"

	for i, c := range []struct{ url, want string }{
		{standbyFirst, primary.Addr()},
		{login + " host=" + hosts + " port=" + ports, primary.Addr()},
		{standbyFirst + "&target_session_attrs=any", standby.Addr()},
		{primaryFirst + "&target_session_attrs=standby", standby.Addr()},
	} {
		require.Equal(t, c.want, addressOf(t, b.open(c.url)), i)
		require.Equal(t, c.want, addressOf(t, b.open(c.url, allowReadOnly)), i)
	}
	for _, url := range []string{standbyFirst + readOnly, primaryFirst + readOnly} {
		require.Equal(t, primary.Addr(), addressOf(t, b.open(url, allowReadOnly)))
		require.ErrorIs(t, b.open(url).Pool().Ping(t.Context()), pgconn.ErrReadOnlyConnection)
	}

	t.Setenv("PGHOST", hosts)
	t.Setenv("PGPORT", ports)
	require.Equal(t, primary.Addr(), addressOf(t, b.open(login)))

	t.Setenv("PGTARGETSESSIONATTRS", "any")
	require.Equal(t, standby.Addr(), addressOf(t, b.open(login)))
}

func TestSeveralHosts_WaitForPrimaryUnlessOnlyLooking(t *testing.T) {
	t.Parallel()
	b, primary := bankOnOwnServer(t)
	standby := primary.StandbyForTest(t)
	require.Equal(t, worker.Created, b.process("m", booking(nil)).Judgement)

	primary.Crash()
	both := postgres.Via(b.url, standby.Addr()+","+primary.Addr())
	require.Equal(t, standby.Addr(), addressOf(t, b.open(both, allowReadOnly)))

	b.store = b.open(both)
	require.ErrorIs(t, b.store.Pool().Ping(t.Context()), pgconn.ErrReadOnlyConnection)

	// Even on a standby that its URL allows, a worker does not complete a message on a record that
	// it could not lock.
	b.config.LookFirst = true
	onStandby := b.pipelineOn(b.open(both+"&target_session_attrs=any"), booking(nil))
	require.Equal(t, worker.CauseUnavailable, onStandby.Process(t.Context(), message("m", `{"cents":10}`)).Cause)
	require.Equal(t, worker.CauseUnavailable, b.process("m", booking(nil)).Cause)

	require.NoError(t, primary.Restart(t.Context()))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Equal(c, worker.Duplicate, b.process("m", booking(nil)).Judgement)
	}, patience, poll)
}

func TestSeveralHosts_KeepConnectionsToFullPrimary(t *testing.T) {
	t.Parallel()
	b, primary := bankOnOwnServer(t)
	role, roleURL := b.asRole()
	standby := primary.StandbyForTest(t)

	// This host answers with a server error of its own, as a standby does while it starts.
	other, refusing := bankOnOwnServer(t)
	other.exec(`CREATE ROLE ` + role + ` NOLOGIN PASSWORD 'secret'`)

	connections := fmt.Sprintf(`SELECT count(*) FROM pg_stat_activity WHERE usename = '%s'`, role)

	for name, hosts := range map[string]string{
		"primary first": primary.Addr() + "," + standby.Addr(),
		"standby first": standby.Addr() + "," + primary.Addr(),
		"error first":   refusing.Addr() + "," + primary.Addr() + "," + standby.Addr(),
	} {
		t.Log(name)
		b.exec(`ALTER ROLE ` + role + ` CONNECTION LIMIT 4`)
		url := postgres.Via(roleURL, hosts)
		store := b.open(url, maxConns(20))
		b.requireAllCreated(32, booking(running(`SELECT pg_sleep(0.02)`)), store)

		// Another replica gets no connection, and says why. The limit is lowered because the first
		// may have fewer than four: the server can refuse both of two simultaneous attempts.
		b.exec(`ALTER ROLE ` + role + ` CONNECTION LIMIT 1`)
		err := b.open(url).Pool().Ping(t.Context())
		require.ErrorContains(t, err, "too many connections")
		require.ErrorContains(t, pgstore.Failed(store, err), "too many connections")

		require.NoError(t, store.Close())
		b.exec(`TRUNCATE entries, orderworker.inbox, orderworker.outbox`)
		require.Eventually(t, func() bool { return b.number(connections) == 0 }, patience, poll)
	}
}
