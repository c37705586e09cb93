package pgstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/worker"
)

// maxReserved is how many connections claimed transactions leave to the store's own calls. A
// handler that calls Once holds one connection while it needs another.
const maxReserved = 4

// neededVersion is the oldest schema on which a worker runs. Later versions serve only operators, so
// a deployment need not wait for their indexes.
const neededVersion = 1

// A Store is a [worker.Store] in one schema of a PostgreSQL database. It is safe for concurrent use.
type Store struct {
	opts     Options // with defaults
	pool     *pgxpool.Pool
	location string

	// transactions is a semaphore for the connections that run handlers' statements. It applies
	// once claims is true, which a worker's configuration with claims makes it.
	transactions chan struct{}
	claims       atomic.Bool
	// plainReads is true once the role has turned out to lack the privilege to lock records.
	plainReads atomic.Bool
	qualified  sync.Map // statements, by their text with a placeholder for the schema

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

	ctx = context.WithoutCancel(ctx)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("pgstore: %w", err)
	}

	conns := int(config.MaxConns)
	s := &Store{
		opts:         o,
		pool:         pool,
		location:     location,
		transactions: make(chan struct{}, max(1, conns-min(maxReserved, max(1, conns/4)))),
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
	return nil
}

// Pool returns the store's connections, for work outside a handler, such as a GET route. Statements
// on the pool are not part of any message's transaction.
func (s *Store) Pool() *pgxpool.Pool { return s.pool }

// Ready implements [worker.Store]. It checks that the schema is migrated and accepts writes.
func (s *Store) Ready(ctx context.Context) error {
	var version int
	err := s.call(ctx, func(c conn) error {
		var b pgx.Batch
		b.Queue(s.qualify(selectVersion)).QueryRow(func(row pgx.Row) error { return row.Scan(&version) })
		b.Queue(s.qualify(`UPDATE {schema}.inbox SET released = released WHERE false`))
		return c.SendBatch(ctx, &b).Close()
	})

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
