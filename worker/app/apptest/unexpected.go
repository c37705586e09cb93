package apptest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/worker"
)

// maxUnexpected bounds the failures that are printed.
const maxUnexpected = 10

// An acknowledgement records that an assertion has seen a message fail in one way.
type acknowledgement struct {
	sequence int64
	state    state
}

// ThenDeadLettered asserts that the selected source has dead-lettered a message for a reason. It
// suits a message whose [Result] is not at hand. A dead letter satisfies only one assertion, and the
// oldest is taken first.
func (s *Service) ThenDeadLettered(reason string) {
	d := s.deployment
	d.t.Helper()

	s.source.noteDeadLetters(d.services.Broker)

	var others []string
	for _, m := range s.source.messages() {
		got := s.source.status(m.sequence)
		if got.state != deadLettered || s.source.acknowledged[acknowledgement{m.sequence, deadLettered}] {
			continue
		}

		if got.code == reason {
			s.source.acknowledge(m.sequence, got)
			return
		}
		others = append(others, fmt.Sprintf("%q %v", m.id, got))
	}

	d.fatalf("want a further message dead-lettered as %s, got [%s]", reason, strings.Join(others, "; "))
}

// verify fails the test for the failures that no assertion has expected.
func (d *deployment) verify() {
	d.t.Helper()
	if d.process != nil {
		d.waitUntilIdle()
	}

	d.verified = true
	if text := d.unexpected(); text != "" {
		d.fatalf("%s", text)
	}
}

// unexpected describes the failures that no assertion has expected, or returns "".
func (d *deployment) unexpected() string {
	var all []string
	for _, s := range d.sources {
		s.noteDeadLetters(d.services.Broker)
		for _, m := range s.messages() {
			all = append(all, d.unexpectedOf(s, m)...)
		}
	}
	all = slices.Concat(all, d.outgoing.unexpected(), d.requests.unexpected())

	if len(all) == 0 {
		return ""
	}
	if len(all) > maxUnexpected {
		all = append(all[:maxUnexpected], fmt.Sprintf("and %d more", len(all)-maxUnexpected))
	}
	return "the program had failures that no assertion expected:\n- " + strings.Join(all, "\n- ")
}

func (d *deployment) unexpectedOf(s *source, m seenMessage) (all []string) {
	service := "s"
	if s.name != "" {
		service = fmt.Sprintf("s.Source(%q)", s.name)
	}

	name := fmt.Sprintf("the message %q", m.id)
	result := "the result of its When"
	if sent := d.outgoing.withID(m.id); sent != nil {
		name = fmt.Sprintf("the program's own message %v", sent)
		result = fmt.Sprintf("%s.Result(s.ThenSent(%q, %q, `{}`))", service, sent.to, sent.Subject)
	}

	got := s.status(m.sequence)
	switch {
	case s.acknowledged[acknowledgement{m.sequence, got.state}]:
	case got.state == deadLettered:
		all = append(all, fmt.Sprintf("%s is %v\n  To expect it, call %s.ThenDeadLettered(%q), or the same on %s.",
			name, got, service, got.code, result))
	case got.state == retrying && s.hasFailed(m.sequence) && s.panicOf(m.sequence) == "":
		all = append(all, fmt.Sprintf("%s is still %v\n  To expect it, call ThenRetrying() on %s. "+
			"Advance lets it try again.", name, got, result))
	}

	if text := s.panicOf(m.sequence); text != "" && !s.acknowledged[acknowledgement{m.sequence, panicked}] {
		all = append(all, fmt.Sprintf("%s caused a %s\n  To expect it, call ThenPanicked() on %s.", name, text, result))
	}
	return all
}

// A seenMessage is a message that was received or dead-lettered.
type seenMessage struct {
	sequence int64
	id       string
}

// messages returns the messages that were received or dead-lettered, oldest first.
func (s *source) messages() (all []seenMessage) {
	ids := map[int64]string{}
	for _, e := range s.history() {
		ids[e.SequenceNumber] = e.MessageID
	}
	for sequence, m := range s.dead {
		ids[sequence] = m.Key
	}

	for _, sequence := range slices.Sorted(maps.Keys(ids)) {
		all = append(all, seenMessage{sequence, ids[sequence]})
	}
	return all
}

// hasFailed tells a message that failed from one that was only held, as behind another of its session.
func (s *source) hasFailed(sequence int64) bool {
	if _, waits := s.retryOf(sequence); waits {
		return true
	}

	return slices.ContainsFunc(s.history(), func(e worker.Event) bool {
		return e.SequenceNumber == sequence && e.Cause != 0 && e.Cause != worker.CauseStopped
	})
}

// panicOf describes the first panic that a message caused, or returns "".
func (s *source) panicOf(sequence int64) string {
	for _, e := range s.history() {
		if e.SequenceNumber == sequence && e.Kind == worker.EventPanicked {
			return panicText(explain(e), e.Stack)
		}
	}
	return ""
}

func panicText(value, stack string) string {
	return "panic: " + strings.TrimPrefix(value, "panic: ") + "\n\t" +
		strings.ReplaceAll(strings.TrimSpace(stack), "\n", "\n\t")
}
