package servicebus

import (
	"fmt"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// Counts holds an entity's message counts by state.
type Counts struct {
	// Active messages wait for a receiver.
	Active int `json:"active"`
	// Locked messages are held by a receiver or in flight to one.
	Locked    int `json:"locked"`
	Deferred  int `json:"deferred"`
	Scheduled int `json:"scheduled"`
	// DeadLettered counts all messages in the dead-letter queue, in any state.
	DeadLettered int `json:"dead_lettered"`
	// Bytes is the total stored size, including dead letters.
	Bytes int64 `json:"bytes"`
}

// Total returns the number of messages in the queue and its dead-letter queue.
func (c Counts) Total() int { return c.Active + c.Locked + c.Deferred + c.Scheduled + c.DeadLettered }

// Snapshot is the state of one stored message.
type Snapshot struct {
	Sequence int64
	// Key is the MessageId as a string.
	Key string
	// State is "active", "deferred" or "scheduled".
	State string
	// SessionID is the session of a message in an entity that requires sessions.
	SessionID string
	// Locked is true if a receiver holds the message. LockedUntil and LockToken describe the lock.
	Locked      bool
	LockedUntil time.Time
	LockToken   amqp.UUID
	// DeliveryCount is the number of failed deliveries.
	DeliveryCount int
	Enqueued      time.Time
	Expires       time.Time // zero: never
	Scheduled     time.Time // zero: was not scheduled
	// DeadLetterReason and DeadLetterErrorDescription hold the application properties with these
	// names, if they are strings.
	DeadLetterReason           string
	DeadLetterErrorDescription string
	// Message is the message as a receiver would get it now, decoded, and Encoded is its encoding.
	Message amqp.Message
	Encoded []byte
	// Problem is the decoding error if Message is incomplete. The broker passes on fields that it
	// does not inspect, even if they have the wrong type.
	Problem error
}

// find returns the store for a queue, topic, subscription ("topic/Subscriptions/name") or
// dead-letter queue (suffix "/$DeadLetterQueue").
func (b *Broker) find(path string) (*store, error) {
	n, err, _ := b.resolve(path)
	if err != nil || n.store == nil || n.kind != nodeEntity {
		return nil, fmt.Errorf("servicebus: entity %q not found", path)
	}
	return n.store, nil
}

// Counts returns the message counts of a queue or subscription. A topic holds only scheduled
// messages. For a dead-letter queue path, only the dead letters are counted.
func (b *Broker) Counts(path string) (Counts, error) {
	s, err := b.find(path)
	if err != nil {
		return Counts{}, err
	}

	e := s.entity
	e.mu.Lock()
	defer e.mu.Unlock()

	e.advanceLocked(time.Now())
	c := s.countsLocked()
	if !s.dead {
		c.DeadLettered = e.dead.all.live
	}

	c.Bytes = e.bytes
	return c, nil
}

func (s *store) countsLocked() Counts {
	c := Counts{Active: s.readyLen(), Deferred: s.deferred, Scheduled: s.scheduled}
	c.Locked = s.all.live - c.Active - c.Deferred - c.Scheduled
	return c
}

// Messages returns the messages at path, sorted by sequence number.
func (b *Broker) Messages(path string) ([]Snapshot, error) {
	s, err := b.find(path)
	if err != nil {
		return nil, err
	}

	s.entity.mu.Lock()
	defer s.entity.mu.Unlock()

	s.entity.advanceLocked(time.Now())
	var all []Snapshot
	s.all.each(0, func(m *message) bool {
		all = append(all, m.snapshot())
		return true
	})
	return all, nil
}

func (m *message) snapshot() Snapshot {
	s := Snapshot{
		Sequence:      m.seq,
		Key:           m.key,
		SessionID:     m.sessionID,
		State:         [...]string{"active", "deferred", "scheduled"}[m.state],
		Locked:        m.locked,
		DeliveryCount: int(m.failed),
		Enqueued:      m.enqueued,
		Expires:       m.expires,
		Scheduled:     m.due,
		Encoded:       m.encodeTo(nil, false),
	}
	if m.locked {
		s.LockedUntil = m.lockedUntil
		s.LockToken = m.token
	}
	s.Message, s.Problem = amqp.DecodeMessage(s.Encoded)
	s.DeadLetterReason = text(s.Message.ApplicationProperties, "DeadLetterReason")
	s.DeadLetterErrorDescription = text(s.Message.ApplicationProperties, "DeadLetterErrorDescription")
	return s
}

func text(m amqp.Map, name string) string {
	v, _ := m.Get(name)
	s, _ := v.(string)
	return s
}

// SendEncoded sends an encoded message to a queue or topic and returns its sequence number. The
// entity's limits apply, but the fault plan does not. Use it for messages that an SDK cannot
// produce.
func (b *Broker) SendEncoded(path string, encoded []byte) (int64, error) {
	s, err := b.find(path)
	if err != nil {
		return 0, err
	}
	if rejection := s.checkDirection(false); rejection != nil {
		return 0, fmt.Errorf("servicebus: %w", rejection)
	}

	m, err := b.newMessage(append([]byte(nil), encoded...))
	if err != nil {
		return 0, fmt.Errorf("servicebus: send to %s: %w", path, err)
	}
	if limit := b.maxMessageSize(&node{store: s}); len(encoded) > limit {
		return 0, fmt.Errorf("servicebus: send to %s: %d bytes exceed the limit of %d",
			path, len(encoded), limit)
	}

	seqs, rejection := s.entity.accept([]*message{m})
	if rejection != nil {
		return 0, fmt.Errorf("servicebus: send to %s: %w", path, rejection)
	}

	return seqs[0], nil
}

// Send encodes a message and stores it like [Broker.SendEncoded].
func (b *Broker) Send(path string, m amqp.Message) (int64, error) {
	encoded, err := amqp.AppendMessage(nil, m)
	if err != nil {
		return 0, fmt.Errorf("servicebus: send to %s: %w", path, err)
	}
	return b.SendEncoded(path, encoded)
}
