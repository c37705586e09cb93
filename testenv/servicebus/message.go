package servicebus

import (
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// state is a message's lifecycle state. Locking is tracked separately.
type state int32

// The values match x-opt-message-state.
const (
	active    state = 0
	deferred  state = 1
	scheduled state = 2
)

// Annotations set by the broker. A sender's values for these keys are dropped, except where noted.
const (
	annSequence         amqp.Symbol = "x-opt-sequence-number"
	annEnqueued         amqp.Symbol = "x-opt-enqueued-time"
	annLockedUntil      amqp.Symbol = "x-opt-locked-until"
	annState            amqp.Symbol = "x-opt-message-state"
	annEnqueuedSequence amqp.Symbol = "x-opt-enqueue-sequence-number"
	annDeadLetterSource amqp.Symbol = "x-opt-deadletter-source"
	annLockToken        amqp.Symbol = "x-opt-lock-token"
	// annScheduled is set by the sender and preserved.
	annScheduled = "x-opt-scheduled-enqueue-time"
)

// A message is one stored message. Its mutable fields are guarded by the namespace mutex.
type message struct {
	// key is the MessageId as a string; id also encodes its AMQP type. Both are immutable.
	key, id string
	hasID   bool

	// The sender's encoded sections. properties, body and footer are immutable.
	durable         bool
	priority        *uint8
	ttl             *uint32 // the effective time to live in milliseconds
	annotations     []byte  // key-value pairs
	annotationCount int
	delivery        []byte // delivery annotations, as key-value pairs
	deliveryPairs   int
	properties      []byte
	application     []byte
	body            []byte
	footer          []byte
	size            int64 // total stored bytes

	seq, firstSeq int64
	enqueued      time.Time
	expires       time.Time // zero: never
	due           time.Time // when a scheduled message becomes active
	hops          int       // number of times forwarded
	failed        uint32    // failed deliveries; delivery-count on the wire
	state         state
	source        string // the entity from which it was dead-lettered

	sessionID string   // set if the entity requires sessions; kept when dead-lettered
	session   *session // nil unless the current store has sessions

	home        *store
	locked      bool
	token       amqp.UUID
	lockedUntil time.Time

	alarm
	readyIndex int
}

// newMessage parses an encoded message. The result aliases b.
func newMessage(b []byte) (*message, error) {
	s, err := amqp.Split(b)
	if err != nil {
		return nil, err
	}

	m := &message{
		properties: s.Properties, application: s.ApplicationProperties, body: s.Body, footer: s.Footer,
		size: int64(s.Size()),
	}
	h, err := amqp.DecodeHeader(s.Header)
	if err != nil {
		return nil, err
	}

	m.durable = h.Durable
	m.priority = h.Priority
	m.ttl = h.TTL
	id, err := amqp.DecodeMessageID(s.Properties)
	if err != nil {
		return nil, err
	}

	m.key, m.id = idText(id)
	m.hasID = id != nil
	err = amqp.EachPair(s.DeliveryAnnotations, func(k, v []byte) error {
		if name, _ := amqp.KeyText(k); amqp.Symbol(name) != annLockToken {
			m.delivery = append(append(m.delivery, k...), v...)
			m.deliveryPairs++
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	return m, m.readAnnotations(s.Annotations)
}

// copy returns a copy of m that belongs to no store. Sections are shared, because they are replaced
// rather than modified.
func (m *message) copy() *message {
	c := *m
	c.seq = 0
	c.failed = 0
	c.state = active
	c.home = nil
	c.session = nil
	c.locked = false
	c.alarm = alarm{}
	c.readyIndex = 0
	return &c
}

// newMessage parses an encoded message and, like Azure, assigns a message ID if it has none. The
// azservicebus live tests and the NServiceBus transport tests both observe an assigned ID. An SDK
// maintainer has stated the opposite; LeaveMessageIDNull emulates that. An empty ID stays empty.
func (b *Broker) newMessage(encoded []byte) (*message, error) {
	m, err := newMessage(encoded)
	if err != nil || b.opts.LeaveMessageIDNull || m.hasID {
		return m, err
	}
	before := int64(len(m.properties))
	id := strings.ReplaceAll(newToken().String(), "-", "")
	if m.properties, err = amqp.WithMessageID(m.properties, id); err != nil {
		return nil, err
	}
	m.size += int64(len(m.properties)) - before
	m.key, m.id = idText(id)
	return m, nil
}

// idText returns a message ID as a string, and a second form that is unique across AMQP types. Both
// are empty for a missing or empty ID, which duplicate detection ignores.
func idText(id any) (text, distinct string) {
	switch id := id.(type) {
	case string:
		if id == "" {
			return "", ""
		}
		return id, "s" + id
	case uint64:
		text = "ulong:" + strconv.FormatUint(id, 10)
		return text, "n" + text
	case amqp.UUID:
		text = "uuid:" + id.String()
		return text, "u" + text
	case []byte:
		text = "binary:" + hex.EncodeToString(id)
		return text, "b" + text
	}

	return "", ""
}

// readAnnotations keeps the sender's encoded annotations and extracts the scheduled enqueue time.
func (m *message) readAnnotations(section []byte) error {
	return amqp.EachPair(section, func(k, v []byte) error {
		name, _ := amqp.KeyText(k)
		switch amqp.Symbol(name) {
		case annSequence, annEnqueued, annLockedUntil, annState, annEnqueuedSequence, annDeadLetterSource:
			return nil
		case annScheduled:
			at, err := amqp.NewReader(v).Value()
			if err != nil {
				return err
			}
			if t, ok := at.(time.Time); ok {
				m.due = t
			}
		}

		m.annotations = append(append(m.annotations, k...), v...)
		m.annotationCount++
		return nil
	})
}

// applyTTL sets the effective time to live: the smaller of the message's and the entity's.
func (m *message) applyTTL(now time.Time, limit time.Duration) {
	ttl := limit
	if m.ttl != nil && *m.ttl > 0 {
		ttl = min(ttl, time.Duration(*m.ttl)*time.Millisecond)
	}
	m.ttl = nil
	m.expires = time.Time{}
	if ttl == Forever {
		return
	}
	ms := uint32(min(ttl.Milliseconds(), math.MaxUint32))
	m.ttl = &ms
	m.expires = now.Add(ttl)
}

// encodeTo appends the message as delivered to a receiver, including the sender's delivery
// annotations and, if withToken is true, the lock token.
func (m *message) encodeTo(dst []byte, withToken bool) []byte {
	dst = amqp.AppendHeader(dst,
		amqp.Header{Durable: m.durable, Priority: m.priority, TTL: m.ttl, DeliveryCount: m.failed})
	if withToken || m.deliveryPairs > 0 {
		d := amqp.NewMapSection(dst, amqp.SectionDeliveryAnnotations)
		d.Raw(m.delivery, m.deliveryPairs)
		if withToken {
			_ = d.Put(annLockToken, m.token) // a uuid can always be encoded
		}
		dst = d.Done()
	}

	a := amqp.NewMapSection(dst, amqp.SectionAnnotations)
	a.Raw(m.annotations, m.annotationCount)
	a.Long(annSequence, m.seq)
	if m.firstSeq != m.seq {
		a.Long(annEnqueuedSequence, m.firstSeq)
	}

	a.Millis(annEnqueued, m.enqueued.UnixMilli())
	if m.locked {
		a.Millis(annLockedUntil, m.lockedUntil.UnixMilli())
	}
	if m.state != active { // the azservicebus live tests expect no state on a normal delivery
		_ = a.Put(annState, int32(m.state)) // an int can always be encoded
	}
	if m.source != "" {
		_ = a.Put(annDeadLetterSource, m.source)
	}

	dst = a.Done()
	dst = append(append(dst, m.properties...), m.application...)
	return append(append(dst, m.body...), m.footer...)
}

// removed is a sentinel value that deletes a property.
type removed struct{}

// modified returns the application properties with changes applied; pairs that are not changed keep
// their encoding.
func (m *message) modified(changes amqp.Map) ([]byte, error) {
	if len(changes) == 0 {
		return m.application, nil
	}

	w := amqp.NewMapSection(nil, amqp.SectionApplicationProperties)
	err := amqp.EachPair(m.application, func(k, v []byte) error {
		if name, ok := amqp.KeyText(k); ok {
			if _, replaced := changes.Get(name); replaced {
				return nil
			}
		}
		w.Raw(append(append([]byte(nil), k...), v...), 1)
		return nil
	})
	if err != nil {
		return nil, err
	}

	for _, p := range changes {
		name, ok := p.Key.(string)
		if s, isSymbol := p.Key.(amqp.Symbol); isSymbol {
			name, ok = string(s), true
		}
		if _, deleted := p.Value.(removed); deleted || !ok {
			continue // deleted, or the key is not a string
		}
		if err := w.Put(name, p.Value); err != nil {
			return nil, err
		}
	}

	return w.Done(), nil
}
