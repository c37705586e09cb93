package servicebus

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// A peer is the broker's state for one connection.
type peer struct {
	broker *Broker
	conn   *amqp.Conn

	mu     sync.Mutex
	grants map[string]*grant         // guarded by mu; by lower-case path
	nodes  map[*amqp.Link]*node      // guarded by mu; the links that are attached
	reply  map[*amqp.Link]*replyLink // guarded by mu
	closed bool                      // guarded by mu
}

func newPeer(b *Broker) *peer {
	return &peer{
		broker: b, grants: map[string]*grant{}, nodes: map[*amqp.Link]*node{}, reply: map[*amqp.Link]*replyLink{},
	}
}

func peerOf(l *amqp.Link) *peer { return l.Conn().Data.(*peer) }

// close stops a closed connection's timers.
func (p *peer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, g := range p.grants {
		g.timer.Stop()
	}
	for _, n := range p.nodes {
		n.stop()
	}
}

// nodeKind is the type of node at an address.
type nodeKind int

const (
	nodeEntity nodeKind = iota
	nodeManagement
	nodeCBS
)

// A node is the endpoint to which a link is attached.
type node struct {
	kind      nodeKind
	path      string // lower case, without the management suffix
	store     *store // nil for $cbs
	sequencer sequencer
	used      atomic.Int64 // Unix nanoseconds
	idle      *time.Timer  // nil without an idle time-out; guarded by the peer's mutex
}

// touch records activity on the link.
func (n *node) touch() { n.used.Store(time.Now().UnixNano()) }

func (n *node) stop() {
	if n.idle != nil {
		n.idle.Stop()
	}
}

func nodeOf(l *amqp.Link) *node {
	n, _ := l.Data.(*node)
	return n
}

// add registers an attached link and starts its idle timer. It returns false if the connection is
// closed.
func (p *peer) add(l *amqp.Link, n *node) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.nodes[l] = n
	n.touch()
	if limit := p.broker.opts.IdleLinkTimeout; limit > 0 && n.kind == nodeEntity {
		n.idle = time.AfterFunc(limit, func() { p.checkIdle(l, n, limit) })
	}
	return true
}

func (p *peer) remove(l *amqp.Link) *node {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[l]
	if n != nil {
		n.stop()
		delete(p.nodes, l)
	}
	return n
}

func (p *peer) checkIdle(l *amqp.Link, n *node, limit time.Duration) {
	idle := time.Duration(time.Now().UnixNano() - n.used.Load())
	if idle >= limit {
		l.Detach(
			amqp.Errorf(amqp.DetachForced, "The link '%s' is force detached by the broker because it was idle for %v.",
				l.Name(), limit),
		)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed && p.nodes[l] != nil {
		n.idle.Reset(limit - idle)
	}
}

// touchNamed records activity on the link associated with a management request.
func (p *peer) touchNamed(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l, n := range p.nodes {
		if l.Name() == name {
			n.touch()
		}
	}
}

// links returns the attached links that f selects.
func (p *peer) links(f func(*amqp.Link, *node) bool) []*amqp.Link {
	p.mu.Lock()
	nodes := maps.Clone(p.nodes)
	p.mu.Unlock()
	var ls []*amqp.Link
	for l, n := range nodes {
		if f(l, n) {
			ls = append(ls, l)
		}
	}
	return ls
}
