package pgstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/internal/backoff"
)

var fullServerBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: time.Second}

// A pool is a pgx pool whose connections are divided by a [budget].
//
// The program gets the pgx pool itself. Its only hook that runs before a connection is taken is the
// tracer, so that is where the program's queries wait for their share.
type pool struct {
	*pgxpool.Pool

	budget *budget
}

// shareKey is the context key of the function that returns a share. For the store's own
// acquisitions, which already have theirs, that function is nil.
type shareKey struct{}

// newPool takes ownership of config.
func newPool(ctx context.Context, config *pgxpool.Config) (*pool, error) {
	p := &pool{budget: newBudget(int(config.MaxConns))}

	tracers := multitracer.New()
	if config.ConnConfig.Tracer != nil {
		tracers = multitracer.New(config.ConnConfig.Tracer)
	}
	tracers.PoolAcquireTracers = append(tracers.PoolAcquireTracers, p)
	tracers.PoolReleaseTracers = append(tracers.PoolReleaseTracers, p)
	config.ConnConfig.Tracer = tracers

	shouldPing := config.ShouldPing
	config.ShouldPing = func(ctx context.Context, params pgxpool.ShouldPingParams) bool {
		if g := guardOf(params.Conn); g != nil {
			g.blocksWrites.Store(false)
		}

		switch {
		case params.Conn.IsClosed(): // by a write while it was in the pool; the failed ping replaces it
			return true
		case shouldPing != nil:
			return shouldPing(ctx, params)
		}
		return params.IdleDuration > time.Second // pgx's default
	}

	var err error
	p.Pool, err = pgxpool.NewWithConfig(ctx, config)
	return p, err
}

// acquire returns a connection, and a function to call after releasing it. It waits if the server
// is full. With second, it also makes sure that the server has room for another connection.
func (p *pool) acquire(ctx context.Context, why purpose, second bool) (*pgxpool.Conn, func(), error) {
	var serverFull error
	for try, began := 1, time.Now(); ; try++ {
		done, err := p.budget.take(ctx, why)
		if err != nil {
			limit := shares(p.budget.currentLimit())[why]
			return nil, nil, errors.Join(fmt.Errorf("all %d connections stayed in use: %w", limit, err), serverFull)
		}

		c, err := p.connect(context.WithValue(ctx, shareKey{}, (func())(nil)), second)
		if err == nil {
			return c, done, nil
		}
		if !isServerFull(err) {
			done()
			return nil, nil, errors.Join(err, serverFull)
		}

		serverFull = err
		open := p.open()
		p.budget.lower(open)
		done()

		// With no connection of its own to wait for, the process has an outage.
		if open == 0 && time.Since(began) > connectTimeout || !backoff.Sleep(ctx, fullServerBackoff.Wait(try)) {
			return nil, nil, serverFull
		}
	}
}

func (p *pool) connect(ctx context.Context, second bool) (*pgxpool.Conn, error) {
	c, err := p.Acquire(ctx)
	if err != nil || !second {
		return c, err
	}

	if p.Stat().IdleConns() > 0 || p.budget.reservesAmong(p.open()) {
		return c, nil
	}

	other, err := p.Acquire(ctx)
	if err != nil {
		c.Release()
		return nil, err
	}
	other.Release()
	return c, nil
}

// open returns the number of established connections.
func (p *pool) open() int {
	stat := p.Stat()
	return int(stat.AcquiredConns() + stat.IdleConns())
}

// isServerFull reports whether the server, the database, the role or PgBouncer has reached its
// limit of connections.
func isServerFull(err error) bool { return connectionLimit(err) != nil }

// connectionLimit returns the error in err that reports such a limit, or nil. pgx joins the errors
// of all hosts, and the first may be that of a standby that is starting up.
func connectionLimit(err error) *pgconn.PgError {
	if joined, ok := errors.AsType[joinedError](err); ok {
		for _, part := range joined.Unwrap() {
			if pg := connectionLimit(part); pg != nil {
				return pg
			}
		}
		return nil
	}

	pg, ok := errors.AsType[*pgconn.PgError](err)
	if ok && (pg.Code == codeTooManyConnections || strings.Contains(pg.Message, "max_client_conn")) {
		return pg
	}
	return nil
}

// A joinedError is a result of [errors.Join].
type joinedError interface {
	error
	Unwrap() []error
}

// TraceAcquireStart implements [pgxpool.AcquireTracer]. If ctx ends first, pgx reports that.
func (p *pool) TraceAcquireStart(
	ctx context.Context,
	from *pgxpool.Pool,
	_ pgxpool.TraceAcquireStartData,
) context.Context {
	if from != p.Pool || ctx.Value(shareKey{}) != nil { // another pool may have a copy of the configuration
		return ctx
	}

	done, _ := p.budget.take(ctx, programQuery)
	return context.WithValue(ctx, shareKey{}, done)
}

// TraceAcquireEnd implements [pgxpool.AcquireTracer].
func (p *pool) TraceAcquireEnd(ctx context.Context, from *pgxpool.Pool, data pgxpool.TraceAcquireEndData) {
	done, _ := ctx.Value(shareKey{}).(func())
	if from != p.Pool || done == nil {
		return
	}

	if g := guardOf(data.Conn); g != nil {
		g.share.Store(&done)
		g.locks.mayHaveChanged.Store(true)
		return
	}
	if isServerFull(data.Err) {
		p.budget.lower(p.open())
	}
	done()
}

// TraceRelease implements [pgxpool.ReleaseTracer].
func (p *pool) TraceRelease(_ *pgxpool.Pool, data pgxpool.TraceReleaseData) {
	if g := guardOf(data.Conn); g != nil {
		g.blocksWrites.Store(g.exposed.Load())
		g.returnShare()
	}
}

// guardOf returns the guard of c, or nil if c is nil or has none.
func guardOf(c *pgx.Conn) *guard {
	if c == nil {
		return nil
	}

	g, _ := c.PgConn().Conn().(*guard)
	return g
}
