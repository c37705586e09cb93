package servicebus

import (
	"cmp"
	"sync"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// A replyLink sends responses. It buffers them until the client grants credit, which may happen
// after the request.
type replyLink struct {
	link    *amqp.Link
	node    *node
	address string // target address, chosen by the client
	settled bool
	mu      sync.Mutex
	waiting [][]byte // guarded by mu
	count   uint64   // guarded by mu
}

func (r *replyLink) send(payload []byte) {
	r.mu.Lock()
	r.waiting = append(r.waiting, payload)
	r.mu.Unlock()
	r.flush()
}

// flush sends buffered responses while there is credit.
func (r *replyLink) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.waiting) > 0 && r.link.Reserve() {
		r.count++
		tag := []byte{
			byte(r.count >> 56), byte(r.count >> 48), byte(r.count >> 40), byte(r.count >> 32),
			byte(r.count >> 24), byte(r.count >> 16), byte(r.count >> 8), byte(r.count),
		}
		r.link.Deliver(tag, r.settled, r.waiting[0])
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
	}
}

// replyLink returns the link on which to respond: the one in the request's AMQP session whose
// target address is replyTo. It falls back to the link named replyTo, because the JavaScript SDK
// sets no target address on $cbs, and then to a link from the same node, because the Python SDK
// sends no reply-to.
func (p *peer) replyLink(requestLink *amqp.Link, n *node, replyTo string) *replyLink {
	p.mu.Lock()
	defer p.mu.Unlock()

	var named, same *replyLink
	for _, r := range p.reply {
		switch {
		case r.link.Session() != requestLink.Session():
		case replyTo != "" && r.address == replyTo:
			return r
		case replyTo != "" && r.link.Name() == replyTo:
			named = r
		case r.node.kind == n.kind && r.node.path == n.path:
			same = r
		}
	}

	return cmp.Or(named, same)
}
