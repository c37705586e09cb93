package amqp

import (
	"bufio"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A Handler receives a connection's events. The reader goroutine calls it one frame at a time with
// no lock held, so it may call any method of [Conn], [Session] and [Link]. Only Opened may block;
// other slow work would stall the connection and needs its own goroutine.
type Handler interface {
	// Opened is called when the connection opens.
	Opened(c *Conn)
	// Attach is called for a new link. The handler must eventually call [Link.Accept] or
	// [Link.Refuse].
	Attach(l *Link)
	// Credit is called when a receiving peer is ready for messages.
	Credit(l *Link)
	// Message is called for each incoming message. Unless m.Settled, the handler must call
	// [Link.Settle] once with m.ID.
	Message(l *Link, m Incoming)
	// Decided is called with the peer's disposition of a delivery.
	Decided(s *Session, d Decision)
	// Detached is called once when an accepted link ends for any reason.
	Detached(l *Link)
}

// Config configures a connection. Zero fields have defaults.
type Config struct {
	Handler Handler
	// ContainerID names the server. Defaults to "embedded-servicebus".
	ContainerID string
	// MaxFrameSize is the largest frame that is accepted, in bytes. Defaults to 65536.
	MaxFrameSize uint32
	// IdleTimeout closes the connection if the peer sends nothing for this long. Defaults to 4
	// minutes.
	IdleTimeout time.Duration
	// Window is the incoming window of each session, in frames. Defaults to 5000.
	Window uint32
}

// channelMax is the highest channel number that is accepted.
const channelMax = 4999

// closeGrace bounds how long a closed connection waits for the peer to close as well, so that the
// peer reads the reason.
const closeGrace = time.Second

// Conn is the server's end of one AMQP connection. Its methods are safe for concurrent use.
type Conn struct {
	// Data belongs to the handler, which sets it before Serve.
	Data any

	cfg  Config
	nc   net.Conn
	in   frameReader
	wake chan struct{} // signals the writer that out is not empty
	tick chan time.Duration
	done chan struct{} // closed when the connection ends

	user, secret string // SASL PLAIN credentials; set before Opened

	lastRead atomic.Int64 // time of the last frame, in Unix nanoseconds

	mu           sync.Mutex
	out          []byte              // guarded by mu; bytes queued for the writer
	sessions     map[uint16]*Session // guarded by mu
	endsDue      map[uint16]int      // guarded by mu; End frames expected from the peer, by channel
	peerMaxFrame uint32              // guarded by mu
	opened       bool                // guarded by mu
	closing      bool                // guarded by mu; a Close frame has been queued
	ended        bool                // guarded by mu; done is closed
	mute         Mute                // guarded by mu
	starved      map[*Link]struct{}  // guarded by mu; links blocked by backpressure
}

// highWater is the number of queued bytes at which links stop taking messages. A queued message
// uses up its lock duration and is held in memory twice.
const highWater = 1 << 20

// Mute selects which outgoing frames a connection withholds.
type Mute int

// Mute modes.
const (
	// Speaking is the normal state.
	Speaking Mute = iota
	// MuteFrames withholds all frames except heartbeats.
	MuteFrames
	// MuteAll withholds all frames.
	MuteAll
)

// NewConn returns a connection that takes ownership of nc.
func NewConn(nc net.Conn, cfg Config) *Conn {
	if cfg.ContainerID == "" {
		cfg.ContainerID = "embedded-servicebus"
	}
	if cfg.MaxFrameSize == 0 {
		cfg.MaxFrameSize = 65536
	}
	if cfg.IdleTimeout == 0 {
		cfg.IdleTimeout = 4 * time.Minute
	}

	if cfg.Window == 0 {
		cfg.Window = 5000
	}

	c := &Conn{
		cfg: cfg, nc: nc, in: frameReader{r: bufio.NewReaderSize(nc, 16<<10), max: cfg.MaxFrameSize},
		wake: make(chan struct{}, 1), tick: make(chan time.Duration, 1), done: make(chan struct{}),
		sessions: map[uint16]*Session{}, endsDue: map[uint16]int{}, peerMaxFrame: minMaxFrameSize,
		starved: map[*Link]struct{}{},
	}

	c.lastRead.Store(time.Now().UnixNano())
	return c
}

// Serve runs the connection and returns once it and its goroutines have ended. The error is nil if
// either peer closed it normally.
func (c *Conn) Serve() error {
	written := make(chan struct{})
	go func() {
		defer close(written)
		c.write()
	}()
	err := c.read()
	if violation, ok := errors.AsType[*Error](err); ok {
		c.Close(violation)
		c.drain()
	}

	if errors.Is(err, io.EOF) || errors.Is(err, errClosed) {
		err = nil
	}

	c.end()
	<-written
	for _, l := range c.takeLinks() {
		c.cfg.Handler.Detached(l)
	}

	return err
}

// errClosed stops the reader after the peer's Close frame.
var errClosed = errors.New("amqp: connection closed")

// Close sends all queued frames and then closes the connection. e may be nil.
func (c *Conn) Close(e *Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing || c.ended {
		return
	}
	if !c.opened { // the standard requires Open before Close
		c.opened = true
		c.sendLocked(0, &Open{ContainerID: c.cfg.ContainerID})
	}
	c.sendLocked(0, &Close{Error: e})
	c.closing = true
	time.AfterFunc(closeGrace, c.end)
}

// Drop closes the connection immediately. Over TCP, the peer sees a reset.
func (c *Conn) Drop() {
	if t, ok := c.nc.(*net.TCPConn); ok {
		_ = t.SetLinger(0) // on failure, the peer sees a normal close
	}
	_ = c.nc.Close()
	c.end()
}

// SetMute withholds or releases outgoing frames.
func (c *Conn) SetMute(m Mute) {
	c.mu.Lock()
	c.mute = m
	c.mu.Unlock()
	c.signal()
}

// SendRaw sends b unframed, for handshakes and to test how a peer handles invalid data.
func (c *Conn) SendRaw(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.out, b...)
	c.signal()
}

func (c *Conn) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		c.ended = true
		close(c.done)
		_ = c.nc.SetWriteDeadline(time.Now().Add(closeGrace)) // a peer that stops reading must not block the writer
	}
}

func (c *Conn) isEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// takeLinks removes every session and returns the links that had been accepted.
func (c *Conn) takeLinks() []*Link {
	c.mu.Lock()
	defer c.mu.Unlock()
	var links []*Link
	for ch, s := range c.sessions {
		links = append(links, s.closeLocked()...)
		delete(c.sessions, ch)
	}
	return links
}

// resumeLinks calls the handler's Credit for links that backpressure had blocked.
func (c *Conn) resumeLinks() {
	c.mu.Lock()
	var resumed []*Link
	if len(c.starved) > 0 && len(c.out) < highWater {
		for l := range c.starved {
			if len(l.session.waiting) == 0 {
				delete(c.starved, l)
				resumed = append(resumed, l)
			}
		}
	}

	c.mu.Unlock()
	for _, l := range resumed {
		c.cfg.Handler.Credit(l)
	}
}

func (c *Conn) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// sendLocked queues a frame. After Close nothing more may be sent.
func (c *Conn) sendLocked(channel uint16, b Body) {
	if c.closing || c.ended {
		return
	}
	c.out = AppendFrame(c.out, Frame{Channel: channel, Body: b})
	c.signal()
}
