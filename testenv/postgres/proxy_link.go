package postgres

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxInTransit is how many writes of a client can be delayed at once.
const maxInTransit = 1024

// A link is a client's connection to the proxy and the proxy's connection to the server.
type link struct {
	proxy          *Proxy
	client, server net.Conn
	cut            context.CancelFunc

	waiting atomic.Bool // the client has written since the last response

	mu      sync.Mutex
	pending int   // the ReadyForQuery messages that the server still owes
	trap    *Trap // once it is set, responses are discarded
}

type delayedWrite struct {
	write
	due time.Time
}

// run relays in both directions until a connection ends or the link is cut.
func (l *link) run(ctx context.Context, target string) {
	var err error
	if l.server, err = new(net.Dialer).DialContext(ctx, "tcp", target); err != nil {
		return
	}

	var relays sync.WaitGroup
	writes := make(chan delayedWrite, maxInTransit)
	relays.Go(func() { l.receive(ctx, writes) })
	relays.Go(func() { l.forward(ctx, writes) })
	relays.Go(l.respond)

	<-ctx.Done()
	l.client.Close()
	l.server.Close()
	relays.Wait()

	if l.trap != nil {
		close(l.trap.ended)
	}
}

// receive reads the client's writes and notes when each is due.
func (l *link) receive(ctx context.Context, writes chan<- delayedWrite) {
	defer close(writes)

	client := newClientReader(l.client)
	for w, err := l.startup(client.r); err == nil; w, err = client.next() {
		l.waiting.Store(true)

		select {
		case writes <- delayedWrite{write: w, due: time.Now().Add(time.Duration(l.proxy.latency.Load()))}:
		case <-ctx.Done():
			return
		}
	}
}

// startup returns the first message that does not ask for encryption.
func (l *link) startup(r *bufio.Reader) (write, error) {
	for {
		var data bytes.Buffer
		body, err := readBody(r, &data)
		if err != nil || string(body) != sslRequest && string(body) != gssRequest {
			return write{data: data.Bytes(), replies: 1}, err
		}

		if _, err := l.client.Write([]byte("N")); err != nil {
			return write{}, err
		}
	}
}

// forward sends each write when it is due. Like a network, it also delivers those of a client that
// has since left.
func (l *link) forward(ctx context.Context, writes <-chan delayedWrite) {
	defer l.cut()

	for w := range writes {
		select {
		case <-time.After(time.Until(w.due)):
		case <-ctx.Done():
			return
		}

		if w.commits {
			if trap := l.proxy.takeTrap(); trap != nil {
				l.spring(ctx, trap, w.write)
				return
			}
		}

		l.expect(w.replies, nil)
		if _, err := l.server.Write(w.data); err != nil {
			// The server has left, and respond ends the link once it has passed on the reason.
			<-ctx.Done()
			return
		}
	}
}

// spring applies a trap to w, and returns when the link is to be cut.
func (l *link) spring(ctx context.Context, trap *Trap, w write) {
	// One more Sync ensures that a ReadyForQuery follows the commit.
	l.expect(w.replies+1, trap)
	close(trap.sprung)

	switch trap.fault {
	case DropCommit:
		return
	case DelayCommit:
		l.client.Close()
		select {
		case <-trap.released:
		case <-ctx.Done():
			return
		}
	}

	if _, err := l.server.Write(append(w.data, syncMessage...)); err == nil {
		<-ctx.Done()
	}
}

func (l *link) expect(replies int, trap *Trap) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.pending += replies
	l.trap = trap
}

// respond passes the server's messages on. After a trap, it only waits for the last of them.
func (l *link) respond() {
	defer l.cut()

	server := bufio.NewReader(l.server)
	var data bytes.Buffer
	for {
		kind, _, err := readMessage(server, &data)
		if err != nil {
			return
		}

		trap, pending := l.received(kind)
		switch {
		case trap != nil && pending == 0:
			trap.answered = true
			return
		case trap != nil:
			data.Reset()
		case server.Buffered() == 0 || data.Len() > server.Size():
			if l.waiting.Swap(false) {
				l.proxy.roundTrips.Add(1)
			}

			// If the client has left, forward ends the link after its last write.
			_, _ = l.client.Write(data.Bytes())
			data.Reset()
		}
	}
}

func (l *link) received(kind byte) (trap *Trap, pending int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if kind == msgReadyForQuery {
		l.pending--
	}
	return l.trap, l.pending
}
