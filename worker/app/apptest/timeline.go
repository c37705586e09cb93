package apptest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
)

const (
	// maxLines and maxText bound the report of a failed test.
	maxLines = 60
	maxText  = 600
)

// A timeline records what the program does, to explain a failed test and to wake a waiting step.
type timeline struct {
	begun   time.Time
	changed chan struct{}

	mu    sync.Mutex
	lines []string // guarded by mu; the latest
}

func newTimeline() *timeline { return &timeline{begun: time.Now(), changed: make(chan struct{}, 1)} }

func (l *timeline) signal() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

func (l *timeline) note(format string, args ...any) {
	line := fmt.Sprintf("%12v  %s", time.Since(l.begun).Round(time.Millisecond), fmt.Sprintf(format, args...))

	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines[max(0, len(l.lines)+1-maxLines):], line)
	l.signal()
}

// routineEvents tell a reader nothing that the other events do not.
var routineEvents = []worker.EventKind{
	worker.EventReceived, worker.EventFinished, worker.EventSent, worker.EventStarted, worker.EventStopped,
	worker.EventReady, worker.EventRetriesWaiting, worker.EventRequestCommitted, worker.EventRequestRead,
}

func (l *timeline) observe(source string, e worker.Event) {
	if slices.Contains(routineEvents, e.Kind) {
		l.signal()
		return
	}

	explanation := strings.TrimPrefix(explain(e), e.Reason+": ")
	words := []string{source, e.MessageID, string(e.Kind), e.Reason, clip(explanation), e.Stack}
	l.note("%s", strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " "))
}

// Write takes one line of the program's log. Those about the worker's events are left to
// [timeline.observe].
func (l *timeline) Write(line []byte) (int, error) {
	var members map[string]any
	if json.Unmarshal(line, &members) != nil || members["event"] == nil || members["queue"] == nil {
		l.note("%s", bytes.TrimSpace(line))
	}
	return len(line), nil
}

// report says what may have made a test fail, and what the program did last.
func (d *deployment) report() string {
	var queues []string
	for _, s := range d.sources {
		queues = append(queues, s.values.Broker.Queue)
	}

	parts := []string{fmt.Sprintf("%s receives from %s, as SERVICEBUS_QUEUE or SERVICEBUS_TOPIC says.",
		d.program.Name, strings.Join(queues, " and "))}
	parts = append(parts, d.strayTimeouts()...)
	if text := d.unexpected(); text != "" && !d.verified {
		parts = append(parts, "So far, "+text)
	}

	l := d.timeline
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(slices.Concat(parts, []string{"Its latest events:"}, l.lines), "\n")
}

// strayTimeouts describes the first scheduled message to each destination that the program does not
// receive from. That is no failure in itself, since the message may be meant for another service.
func (d *deployment) strayTimeouts() (all []string) {
	seen := map[string]bool{}
	for _, m := range d.outgoing.all() {
		returns := slices.ContainsFunc(d.sources, func(s *source) bool { return s.receivesFrom(m.to) })
		if returns || m.ScheduledAt.IsZero() || seen[m.to] {
			continue
		}

		seen[m.to] = true
		all = append(all, fmt.Sprintf("It does not receive from %s, so it never gets its message %v. "+
			"If that is a timeout, set SERVICEBUS_QUEUE=%[1]s or send it to the program's queue.", m.to, m))
	}
	return all
}

func clip(text string) string { return textfmt.Clip(strings.TrimSpace(text), maxText) }

// A lockedBuffer is an output stream that several goroutines may write.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
