package pgstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/internal/pgcommit"
	"github.com/orderworker/orderworker/worker"
)

// neededVersion is the oldest schema on which a worker runs. Later versions serve only operators, so
// a deployment need not wait for their indexes.
const neededVersion = 1

// A Store is a [worker.Store] in one schema of a PostgreSQL database. It is safe for concurrent use.
type Store struct {
	opts       Options // with defaults
	pool       *pool
	claimConn  *claimConn
	partitions partitionQueues
	tracer     pgx.BatchTracer // the program's, or nil
	location   string

	// claims is true once a worker's configuration has claims.
	claims atomic.Bool
	// compared is true once the role's isolation level has been compared with the store's.
	compared atomic.Bool
	// plainReads is true once the role has turned out to lack the privilege to lock records.
	plainReads atomic.Bool
	qualified  sync.Map // statements, by their text with a placeholder for the schema
	typeNames  sync.Map // by OID

	stopPruning context.CancelFunc
	pruning     sync.WaitGroup
}

var (
	_ worker.Store         = (*Store)(nil)
	_ worker.TxStore       = (*Store)(nil)
	_ worker.Outbox        = (*Store)(nil)
	_ worker.OutboxScanner = (*Store)(nil)
	_ worker.ExpiringStore = (*Store)(nil)
	_ worker.ManifestStore = (*Store)(nil)
)

// Open returns a store. It connects on first use, so it fails only for invalid options; call
// [Store.Ready] to check the server. Until it is closed, the store deletes expired rows in the
// background.
func Open(ctx context.Context, o Options) (*Store, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}

	o = o.withDefaults()
	config, err := o.poolConfig()
	if err != nil {
		return nil, err
	}

	// Without the port, so that PgBouncer and the server behind it count as one place.
	location := fmt.Sprintf("%s/%s/%s", strings.ToLower(config.ConnConfig.Host), config.ConnConfig.Database, o.Schema)
	if o.Configure != nil {
		o.Configure(config)
	}
	installGuards(&config.ConnConfig.Config)
	preferWritableHost(config, o)

	s := &Store{opts: o, location: location}
	s.partitions.queues = map[queueName]*partitionQueue{}
	s.tracer, _ = config.ConnConfig.Tracer.(pgx.BatchTracer)

	ctx = context.WithoutCancel(ctx)
	s.claimConn, err = newClaimConn(ctx, s, config.Copy())
	if err != nil {
		return nil, fmt.Errorf("pgstore: %w", err)
	}
	s.pool, err = newPool(ctx, config)
	if err != nil {
		s.claimConn.close()
		return nil, fmt.Errorf("pgstore: %w", err)
	}

	ctx, s.stopPruning = context.WithCancel(ctx)
	s.pruning.Go(func() { s.keepPruning(ctx) })
	return s, nil
}

// Close closes the connections, once those in use are returned. The error is always nil.
func (s *Store) Close() error {
	s.stopPruning()
	s.pruning.Wait()
	s.pool.Close()
	s.claimConn.close()
	return nil
}

// Pool returns the store's connections, for work outside a handler, such as a GET route. Statements
// on the pool are not part of any message's transaction, and have the role's own settings. They
// wait rather than take the connections that the store keeps for itself: see [Options.MaxConns].
func (s *Store) Pool() *pgxpool.Pool { return s.pool.Pool }

// Ready implements [worker.Store]. It checks that the schema is migrated and accepts writes. The
// first success also warns if handlers run at a lower isolation level than the role's default.
func (s *Store) Ready(ctx context.Context) error {
	var version int
	var level pgx.TxIsoLevel
	err := s.call(ctx, func(c conn) error {
		var b pgx.Batch
		b.Queue(s.qualify(selectVersion)).QueryRow(func(row pgx.Row) error { return row.Scan(&version) })
		b.Queue(s.qualify(`UPDATE {schema}.inbox SET released = released WHERE false`))
		b.Queue(`SHOW default_transaction_isolation`).QueryRow(func(row pgx.Row) error { return row.Scan(&level) })
		return c.SendBatch(ctx, &b).Close()
	})

	first := err == nil && !s.compared.Swap(true)
	if first && pgcommit.Stricter(string(level), string(s.opts.Isolation)) {
		s.opts.Logger.LogAttrs(ctx, slog.LevelWarn, "handlers run at a lower isolation level than the role's default",
			slog.String("detail", fmt.Sprintf("the role has %s, and handlers run at %s", level, s.opts.Isolation)),
			slog.String("fix", "If they rely on that level, set POSTGRES_ISOLATION or Options.Isolation."))
	}

	// Migrations only add, so a newer schema serves an older release.
	if err == nil && version < neededVersion {
		return &worker.MisconfiguredError{Fix: fixMigrate, Cause: fmt.Errorf(
			"pgstore: schema %s has version %d, and this release needs %d", s.opts.Schema, version, neededVersion)}
	}
	return err
}

// Validate implements [worker.TxStore].
func (s *Store) Validate(c worker.Config) error {
	var errs []error
	if c.GroupCommit {
		errs = append(errs, &worker.FieldError{Field: "GroupCommit",
			Problem: "group commit does not apply to PostgreSQL, where each message has its own transaction. Turn it off"})
	}
	if c.Claim.Lease > 0 && s.opts.Isolation != pgx.ReadCommitted {
		errs = append(errs, &worker.FieldError{Field: "Claim", Problem: fmt.Sprintf(
			"claims do not work at the isolation level %s, where renewing one fails the handler's transaction. Use "+
				"read committed and a partition", s.opts.Isolation)})
	}

	if len(errs) == 0 && c.Claim.Lease > 0 {
		s.claims.Store(true)
	}
	return errors.Join(errs...)
}

// Read implements [worker.Store]. It always fails, because there are no documents.
func (s *Store) Read(context.Context, string, string) (worker.State, error) {
	return worker.State{}, invalidEffects("read a document, but the store is PostgreSQL: use SQL through pgstore.Tx")
}

// RecordExpires implements [worker.ExpiringStore].
func (s *Store) RecordExpires([]worker.Document) bool { return s.opts.InboxRecordTTL > 0 }

// qualify puts the store's schema into a statement, so that none depends on the search path.
func (s *Store) qualify(statement string) string {
	if known, ok := s.qualified.Load(statement); ok {
		text, _ := known.(string)
		return text
	}

	text := inSchema(s.opts.Schema, statement)
	s.qualified.Store(statement, text)
	return text
}

func inSchema(schema, statement string) string {
	return strings.ReplaceAll(statement, "{schema}", pgx.Identifier{schema}.Sanitize())
}
