package page

import (
	"cmp"
	"fmt"
	"html/template"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
)

// functions returns the template functions. None returns markup, so every result is escaped.
func functions() template.FuncMap {
	return template.FuncMap{
		"visible":           textfmt.Visible,
		"clip":              clip,
		"indented":          indented,
		"afterCommas":       func(text string) []string { return strings.SplitAfter(text, ",") },
		"dotted":            func(name string) []string { return strings.SplitAfter(name, ".") },
		"readable":          source.Readable,
		"readableMessageID": source.ReadableMessageID,
		"retryTime":         func(r worker.Retry) string { return timeline.RetryTime(r, textfmt.Time) },
		"age":               age,
		"stamp":             textfmt.Time,
		"machine":           func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"field":             func(text string) string { return review.Editable([]byte(text)) },
		"words":             func(name any) string { return strings.ReplaceAll(fmt.Sprint(name), "-", " ") },
		"result":            resultText,
		"span":              span,
		"states":            review.States,
		"stateOf":           review.StateOf,
		"checkAdvice":       func() string { return pending.CheckAdvice },
		"commitAdvice":      func() string { return pending.CommitAdvice },
		"rejectionAdvice":   func() string { return pending.RejectionAdvice },
		"noProof":           func() string { return pending.NoProof },
		"notFoundAdvice":    func() string { return timeline.NotFoundAdvice },
		"storeDown":         func() string { return timeline.StoreDown },
		"traceless":         func() string { return timeline.Traceless },
		"ages":              func() [][2]string { return ageChoices[:] },
		"overtakenChoices":  func() [][2]string { return overtakenChoices[:] },
		"hasPaths":          hasPaths,
		"plural":            plural,
	}
}

// hasPaths reports whether a filter can select a group of conflicts.
func hasPaths(g review.Group) bool {
	_, err := review.ParsePaths(g.Name)
	return err == nil
}

func clip(limit int, text string) string { return textfmt.Truncate(textfmt.Visible(text), limit) }

// indented returns the beginning of stored content, for a pre element.
func indented(content []byte) string { return textfmt.Truncate(textfmt.Indented(content), shownBody) }

// age formats the time since at.
func age(at, now time.Time) string {
	if at.IsZero() {
		return "unknown"
	}
	return span(now.Sub(at))
}

// span formats a duration in its largest unit.
func span(d time.Duration) string {
	switch {
	case d < time.Minute:
		return "under a minute"
	case d < time.Hour:
		return plural(int(d.Minutes()), "minute")
	case d < 48*time.Hour:
		return plural(int(d.Hours()), "hour")
	}
	return plural(int(d.Hours()/24), "day")
}

func plural(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, textfmt.Plural(n, noun))
}

// resultText spells out the results whose codes are not self-explanatory.
func resultText(r journal.Result) string {
	texts := map[journal.Result]string{
		journal.Duplicate: "already applied",
		journal.Outdated:  "superseded by a newer version",
		journal.Skipped:   "skipped, the verdict or order has changed",
		journal.Waiting:   "waiting for an earlier message of its session",
		journal.Refused:   "not allowed",
		journal.Rejected:  "not applied",
		journal.Absent:    "already removed",
		journal.Locked:    "locked by another process",
		journal.StoreDown: "store unavailable",
		journal.Uncertain: "removal not confirmed",
		journal.NotSeen:   "sent, but the copy was not found",
		journal.Resolved:  "recorded as done",
		journal.Freed:     "recorded as not done",
	}

	return cmp.Or(texts[r], string(r))
}
