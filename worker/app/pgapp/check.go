package pgapp

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/internal/pgcommit"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

// checkTimeout leaves time for the first token.
const checkTimeout = 20 * time.Second

// Check reports a server that is unreachable or read-only, a schema that is not migrated, and
// missing privileges.
func (s *store) Check(ctx context.Context) []driver.Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	notReady := postgres{}.Explain(s.values, "schema", s.Ready(ctx))

	var found driver.Findings
	var readOnly bool
	var role string
	err := s.Pool().QueryRow(ctx, `SELECT current_setting('transaction_read_only')::boolean, current_user::text`).
		Scan(&readOnly, &role)
	if err != nil && notReady != nil {
		return notReady
	}
	if err != nil {
		return postgres{}.Explain(s.values, "server", storeError(err))
	}
	if readOnly {
		found.Add(driver.Fault, "server", "Connect to the primary. If this is the primary, check "+
			"default_transaction_read_only, and its storage: Azure makes a nearly full server read-only.",
			"the server at %s is read-only", s.config.server.address)
		return found
	}

	missing, err := missingPrivileges(ctx, s.Pool(), s.config.Schema, role)
	if len(missing) > 0 {
		found.Add(driver.Fault, "permissions", fixGrant, "%s: the role %s lacks %s", s.values.Place.Name, role,
			strings.Join(missing, ", "))
		return found
	}
	if notReady != nil {
		return notReady
	}
	return postgres{}.Explain(s.values, "permissions", storeError(err))
}

// missingPrivileges lists what a role lacks on the schema and on the tables that exist.
func missingPrivileges(ctx context.Context, pool *pgxpool.Pool, schema, role string) ([]string, error) {
	var tables, wanted []string
	for _, p := range privileges {
		for name := range strings.SplitSeq(p.needed, ", ") {
			tables = append(tables, p.table)
			wanted = append(wanted, name)
		}
	}

	rows, _ := pool.Query(ctx, `
		SELECT 'USAGE on the schema' FROM pg_catalog.pg_namespace
		WHERE nspname = $1::text AND NOT has_schema_privilege($4::name, oid, 'USAGE')
		UNION ALL (
			SELECT string_agg(w.privilege, '/' ORDER BY w.n) || ' on ' || w.name
			FROM unnest($2::text[], $3::text[]) WITH ORDINALITY AS w (name, privilege, n)
			JOIN pg_catalog.pg_class c ON c.relname = w.name
			JOIN pg_catalog.pg_namespace s ON s.oid = c.relnamespace AND s.nspname = $1::text
			WHERE NOT has_table_privilege($4::name, c.oid, w.privilege)
			GROUP BY w.name ORDER BY min(w.n))`,
		schema, tables, wanted, role) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// CheckFit reports on connections, retention and isolation.
func (s *store) CheckFit(ctx context.Context) []driver.Finding {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	var version, isolation string
	var limit, schemaVersion int
	err := s.Pool().QueryRow(ctx, `SELECT current_setting('server_version'),
		current_setting('default_transaction_isolation'),
		least(
			current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
				- coalesce(current_setting('reserved_connections', true)::int, 0),
			(SELECT nullif(rolconnlimit, -1) FROM pg_catalog.pg_roles WHERE rolname = session_user),
			(SELECT nullif(datconnlimit, -1) FROM pg_catalog.pg_database WHERE datname = current_database())),
		(SELECT max(version) FROM `+string(s.config.schema())+`.migration)`).
		Scan(&version, &isolation, &limit, &schemaVersion)
	if err != nil {
		return postgres{}.Explain(s.values, "server", storeError(err))
	}

	c := s.config
	found := append(c.checkRetention(), c.checkConnections(version, limit)...)
	if pending, _ := pgstore.MigrationSQL(c.Schema, schemaVersion); pending != "" { // a newer schema has none
		found.Add(driver.Warning, "schema", "Run the migrate command. Workers can keep running.",
			"schema %s has version %d, and lacks indexes that operators' commands need", c.Schema, schemaVersion)
	}
	if pgcommit.Stricter(isolation, string(c.Isolation)) {
		setting := "POSTGRES_ISOLATION=" + strings.ReplaceAll(isolation, " ", "-")
		found.Add(driver.Warning, "isolation", "If the handler's SQL relies on that level, set "+setting+".",
			"the role's default isolation level is %s, but handlers run at %s", isolation, c.Isolation)
	}
	if c.with.Worker.Admission.Partition.IsKey() && c.Isolation == pgx.ReadCommitted {
		found.Note("The program has no partition, so a handler that reads a row and then writes it is not protected " +
			"from lost updates. Use a relative update or SELECT ... FOR UPDATE, or raise POSTGRES_ISOLATION.")
	}
	return found
}

// checkConnections compares the pool with the connections that the server allows this role.
func (c *config) checkConnections(version string, limit int) (found driver.Findings) {
	if replicas := limit / c.MaxConns; replicas < 2 { // a rolling deployment runs two
		found.Add(driver.Warning, "connections",
			"Lower WORKER_CONCURRENCY or POSTGRES_MAX_CONNECTIONS, raise the server's max_connections, or connect "+
				"through PgBouncer.",
			"PostgreSQL %s allows this role %d connections, and a replica opens up to %d, so two replicas do not fit",
			version, limit, c.MaxConns)
	} else {
		found.Note("PostgreSQL %s allows this role %d connections, and a replica opens up to %d. That is room for %d "+
			"replicas, less what other clients use.", version, limit, c.MaxConns, replicas)
	}

	if concurrency := c.with.Worker.Concurrency; c.MaxConns < concurrency {
		found.Add(driver.Warning, "connections", "Unset POSTGRES_MAX_CONNECTIONS, or lower WORKER_CONCURRENCY.",
			"%d messages run at once on %d connections, so some handlers spend their timeout waiting for one",
			concurrency, c.MaxConns)
	}
	return found
}

// checkRetention warns of inbox records that expire while their message can still be redelivered.
func (c *config) checkRetention() (found driver.Findings) {
	w := c.with.Worker
	window := time.Duration(w.MaxDeliveryCount)*w.LockDuration + c.with.MessageTTL + c.with.ReviewWindow
	if ttl := c.InboxRecordTTL; ttl > 0 && ttl <= window {
		found.Add(driver.Warning, "inbox records", "Use a longer WORKER_INBOX_RECORD_TTL, or none.",
			"inbox records expire after %v, but a message can be redelivered for %v (locks %v x %d, time to live %v, "+
				"review %v)", ttl, window, w.LockDuration, w.MaxDeliveryCount, c.with.MessageTTL, c.with.ReviewWindow)
	}
	return found
}
