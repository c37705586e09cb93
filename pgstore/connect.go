package pgstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/internal/loopback"
	"github.com/orderworker/orderworker/internal/tokenerror"
	"github.com/orderworker/orderworker/worker"
)

const (
	connectTimeout = 10 * time.Second
	pingTimeout    = 2 * time.Second
	// cancelTimeout is how long the server has to cancel a statement before its connection is closed.
	// It is below the time for which the worker waits for a call whose context has ended.
	cancelTimeout = 700 * time.Millisecond
)

// poolConfig returns the configuration of the pool, for options with defaults.
func (o Options) poolConfig() (*pgxpool.Config, error) {
	url := strings.TrimSpace(string(o.URL))
	config, err := pgxpool.ParseConfig(url)
	if url == "" || err != nil { // the error may quote the password
		return nil, &worker.FieldError{Field: "URL", Problem: "not a PostgreSQL connection string, or a file that it " +
			"names cannot be read. Use the form postgres://user@host:5432/database, with special characters " +
			"percent-encoded"}
	}

	config.MaxConns = int32(min(o.MaxConns, maxMaxConns)) //nolint:gosec // bounded
	config.PingTimeout = cmp.Or(config.PingTimeout, pingTimeout)

	c := config.ConnConfig
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, connectTimeout)
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "orderworker")
	observe(&c.Config)

	// Named prepared statements do not survive PgBouncer's transaction mode.
	if !strings.Contains(url, "default_query_exec_mode") {
		c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}

	// By default a statement's deadline closes the connection, which would look like an outage.
	c.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: cancelTimeout}
	}

	if o.Credential == nil {
		return config, nil
	}

	config.BeforeConnect = o.useToken
	return config, verifyServers(&c.Config)
}

// useToken sets the password of a new connection. Tokens expire, but connections outlive them.
func (o Options) useToken(ctx context.Context, c *pgx.ConnConfig) error {
	credential := tokenerror.Credential{TokenCredential: o.Credential}
	token, err := credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{tokenScope(c.Host)}})
	c.Password = token.Token
	return err
}

// tokenScope returns the audience of Azure Database for PostgreSQL in the cloud of a host.
func tokenScope(host string) string {
	domain := "windows.net"
	for _, sovereign := range []string{"usgovcloudapi.net", "chinacloudapi.cn"} {
		if strings.HasSuffix(strings.ToLower(host), "."+sovereign) {
			domain = sovereign
		}
	}
	return "https://ossrdbms-aad.database." + domain + "/.default"
}

// verifyServers makes c connect to remote hosts only with verified TLS. A token is sent in clear,
// and would open every server that the identity may use.
func verifyServers(c *pgconn.Config) error {
	first := &pgconn.FallbackConfig{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}
	all := slices.DeleteFunc(append([]*pgconn.FallbackConfig{first}, c.Fallbacks...),
		func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil && !isLocal(f.Host) })
	if len(all) == 0 {
		return &worker.FieldError{Field: "URL", Problem: "sslmode=disable would send the identity's token in clear. " +
			"Use sslmode=verify-full"}
	}

	for _, f := range all {
		if !isLocal(f.Host) {
			f.TLSConfig.InsecureSkipVerify = false
			f.TLSConfig.ServerName = f.Host
			f.TLSConfig.MinVersion = max(f.TLSConfig.MinVersion, tls.VersionTLS12)
		}
	}

	c.Host = all[0].Host
	c.Port = all[0].Port
	c.TLSConfig = all[0].TLSConfig
	c.Fallbacks = all[1:]
	return nil
}

// isLocal reports whether host is a loopback address or the directory of a socket.
func isLocal(host string) bool { return strings.HasPrefix(host, "/") || loopback.Is(host) }
