package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A Proxy stands between clients and a server, to add latency and break connections. Pass its
// address to [Via]. It refuses TLS, because it reads the protocol. It is safe for concurrent use.
type Proxy struct {
	listener   net.Listener
	running    sync.WaitGroup
	latency    atomic.Int64
	roundTrips atomic.Int64

	mu     sync.Mutex
	target string
	links  map[*link]struct{}
	traps  []*Trap
	closed bool
}

// StartProxy starts a proxy on a free loopback port. target is a host and port. The caller must
// close the proxy.
func StartProxy(target string) (*Proxy, error) {
	listener, err := net.Listen("tcp", address(0))
	if err != nil {
		return nil, fmt.Errorf("postgres: start a proxy: %w", err)
	}

	p := &Proxy{listener: listener, target: target, links: map[*link]struct{}{}}
	p.running.Go(p.accept)
	return p, nil
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors, or the client has left
			<-time.After(pollInterval)
			continue
		}

		p.running.Go(func() { p.serve(client) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	defer client.Close()

	ctx, cut := context.WithCancel(context.Background())
	defer cut()

	l := &link{proxy: p, client: client, cut: cut}
	p.mu.Lock()
	target, closed := p.target, p.closed
	p.links[l] = struct{}{}
	p.mu.Unlock()

	if !closed {
		l.run(ctx, target)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

// Addr returns the proxy's host and port.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// SetLatency adds d to each round trip from now on. Each write is delayed from its own arrival, so
// the delays of pipelined writes overlap.
func (p *Proxy) SetLatency(d time.Duration) { p.latency.Store(int64(d)) }

// RoundTrips returns how often a response has followed a client's writes, on all connections.
// Connecting with a password takes three.
func (p *Proxy) RoundTrips() int { return int(p.roundTrips.Load()) }

// SetTarget sends new connections to another host and port. Existing ones stay until [Proxy.Cut].
func (p *Proxy) SetTarget(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// Cut closes all connections, including those of delayed commits. New ones are still accepted.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()

	for l := range p.links {
		l.cut()
		l.client.Close()
	}
}

// Close stops the proxy and closes its connections. It can be called again. The error is always
// nil.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()

	_ = p.listener.Close()
	p.Cut()
	p.running.Wait()
	return nil
}

// A CommitFault is what happens to a write that executes a COMMIT statement, with all the
// statements that are pipelined in it. The client always loses its connection without a response.
type CommitFault int

// The faults.
const (
	// DropCommit discards the write, so the server rolls back.
	DropCommit CommitFault = iota + 1
	// LoseResponse forwards the write, and cuts the client once the server has executed it.
	LoseResponse
	// DelayCommit cuts the client and holds the write until [Trap.Deliver]. Meanwhile the server's
	// transaction stays open, with its locks.
	DelayCommit
)

// A Trap applies a fault to one commit.
type Trap struct {
	fault    CommitFault
	sprung   chan struct{}
	released chan struct{}
	release  func()
	ended    chan struct{}
	answered bool // set before ended is closed
}

// FailNextCommit applies a fault to the next commit on any connection. Several traps take one
// commit each, in order. A statement that commits implicitly does not count.
func (p *Proxy) FailNextCommit(fault CommitFault) *Trap {
	t := &Trap{fault: fault, sprung: make(chan struct{}), released: make(chan struct{}), ended: make(chan struct{})}
	t.release = sync.OnceFunc(func() { close(t.released) })

	p.mu.Lock()
	defer p.mu.Unlock()
	p.traps = append(p.traps, t)
	return t
}

// takeTrap returns the oldest waiting trap, or nil.
func (p *Proxy) takeTrap() *Trap {
	p.mu.Lock()
	defer p.mu.Unlock()

	if len(p.traps) == 0 {
		return nil
	}

	t := p.traps[0]
	p.traps = p.traps[1:]
	return t
}

// Sprung returns a channel that is closed when the trap has caught a commit, before the client can
// notice.
func (t *Trap) Sprung() <-chan struct{} { return t.sprung }

// Deliver sends the write that [DelayCommit] holds, as soon as there is one, and waits until the
// server has executed it, whatever the result. It fails if the server's connection ends first, for
// example through idle_in_transaction_session_timeout.
//
// pgx sends a cancel request when it loses a connection. A write that is delivered at that moment
// may be cancelled.
func (t *Trap) Deliver(ctx context.Context) error {
	t.release()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.ended:
	}

	if !t.answered {
		return errors.New("postgres: the connection ended before the server had answered the commit")
	}
	return nil
}
