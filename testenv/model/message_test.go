package model_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A message is one copy of a unit of work: a message on the queue, one attempt of an HTTP request,
// or an operator's attempt at a dead letter. Copies share an identity.
type message struct {
	content
	key       string
	partition int
	session   string
	via       channel
	at        time.Duration
	ttl       time.Duration // zero for the queue's

	// The world sets these when the message arrives.
	number   int64    // counts arrivals from 1
	sequence int64    // the broker's sequence number, or zero for a request
	fixed    bool     // the handler no longer fails on it
	retries  *message // the same client's previous attempt
	sender   *message // the message whose commit sent this timeout
	corrects *message // the dead letter that an operator has edited into this one
	servedBy string   // the replica that got a request
	// wroteNothing is true for an operator's attempt that has ended without writing a record.
	wroteNothing bool
}

// A channel is how a message reaches the handler.
type channel string

const (
	viaQueue     channel = ""
	viaHTTP      channel = "request"
	viaResubmit  channel = "resubmitted"
	viaReprocess channel = "reprocessed"
)

func (c channel) byOperator() bool { return c == viaResubmit || c == viaReprocess }

// identity is the scope of the guarantee. Requests have keys of their own.
func (m *message) identity() string {
	if m.via == viaHTTP {
		return fmt.Sprintf("p%d/request/%s", m.partition, m.key)
	}

	return fmt.Sprintf("p%d/%s", m.partition, m.key)
}

// entryID is the model's name for the document that a message creates. A tilde would make it the
// store's.
func (m *message) entryID() string { return "entry:" + strings.ReplaceAll(m.identity(), "~", "-") }

func (m *message) failure() failure {
	if m.fixed {
		return ""
	}

	return m.Failure
}

func (m *message) String() string {
	text := fmt.Sprintf("#%d %s %s route%d amount=%d p%d %s %s",
		m.number, m.via, m.key, m.route, m.Amount, m.partition, m.session, m.failure())
	if m.ttl > 0 {
		text += fmt.Sprint(" ttl=", m.ttl)
	}

	return strings.Join(strings.Fields(text), " ")
}

// content is what tells a duplicate from a conflict.
type content struct {
	route   int     // sent as the subject
	Amount  int64   `json:"amount"`
	Failure failure `json:"failure,omitempty"`
}

// A failure is how the handler fails on a message.
type failure string

const (
	poisonError     failure = "poison"
	poisonPanic     failure = "panic"
	fatal           failure = "kills the process"
	passingError    failure = "error"
	retryAfter      failure = "retry after"
	unavailable     failure = "unavailable"
	dependencyHangs failure = "unavailable after a timeout"
	slow            failure = "slow"        // every run takes slowRun
	saleCloses      failure = "sale closes" // after the first attempt has asked

	// These apply to the handler's last external call, and for odd amounts to its companion.
	callRefused  failure = "call refused"
	responseLost failure = "response lost"      // once, after the call has had its effect
	callHangs    failure = "call hangs"         // likewise
	callDropped  failure = "connection dropped" // likewise, and the handler does not mark the error
	providerDown failure = "provider down"      // like responseLost, for the length of an outage
)

const slowRun = 3 * time.Second

func (f failure) permanent() bool { return f == poisonError || f == poisonPanic || f == fatal }
func (f failure) temporary() bool { return f != "" && f != slow && f != saleCloses && !f.permanent() }

func (f failure) leavesDoubt() bool {
	return f == responseLost || f == callHangs || f == callDropped || f == providerDown
}

// end returns when a temporary failure ends. A stated outage outlasts all retries of a plain error.
func (f failure) end() time.Duration {
	switch f {
	case unavailable:
		return retrySpread + time.Minute
	case dependencyHangs:
		return 2 * retrySpread
	case providerDown:
		return providerOutage
	}

	return recoveryTime
}

func (s *scenario) hasFailure(failures ...failure) bool {
	return slices.ContainsFunc(s.messages, func(m *message) bool { return slices.Contains(failures, m.Failure) })
}

func (d dice) traffic(s *scenario) []*message {
	failing := oneOf(d, 0, 0, 0, 3)

	var messages []*message
	for i := range 6 + d.IntN(5) {
		m := d.message(s, i)
		if i < failing {
			m.Failure = d.failure(s.features)
		}

		messages = append(messages, m)
		if d.percent(35) {
			messages = append(messages, d.copyOf(*m, s))
		}
	}

	slices.SortStableFunc(messages, func(a, b *message) int { return int(a.at - b.at) })

	return messages
}

// message returns a healthy message with the key that follows i others.
func (d dice) message(s *scenario, i int) *message {
	m := &message{
		content: content{route: d.IntN(len(s.routes)), Amount: 1 + d.Int64N(90)},
		key:     fmt.Sprint("m", i+1),
		at:      d.moment(20 * time.Millisecond),
	}
	d.address(m, s)

	return m
}

// address chooses a message's partition, channel and session.
func (d dice) address(m *message, s *scenario) {
	m.partition = d.IntN(s.partitions)
	m.via = viaQueue
	m.session = ""

	switch {
	case s.requests && d.percent(40):
		m.via = viaHTTP
	case s.sessions:
		m.session = fmt.Sprintf("s%d.%d", m.partition, d.IntN(2))
	}
}

func (d dice) failure(f features) failure {
	hang := dependencyHangs
	if f.claims {
		hang = callHangs
	}

	return oneOf(d, "", poisonError, poisonPanic, passingError, retryAfter, unavailable,
		callRefused, responseLost, callDropped, hang)
}

// copyOf returns a duplicate of m, or a message that reuses its key, perhaps in another scope.
func (d dice) copyOf(m message, s *scenario) *message {
	m.at = oneOf(d, m.at, d.moment(20*time.Millisecond))
	switch d.IntN(7) {
	case 0:
		m.Amount++
	case 1:
		m.route = (m.route + 1) % len(s.routes)
	case 2, 3:
		d.address(&m, s)
	}

	return &m
}
