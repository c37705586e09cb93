package pgstore_test

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"testing"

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
		{standbyFirst + readOnly, primary.Addr()},
		{primaryFirst + readOnly, primary.Addr()},
		{standbyFirst + "&target_session_attrs=any", standby.Addr()},
		{primaryFirst + "&target_session_attrs=standby", standby.Addr()},
	} {
		require.Equal(t, c.want, addressOf(t, b.open(c.url)), i)
	}

	t.Setenv("PGHOST", hosts)
	t.Setenv("PGPORT", ports)
	require.Equal(t, primary.Addr(), addressOf(t, b.open(login)))

	t.Setenv("PGTARGETSESSIONATTRS", "any")
	require.Equal(t, standby.Addr(), addressOf(t, b.open(login)))
}

func TestSeveralHosts_LeaveStandbyOncePrimaryIsBack(t *testing.T) {
	t.Parallel()
	b, primary := bankOnOwnServer(t)
	standby := primary.StandbyForTest(t)
	require.Equal(t, worker.Created, b.process("m", booking(nil)).Judgement)

	primary.Crash()
	b.store = b.open(postgres.Via(b.url, standby.Addr()+","+primary.Addr()))
	require.Equal(t, standby.Addr(), addressOf(t, b.store))

	// A worker does not complete a message on a record that it could not lock.
	b.config.LookFirst = true
	require.Equal(t, worker.CauseUnavailable, b.process("m", booking(nil)).Cause)

	require.NoError(t, primary.Restart(t.Context()))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Equal(c, worker.Duplicate, b.process("m", booking(nil)).Judgement)
	}, patience, poll)
}
