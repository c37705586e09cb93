package amqp

import (
	"errors"
	"strings"
	"time"
)

const (
	protocolAMQP = 0
	protocolSASL = 3
)

// read performs the handshake and then handles frames until the connection ends.
func (c *Conn) read() error {
	if err := c.negotiateSASL(); err != nil {
		return err
	}
	if err := c.expectProtocol(protocolAMQP); err != nil {
		return err
	}

	for {
		fr, err := c.in.next()
		if errors.Is(err, ErrMalformed) {
			return Errorf(FramingError, "%v", err)
		}
		if err != nil {
			return err
		}

		c.lastRead.Store(time.Now().UnixNano())
		if fr.Body == nil {
			continue
		}
		if err := c.handle(fr); err != nil {
			return err
		}
	}
}

// drain discards incoming frames until the peer closes or the grace period ends. Closing the socket
// earlier could keep the peer from reading the Close frame.
func (c *Conn) drain() {
	for {
		fr, err := c.in.next()
		if err != nil && !errors.Is(err, ErrMalformed) {
			return
		}
		if _, ok := fr.Body.(*Close); ok {
			return
		}
	}
}

func (c *Conn) expectProtocol(id byte) error {
	got, err := c.in.protocolHeader()
	if err != nil {
		return err
	}
	c.SendRaw([]byte{'A', 'M', 'Q', 'P', id, 1, 0, 0})
	if got != id {
		// The standard requires responding with the supported header and then closing.
		c.end()
		return malformed("got protocol id %d, expected %d", got, id)
	}
	return nil
}

// The SASL mechanisms that Service Bus offers. With ANONYMOUS and MSSBCBS, a client authenticates
// at $cbs; with PLAIN, by key name and secret. .NET uses MSSBCBS; Java and Proton are configurable.
const (
	saslAnonymous Symbol = "ANONYMOUS"
	saslCBS       Symbol = "MSSBCBS"
	saslPlain     Symbol = "PLAIN"
)

// negotiateSASL accepts any offered mechanism. Authorization happens when links attach.
func (c *Conn) negotiateSASL() error {
	if err := c.expectProtocol(protocolSASL); err != nil {
		return err
	}

	c.SendRaw(
		AppendFrame(nil,
			Frame{Type: frameSASL, Body: &SASLMechanisms{Mechanisms: []Symbol{saslCBS, saslPlain, saslAnonymous}}}),
	)
	fr, err := c.in.next()
	if err != nil {
		return err
	}

	init, ok := fr.Body.(*SASLInit)
	if !ok || fr.Type != frameSASL {
		return malformed("expected sasl-init, got %T", fr.Body)
	}

	outcome := &SASLOutcome{}
	switch init.Mechanism {
	case saslAnonymous, saslCBS:
	case saslPlain:
		c.user, c.secret = plainCredentials(init.InitialResponse)
	default:
		outcome.Code = 1
	}

	c.SendRaw(AppendFrame(nil, Frame{Type: frameSASL, Body: outcome}))
	if outcome.Code != 0 {
		c.end()
		return malformed("SASL mechanism %q is not offered", init.Mechanism)
	}

	return nil
}

// plainCredentials parses a PLAIN response (RFC 4616): authorization identity, user and secret,
// separated by NUL.
func plainCredentials(response []byte) (user, secret string) {
	parts := strings.SplitN(string(response), "\x00", 3)
	if len(parts) < 3 {
		return "", ""
	}
	return parts[1], parts[2]
}

// Credentials returns the peer's SASL PLAIN key name and secret, if any.
func (c *Conn) Credentials() (user, secret string) { return c.user, c.secret }

// handle dispatches one frame.
func (c *Conn) handle(fr Frame) error {
	if fr.Type == frameSASL {
		return Errorf(NotAllowed, "a SASL frame after the SASL exchange")
	}

	c.mu.Lock()
	closing := c.closing
	s := c.sessions[fr.Channel]
	c.mu.Unlock()
	switch b := fr.Body.(type) {
	case *Close:
		c.Close(nil)
		return errClosed
	case *Open:
		return c.onOpen(b)
	case *Begin:
		return c.onBegin(fr.Channel, b)
	case *End:
		return c.onEnd(fr.Channel, s)
	default:
		if closing || s == nil {
			return c.stray(fr, closing)
		}
		return s.handle(b)
	}
}

// stray ignores frames that the peer sent before it saw our End or Close. Any other frame without a
// session is an error.
func (c *Conn) stray(fr Frame, closing bool) error {
	c.mu.Lock()
	due := c.endsDue[fr.Channel]
	c.mu.Unlock()
	if closing || due > 0 {
		return nil
	}
	return Errorf(FramingError, "%T on channel %d, which has no session", fr.Body, fr.Channel)
}

func (c *Conn) onOpen(o *Open) error {
	c.mu.Lock()
	if c.opened {
		c.mu.Unlock()
		return Errorf(NotAllowed, "the connection is already open")
	}

	c.opened = true
	c.peerMaxFrame = max(minMaxFrameSize, min(frameLimit(o.MaxFrameSize), 1<<20))
	c.sendLocked(0, &Open{
		ContainerID:  c.cfg.ContainerID,
		MaxFrameSize: c.cfg.MaxFrameSize,
		ChannelMax:   channelMax,
		IdleTimeout:  c.cfg.IdleTimeout,
	})
	c.mu.Unlock()
	if o.IdleTimeout > 0 {
		c.tick <- max(o.IdleTimeout/2, time.Millisecond)
	}

	c.cfg.Handler.Opened(c)
	return nil
}

// frameLimit treats an absent max-frame-size as unlimited.
func frameLimit(n uint32) uint32 {
	if n == 0 {
		return 1 << 31
	}
	return n
}

func (c *Conn) onBegin(channel uint16, b *Begin) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if !c.opened {
		return Errorf(NotAllowed, "begin before open")
	}
	if channel > channelMax {
		return Errorf(NotAllowed, "channel %d exceeds the negotiated maximum %d", channel, channelMax)
	}
	if c.sessions[channel] != nil {
		return Errorf(NotAllowed, "channel %d already has a session", channel)
	}

	c.sessions[channel] = newSession(c, channel, b)
	c.sendLocked(channel, &Begin{
		RemoteChannel: &channel, IncomingWindow: c.cfg.Window, OutgoingWindow: c.cfg.Window, HandleMax: handleMax,
	})
	return nil
}

func (c *Conn) onEnd(channel uint16, s *Session) error {
	c.mu.Lock()
	if c.endsDue[channel] > 0 {
		c.endsDue[channel]--
		if c.endsDue[channel] == 0 {
			delete(c.endsDue, channel)
		}
		c.mu.Unlock()
		return nil
	}
	if s == nil {
		c.mu.Unlock()
		return Errorf(FramingError, "end on channel %d, which has no session", channel)
	}

	links := s.closeLocked()
	delete(c.sessions, channel)
	c.sendLocked(channel, &End{})
	c.mu.Unlock()
	for _, l := range links {
		c.cfg.Handler.Detached(l)
	}

	return nil
}
