package review

import (
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// NoticeKind classifies a [Notice].
type NoticeKind string

// The kinds of notices.
const (
	NoticeDropped  NoticeKind = "would-be-dropped"
	NoticeExpired  NoticeKind = "expired"
	NoticeReturned NoticeKind = "came-back"
	NoticeSession  NoticeKind = "session-order"
	NoticeStopped  NoticeKind = "session-waits"
	NoticeDeferred NoticeKind = "deferred"

	NoticeOvertaken    NoticeKind = "overtaken"
	NoticeOrderUnknown NoticeKind = "order-unknown"
)

// A Notice is something that an operator should know in addition to the verdict.
type Notice struct {
	Kind NoticeKind
	Text string
}

// Notices returns the notices of the message, followed by that of its [Order].
func (i Item) Notices(s source.Settings, now time.Time) []Notice {
	out := Notices(i.DeadLetter, s, now)

	switch o := i.Order; {
	case o.Overtaken == OvertakenYes:
		out = append(out, Notice{Kind: NoticeOvertaken, Text: o.explain()})
	case o.Overtaken == OvertakenUnknown && o.Doubt != doubtNoPartition: // that would be on every row
		out = append(out, Notice{Kind: NoticeOrderUnknown, Text: o.explain()})
	}

	return out
}

// Notices returns the notices that need no store.
func Notices(m *queue.Message, s source.Settings, now time.Time) []Notice {
	var out []Notice
	add := func(k NoticeKind, format string, args ...any) {
		out = append(out, Notice{Kind: k, Text: fmt.Sprintf(format, args...)})
	}
	if until, dropped := droppedAsDuplicate(m, s.Duplicates, now); dropped {
		switch {
		case until.IsZero(), !s.Duplicates.Known:
			add(NoticeDropped, "A resubmitted copy may be dropped by duplicate detection: its window is not known.")
		default:
			add(NoticeDropped, "A resubmitted copy would be dropped by duplicate detection until %s.",
				textfmt.Time(until))
		}
	}

	if at := m.ExpiresAt(); !at.IsZero() && !at.After(now) {
		add(NoticeExpired, "Its time to live ended at %s.", textfmt.Time(at))
	}
	if n, at := m.ResubmitCount(); n > 0 {
		add(NoticeReturned, "It was resubmitted before (%d %s, last at %s) and came back.",
			n, textfmt.Plural(n, "time"), textfmt.Time(at))
	}

	switch id := sessionOf(m, s); {
	case id == "":
	case m.StopsSession(s):
		add(NoticeStopped, "Session %q is stopped: its later messages wait until this one is resolved.", id)
	default:
		add(NoticeSession, "It belongs to session %q. Unless the worker stops sessions, later messages may have "+
			"been applied already.", id)
	}

	if m.Deferred() {
		add(NoticeDeferred,
			"It is deferred, so it can only be received by sequence number. All actions still work.")
	}

	return out
}
