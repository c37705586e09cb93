package pgstore

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// idlePatience is how long the connection stays pinned while no transaction is open.
	// neededPatience applies instead if steps need it, and transactions are waiting to open. They
	// may be waiting for this very server connection, and so may PgBouncer's PAUSE.
	idlePatience   = 3 * time.Second
	neededPatience = 30 * time.Second

	// pin begins the empty transaction that holds a server connection. The timeout frees the
	// connection of a frozen worker.
	pin        = `BEGIN ISOLATION LEVEL READ COMMITTED`
	pinTimeout = `SET LOCAL idle_in_transaction_session_timeout = '10min'`

	fixPgBouncer = "Raise PgBouncer's default_pool_size above the number of replicas, or call Once before pgstore.Tx."
)

// A claimConn keeps one of PgBouncer's server connections for the writes of claims. It is not used
// on a direct connection to the server.
//
// Suppose that PgBouncer has two server connections, and handlers A and B each open a transaction
// and then call Once. Each needs another connection to record its step, so both would wait until
// they time out. A [budget] cannot prevent that, because it knows only this process's pool.
// Forbidding steps inside a transaction would break the programs whose PgBouncer has enough
// connections.
//
// So before a claimed transaction opens, the claimConn is pinned: it begins an empty transaction,
// which makes PgBouncer leave it its server connection. If that is the only one, no other
// transaction can open, and [claimConn.unpinIfIdle] gives it up with a warning.
type claimConn struct {
	store *Store
	// pool has room for one connection, which it opens on first use.
	pool *pgxpool.Pool

	// inUse is a lock that a waiter can abandon. It admits one user of pinned at a time.
	inUse  chan struct{}
	pinned *pgxpool.Conn // nil unless it holds a server connection

	mu sync.Mutex
	// detected is true once pooled is known.
	detected, pooled bool
	// waiting counts the transactions that are about to open. open counts the others, by key.
	waiting int
	open    map[string]int
	// active is when the connection was pinned, or a transaction was last open.
	active time.Time
	// needed is true once a step has run inside a transaction. gaveWay is true once the connection
	// was unpinned because no transaction could open beside it, as with a single server connection.
	// After that it is pinned again only if it is needed.
	needed, gaveWay bool
}

func newClaimConn(ctx context.Context, s *Store, config *pgxpool.Config) (*claimConn, error) {
	config.MaxConns = 1
	config.MinConns = 0
	config.MinIdleConns = 0

	pool, err := pgxpool.NewWithConfig(ctx, config)
	return &claimConn{store: s, pool: pool, inUse: make(chan struct{}, 1), open: map[string]int{}}, err
}

// protect calls open, which begins the claimed transaction of a key, once the connection is pinned.
// The caller must call closed when the transaction has ended.
func (p *claimConn) protect(ctx context.Context, id string, open func() error) (closed func(), err error) {
	if err := p.detect(ctx); err != nil {
		return nil, err
	}

	var wanted bool
	p.locked(func() {
		p.waiting++
		wanted = p.wantedLocked()
	})
	defer p.locked(func() { p.waiting-- })

	if wanted {
		if err := p.takePinned(ctx); err != nil {
			return nil, err
		}
		<-p.inUse
	}
	if err := open(); err != nil {
		return nil, err
	}

	p.locked(func() { p.open[id]++ })
	return func() {
		p.locked(func() {
			p.active = time.Now()
			p.open[id]--
			if p.open[id] == 0 {
				delete(p.open, id)
			}
		})
	}, nil
}

// detect finds out whether there is a pooler, which makes up the process ID that it gives a client.
func (p *claimConn) detect(ctx context.Context) error {
	var detected bool
	p.locked(func() { detected = p.detected })
	if detected {
		return nil
	}

	return p.store.call(ctx, func(c conn) error {
		var pid uint32
		if err := c.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&pid); err != nil {
			return err
		}

		p.locked(func() {
			p.detected = true
			p.pooled = pid != c.pg().PID()
		})
		return nil
	})
}

