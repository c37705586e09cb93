package app

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
	"github.com/orderworker/orderworker/worker/identity"
)

const (
	// eventSummary is matched by the alert queries.
	eventSummary = "summary"
	// summaryInterval is the time between summary lines.
	summaryInterval = time.Minute
)

// A summary logs outcome counts once a minute, because successful messages are not logged singly.
type summary struct {
	log *slog.Logger
	// eachMessage also logs successes and retries, for interactive use. The worker logs them at
	// debug level.
	eachMessage bool
	// byMessageID is true if the MessageId is the key, so an assigned one cannot deduplicate.
	byMessageID bool

	mu       sync.Mutex
	since    time.Time                // guarded by mu
	counts   map[worker.EventKind]int // guarded by mu
	assigned int                      // guarded by mu; ids since the last report that look assigned
	warned   bool                     // guarded by mu
}

func newSummary(log *slog.Logger, c config) *summary {
	return &summary{
		log: log, since: time.Now(), counts: map[worker.EventKind]int{}, byMessageID: c.keyIsMessageID(),
		eachMessage: c.Log.Format == settings.FormatText && c.Log.Level == slog.LevelInfo,
	}
}

// summaryKeys lists the counts that every summary line has.
func summaryKeys() []worker.EventKind {
	return []worker.EventKind{
		worker.EventReceived,
		worker.EventCreated,
		worker.EventOwn,
		worker.EventRedelivered,
		worker.EventDuplicate,
		worker.EventStale,
		worker.EventIgnored,
		worker.EventConflict,
		worker.EventDeadLettered,
		worker.EventAbandoned,
		worker.EventNotSettled,
	}
}

// requestKeys lists the counts that a summary line has unless they are zero.
func requestKeys() []worker.EventKind {
	return []worker.EventKind{
		worker.EventRequestCommitted,
		worker.EventRequestRepeated,
		worker.EventRequestIgnored,
		worker.EventRequestRead,
		worker.EventRequestRejected,
		worker.EventRequestFailed,
	}
}

// Observe implements [worker.Observer].
func (s *summary) Observe(e worker.Event) {
	s.mu.Lock()
	s.counts[e.Kind]++
	if e.Kind == worker.EventReceived && s.byMessageID && identity.LooksAssigned(e.MessageID) && !e.ConfirmedID {
		s.assigned++
	}

	s.mu.Unlock()
	if !s.eachMessage {
		return
	}

	of := []slog.Attr{slog.String("event", string(e.Kind)), slog.String("message_id", e.MessageID)}
	switch e.Kind {
	case worker.EventCreated, worker.EventOwn, worker.EventStale:
		s.log.LogAttrs(context.Background(), slog.LevelInfo, "message committed",
			append(of, slog.String("document_id", e.DocumentID))...)
	case worker.EventRedelivered, worker.EventDuplicate:
		s.log.LogAttrs(context.Background(), slog.LevelInfo, "message already committed",
			append(of, slog.String("document_id", e.DocumentID))...)
	case worker.EventRequestCommitted:
		s.log.LogAttrs(context.Background(), slog.LevelInfo, "request committed",
			of[0], slog.String("document_id", e.DocumentID))
	case worker.EventRequestRepeated:
		s.log.LogAttrs(context.Background(), slog.LevelInfo, "request already committed",
			of[0], slog.String("document_id", e.DocumentID))
	case worker.EventRetried:
		if e.Cause == worker.CauseStateMoved {
			return // an expected conflict with a concurrent message
		}
		s.log.LogAttrs(
			context.Background(),
			slog.LevelInfo,
			"retrying message",
			append(of, slog.Any("error", e.Err))...)
	}
}

// report logs the counts since the last report, unless all are zero.
func (s *summary) report() {
	s.mu.Lock()
	counts, since, assigned := s.counts, s.since, s.assigned
	s.counts = map[worker.EventKind]int{}
	s.since = time.Now()
	s.assigned = 0
	warn := assigned > 0 && !s.warned
	s.warned = s.warned || warn
	s.mu.Unlock()
	if warn {
		//nolint:sloglint // one of two sentences, with a count
		s.log.LogAttrs(context.Background(), slog.LevelWarn, assignedText(assigned),
			slog.String("event", eventAssigned),
			slog.String("detail", assignedFix))
	}

	total, attrs := 0, []slog.Attr{slog.String("event", eventSummary)}
	for _, kind := range summaryKeys() {
		total += counts[kind]
		attrs = append(attrs, slog.Int(string(kind), counts[kind]))
	}
	for _, kind := range requestKeys() {
		if n := counts[kind]; n > 0 {
			total += n
			attrs = append(attrs, slog.Int(string(kind), n))
		}
	}

	if assigned > 0 {
		attrs = append(attrs, slog.Int("assigned_ids", assigned))
	}
	if total > 0 {
		attrs = append(attrs, slog.Float64("duration_seconds", time.Since(since).Seconds()))
		s.log.LogAttrs(context.Background(), slog.LevelInfo, "messages by outcome", attrs...)
	}
}

// start reports every minute. The returned function stops it and reports once more.
func (s *summary) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(summaryInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				s.report()
			case <-ctx.Done():
				return
			}
		}
	})

	return func() {
		cancel()
		running.Wait()
		s.report()
	}
}

// eventAssigned is the event name for the warning about IDs that look assigned.
const eventAssigned = "assigned_message_ids"

// assignedFix is the advice for senders that do not or cannot set a MessageId.
const assignedFix = "Every send gets a new one, so repeats are not detected. Have the sender set a stable " +
	"MessageId, which JMS cannot, or choose a property or a body member with WORKER_KEY before the first message"

// assignedText keeps its "(s)", because copies of the senders example match it in their tests.
func assignedText(n int) string {
	return fmt.Sprintf("%d message(s) have a MessageId that looks assigned by the broker or by JMS", n)
}

// keyIsMessageID reports whether the key source is the MessageId.
func (c config) keyIsMessageID() bool { return c.Worker.Admission.KeySource == admission.KeySource{} }

// countAssigned counts the ids that look assigned.
func countAssigned(messages []*azservicebus.ReceivedMessage) (n int) {
	for _, m := range messages {
		if identity.LooksAssigned(m.MessageID) && !body.ConfirmsID(m) {
			n++
		}
	}
	return n
}
