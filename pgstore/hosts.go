package pgstore

import (
	"context"
	"crypto/tls"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// preferWritableHost makes each connection go to a host that accepts writes, unless the user has
// said which kind to take. By default pgx takes the first that answers, and after a failover that
// is the former primary, as soon as it returns as a standby.
//
// Only a store with [Options.AllowReadOnly] settles for a read-only host. A worker can do nothing
// there: if the primary is merely full, the worker would not learn that, and its first write on the
// standby would reset the pool and give away the connections that work.
func preferWritableHost(config *pgxpool.Config, o Options) {
	c := config.ConnConfig
	several := slices.ContainsFunc(c.Fallbacks,
		func(f *pgconn.FallbackConfig) bool { return f.Host != c.Host || f.Port != c.Port })

	// The value "any" leaves no trace in c.
	named := strings.Contains(string(o.URL), "target_session_attrs") || os.Getenv("PGTARGETSESSIONATTRS") != ""
	if !several || named || c.ValidateConnect != nil {
		return
	}

	if !o.AllowReadOnly {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
		return
	}

	next := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		c.ValidateConnect = new(hostSearch).validate
		if next == nil {
			return nil
		}
		return next(ctx, c)
	}
}

// A hostSearch chooses the host of one connection: the first that accepts writes, or else the first
// primary, or else the first standby.
type hostSearch struct {
	// best is the best read-only host so far, and primary is true if that is no standby.
	best    endpoint
	primary bool
}

// An endpoint is one of pgx's attempts. With sslmode=prefer, there are two for each address.
type endpoint struct {
	address   string
	encrypted bool
}

func (h *hostSearch) validate(ctx context.Context, pg *pgconn.PgConn) error {
	_, encrypted := pg.Conn().(*tls.Conn)
	here := endpoint{pg.Conn().RemoteAddr().String(), encrypted}
	if here == h.best { // pgx has come back, having found no better one
		return nil
	}

	results, err := pg.Exec(ctx, `SELECT current_setting('transaction_read_only'), pg_is_in_recovery()`).ReadAll()
	if err != nil {
		return err
	}

	row := results[0].Rows[0]
	writable, primary := string(row[0]) == "off", string(row[1]) == "f"
	switch {
	case writable:
		return nil
	case h.best == endpoint{}, primary && !h.primary:
		*h = hostSearch{here, primary}
		return lastResortError{}
	}
	return pgconn.ErrReadOnlyConnection
}

// A lastResortError makes pgx try the other hosts, and then return to the latest that had this
// error. Only pgx can give a [pgconn.NotPreferredError] a text.
type lastResortError struct{}

func (lastResortError) Error() string { return pgconn.ErrReadOnlyConnection.Error() }
func (lastResortError) Unwrap() error { return new(pgconn.NotPreferredError) }
