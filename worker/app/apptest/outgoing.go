package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/jsonmatch"
	"github.com/orderworker/orderworker/worker"
)

// ThenSent asserts that the program has sent a message with the subject and a body that matches
// want, and returns it. A message satisfies only one call, and the oldest is taken first. A
// scheduled message counts as sent at once.
func (s *Service) ThenSent(to, subject, want string) Message {
	d := s.deployment
	d.t.Helper()

	others := d.outgoing.unasserted()
	i := slices.IndexFunc(others, func(m *sentMessage) bool {
		return strings.EqualFold(m.to, to) && m.Subject == subject && jsonmatch.Matches(m.Body, want)
	})
	if i < 0 {
		d.fatalf("want %q sent to %s with %s, got %s", subject, to, want, listSent(others))
	}

	others[i].asserted = true
	return others[i].Message
}

// ThenNothingElseSent asserts that [Service.ThenSent] has matched every message sent so far.
func (s *Service) ThenNothingElseSent() {
	d := s.deployment
	d.t.Helper()

	if others := d.outgoing.unasserted(); len(others) > 0 {
		d.fatalf("want nothing else sent, got %s", listSent(others))
	}
}

// Sent returns all that the program has sent to a destination, oldest first, including messages
// that it has received itself. A message that was sent again under the same ID is listed once.
func (s *Service) Sent(to string) []Message {
	var all []Message
	for _, m := range s.deployment.outgoing.all() {
		if strings.EqualFold(m.to, to) {
			all = append(all, m.Message)
		}
	}
	return all
}

type sentMessage struct {
	Message

	to       string
	asserted bool // used only by the test's goroutine
}

func (m *sentMessage) String() string {
	text := fmt.Sprintf("%q to %s with %s", m.Subject, m.to, clip(m.Body))
	if !m.ScheduledAt.IsZero() {
		text += ", scheduled for " + m.ScheduledAt.UTC().Format(time.DateTime)
	}
	return text
}

func listSent(messages []*sentMessage) string {
	if len(messages) == 0 {
		return "no further message"
	}

	var text strings.Builder
	for _, m := range messages {
		fmt.Fprintf(&text, "\n\t%v", m)
	}
	return text.String()
}

// outgoing records the messages that the broker has accepted from the program.
type outgoing struct {
	timeline *timeline

	mu        sync.Mutex
	messages  []*sentMessage         // guarded by mu
	known     map[[2]string]bool     // guarded by mu; destinations and IDs
	connected map[*recorder]struct{} // guarded by mu
}

func newOutgoing(log *timeline) *outgoing {
	return &outgoing{timeline: log, known: map[[2]string]bool{}, connected: map[*recorder]struct{}{}}
}

func (o *outgoing) record(s worker.Sender) worker.Sender { return &recorder{s, o} }

func (o *outgoing) add(m *sentMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()

	key := [2]string{strings.ToLower(m.to), m.ID}
	if !o.known[key] {
		o.known[key] = true
		o.messages = append(o.messages, m)
		o.timeline.note("sent %v", m)
	}
}

func (o *outgoing) all() []*sentMessage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.messages)
}

func (o *outgoing) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.messages)
}

func (o *outgoing) unasserted() []*sentMessage {
	return slices.DeleteFunc(o.all(), func(m *sentMessage) bool { return m.asserted })
}

// disconnect closes the connections of all senders. They connect again on their next use.
func (o *outgoing) disconnect(ctx context.Context) {
	o.mu.Lock()
	connected := o.connected
	o.connected = map[*recorder]struct{}{}
	o.mu.Unlock()

	for r := range connected {
		_ = r.Close(ctx) // it has nothing in flight
	}
}

// A recorder adds what a sender sends to an [outgoing].
type recorder struct {
	worker.Sender

	outgoing *outgoing
}

// Send implements [worker.Sender].
func (r *recorder) Send(ctx context.Context, to string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	o := r.outgoing
	o.mu.Lock()
	o.connected[r] = struct{}{}
	o.mu.Unlock()

	if err := r.Sender.Send(ctx, to, messages); err != nil {
		return err
	}

	for _, m := range messages {
		o.add(&sentMessage{Message: messageOf(m), to: to})
	}
	return nil
}
