package bench_test

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// latency is the round-trip time of each service.
type latency struct{ store, broker time.Duration }

var (
	noLatency = latency{}
	regional  = latency{store: 10 * time.Millisecond, broker: 20 * time.Millisecond}
)

// A delayedConn delivers writes late without blocking the writer, as a network does. A fault plan
// cannot model this: it would delay the messages of a session one after another, and a detach not
// at all.
type delayedConn struct {
	net.Conn
	delay   time.Duration
	packets chan packet
	closed  chan struct{}
	once    sync.Once
}

type packet struct {
	data []byte
	due  time.Time
}

// A delayedListener delays what a server writes, which adds the delay to every round trip.
type delayedListener struct {
	net.Listener
	delay time.Duration
}

func (l delayedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return withDelay(conn, l.delay), nil
}

func withDelay(conn net.Conn, delay time.Duration) net.Conn {
	if delay == 0 {
		return conn
	}

	c := &delayedConn{Conn: conn, delay: delay, packets: make(chan packet, 4096), closed: make(chan struct{})}
	go c.forward()
	return c
}

func (c *delayedConn) Write(data []byte) (int, error) {
	select {
	case c.packets <- packet{bytes.Clone(data), time.Now().Add(c.delay)}:
		return len(data), nil
	case <-c.closed:
		return 0, net.ErrClosed
	}
}

func (c *delayedConn) forward() {
	defer c.Close()

	for {
		select {
		case p := <-c.packets:
			time.Sleep(time.Until(p.due))
			if _, err := c.Conn.Write(p.data); err != nil {
				return
			}
		case <-c.closed:
			return
		}
	}
}

func (c *delayedConn) Close() (err error) {
	c.once.Do(func() {
		close(c.closed)
		err = c.Conn.Close()
	})
	return err
}