// acquire returns a connection for a call about a key's claim. step is true if the call records
// that a step begins.
//
// The call waits for the pinned connection if the key's transaction is open. Others take it only if
// it is free, so that it does not limit their throughput.
func (p *claimConn) acquire(ctx context.Context, id string, step bool) (conn, error) {
	var inside, wanted bool
	p.locked(func() {
		inside = p.open[id] > 0
		p.needed = p.needed || inside && step
		wanted = p.wantedLocked()
	})

	switch {
	case wanted && inside:
		if err := p.takePinned(ctx); err != nil {
			return conn{}, err
		}
	case !wanted || !p.takeIfFree():
		return p.store.acquire(ctx, storeCall)
	}

	c, err := p.store.newConn(p.pinned, p.giveBack)
	c.pinned = true
	return c, err
}

func (p *claimConn) wantedLocked() bool { return p.pooled && (p.needed || !p.gaveWay) }

// takePinned locks inUse, and pins the connection if necessary.
func (p *claimConn) takePinned(ctx context.Context) error {
	select {
	case p.inUse <- struct{}{}:
	case <-ctx.Done():
		return p.failed(ctx, ctx.Err())
	}
	if p.pinned != nil {
		return nil
	}

	c, err := p.pool.Acquire(ctx)
	if err == nil {
		err = c.Conn().PgConn().Exec(ctx, pin+";"+pinTimeout).Close()
		if err != nil {
			c.Release()
		}
	}
	if err != nil {
		<-p.inUse
		return p.failed(ctx, err)
	}

	p.pinned = c
	p.locked(func() { p.active = time.Now() })
	time.AfterFunc(idlePatience, func() { p.unpinIfIdle(c) })
	return nil
}

// failed adds the remedy to a timeout, which is how PgBouncer's lack of connections shows.
func (p *claimConn) failed(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = fmt.Errorf("PgBouncer had no server connection for claims: %w. %s", err, fixPgBouncer)
	}
	return p.store.failed(err)
}

// takeIfFree locks inUse if the connection is pinned and nobody is using it.
func (p *claimConn) takeIfFree() bool {
	select {
	case p.inUse <- struct{}{}:
	default:
		return false
	}

	if p.pinned == nil {
		<-p.inUse
		return false
	}
	return true
}

// giveBack unlocks inUse. After a failed call it pins the connection again, in the same round trip
// as the rollback, so that PgBouncer cannot give the server connection to another client.
func (p *claimConn) giveBack() {
	defer func() { <-p.inUse }()

	pg := p.pinned.Conn().PgConn()
	if !pg.IsClosed() && pg.TxStatus() == statusOpen {
		return
	}
	if pg.IsClosed() || isReadOnly(pg) { // it may lead to a demoted primary
		p.unpin()
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	if err := pg.Exec(ctx, "ROLLBACK;"+pin+";"+pinTimeout).Close(); err != nil {
		p.unpin()
	}
}

func isReadOnly(pg *pgconn.PgConn) bool {
	events, ok := pg.CustomData()[eventsKey].(*serverEvents)
	return ok && events.failure.Load() != nil && events.failure.Load().Code == codeReadOnly
}

// unpinIfIdle unpins c once no transaction has been open for a while.
func (p *claimConn) unpinIfIdle(c *pgxpool.Conn) {
	p.inUse <- struct{}{}
	defer func() { <-p.inUse }()
	if p.pinned != c {
		return
	}

	var keep, blocked bool
	p.locked(func() {
		patience := idlePatience
		if p.needed && p.waiting > 0 {
			patience = neededPatience
		}

		keep = len(p.open) > 0 || time.Since(p.active) < patience
		blocked = !keep && p.waiting > 0
		p.gaveWay = p.gaveWay || blocked
	})
	if keep {
		time.AfterFunc(idlePatience/3, func() { p.unpinIfIdle(c) })
		return
	}

	p.unpin()
	if blocked {
		p.store.opts.Logger.LogAttrs(context.Background(), slog.LevelWarn,
			"no transaction could open beside the PgBouncer connection that is kept for claims",
			slog.String("fix", fixPgBouncer))
	}
}

// unpin gives up the server connection. The caller has locked inUse.
func (p *claimConn) unpin() {
	rollBack(p.pinned.Conn().PgConn(), "ROLLBACK")
	p.pinned.Release()
	p.pinned = nil
}

func (p *claimConn) close() {
	p.inUse <- struct{}{}
	defer func() { <-p.inUse }()

	if p.pinned != nil {
		p.unpin()
	}
	p.pool.Close()
}

func (p *claimConn) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}
