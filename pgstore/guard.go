package pgstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"reflect"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// A guard is the socket of a connection. While a handler has the connection, it blocks any
// statement that would end the transaction. A COMMIT would store the inbox record without the rest
// of the work, and after a ROLLBACK the next statements would commit without a record.
//
// The socket is the only place that every statement passes, including those on [pgx.Tx.Conn]. The
// server cannot do this job: a read-only default would not follow a client through PgBouncer.
type guard struct {
	net.Conn

	pg *pgconn.PgConn
	// ending holds the names of the prepared statements that end a transaction.
	ending map[string]bool
	locks  sessionLocks

	// armed is true while a handler has the connection.
	armed atomic.Bool
	// triedToEnd is true once such a statement has been blocked. pgx then closes the connection.
	triedToEnd atomic.Bool
	// exposed is true once a handler has had the [pgx.Conn], which it may have kept. From then on,
	// blocksWrites is true whenever the connection is in the pool.
	exposed, blocksWrites atomic.Bool
	// share returns the connection's share of the [budget], while the program has it from the pool.
	share atomic.Pointer[func()]
}

var errEndsTransaction = errors.New("pgstore: only the worker may end the transaction. Return from the " +
	"handler instead, or use a savepoint")

// installGuards gives each connection of c a [guard].
func installGuards(c *pgconn.Config) {
	next := c.AfterConnect

	// AfterNetConnect would be simpler, but a socket that is wrapped before authentication rules out
	// SCRAM's channel binding. BuildFrontend does not see every write. pgx exempts Hijack and
	// Construct from its versioning, so a test fails if the state that they carry over changes.
	c.AfterConnect = func(ctx context.Context, pg *pgconn.PgConn) error {
		if err := pg.SyncConn(ctx); err != nil { // a background read would take the next response
			return err
		}

		parts, err := pg.Hijack()
		if err != nil {
			return err
		}

		parts.Conn = &guard{Conn: parts.Conn, pg: pg, ending: map[string]bool{}}
		guarded, err := pgconn.Construct(parts)
		if err != nil {
			return err
		}

		// pgx keeps the pointer. An assignment would do, as the mutex is unused so far, but fails go vet.
		reflect.ValueOf(pg).Elem().Set(reflect.ValueOf(guarded).Elem())
		if next == nil {
			return nil
		}
		return next(ctx, pg)
	}
}

// Write sends all of p or nothing. pgx writes only whole messages:
// https://www.postgresql.org/docs/current/protocol-message-formats.html.
func (g *guard) Write(p []byte) (int, error) {
	const header = 5 // the type, and the length without the type
	const terminate = 'X'

	if g.blocksWrites.Load() && len(p) > 0 && p[0] != terminate {
		return 0, errFinished
	}

	for rest := p; len(rest) >= header; {
		size := max(header, min(1+int64(binary.BigEndian.Uint32(rest[1:])), int64(len(rest))))
		if g.ends(rest[0], rest[header:size]) && g.armed.Load() {
			g.triedToEnd.Store(true)
			return 0, errEndsTransaction
		}
		rest = rest[size:]
	}

	if g.armed.Load() {
		g.locks.noteSent(p)
	}
	return g.Conn.Write(p)
}

// Close also returns the share of a connection that the program has hijacked from the pool.
func (g *guard) Close() error {
	g.returnShare()
	return g.Conn.Close()
}

func (g *guard) returnShare() {
	if done := g.share.Swap(nil); done != nil {
		(*done)()
	}
}

// escapes reports whether a backslash is an escape in every string constant.
func (g *guard) escapes() bool { return g.pg.ParameterStatus("standard_conforming_strings") == "off" }

// ends reports whether a message holds or names a statement that ends the transaction.
func (g *guard) ends(kind byte, body []byte) bool {
	const query, parse, bind = 'Q', 'P', 'B'
	if kind != query && kind != parse && kind != bind {
		return false
	}

	first, body, _ := bytes.Cut(body, []byte{0})
	second, _, _ := bytes.Cut(body, []byte{0})
	escapes := g.escapes()

	switch {
	case kind == query:
		return endsTransaction(string(first), escapes)
	case kind == bind:
		return g.ending[string(second)]
	case endsTransaction(string(second), escapes):
		g.ending[string(first)] = true
		return true
	}

	delete(g.ending, string(first))
	return false
}
