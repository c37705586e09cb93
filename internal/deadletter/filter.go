package deadletter

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Filter selects dead-lettered messages. Zero fields select all.
type Filter struct {
	Kinds []Kind
	// Reasons are exact reason codes or [Group] names. [NoReason] selects messages without one.
	Reasons    []string
	MessageIDs []string
	// Key is a key or its document ID.
	Key string
	// Text is a case-insensitive substring of an ID, a property, or the raw or decoded body. It
	// also matches a whole sequence number.
	Text string
	// Before and After limit the enqueue time. A message without one matches neither.
	Before, After time.Time
	// FirstSequence and LastSequence are inclusive. Zero means no limit.
	FirstSequence, LastSequence int64
	// Sequences, if not nil, is the set of sequence numbers to select.
	Sequences map[int64]bool
	// Skip, if set, is called by [Reviewer.List] for every peeked message, in order. It returns
	// true to omit the message without reading the store.
	Skip func(*DeadLetter) bool
}

// NoReason names the messages that were dead-lettered without a reason.
const NoReason = "(none)"

// ReasonName returns the reason under which the message is grouped.
func (l *DeadLetter) ReasonName() string { return cmp.Or(Clip(l.Reason(), 80), NoReason) }

// hasReason matches a reason as it was sent, as it is grouped, or as it is displayed.
func (l *DeadLetter) hasReason(reason string) bool {
	return reason == l.Reason() || reason == l.ReasonName() || reason == Visible(l.ReasonName())
}

// MatchesMessage applies the parts of the filter that need no verdict.
func (f Filter) MatchesMessage(l *DeadLetter) bool {
	if len(f.MessageIDs) > 0 {
		if id, _ := l.MessageID(); !slices.Contains(f.MessageIDs, id) {
			return false
		}
	}

	dated := !l.EnqueuedAt.IsZero()
	return (len(f.Reasons) == 0 || slices.ContainsFunc(f.Reasons, l.hasReason)) &&
		(f.Before.IsZero() || (dated && l.EnqueuedAt.Before(f.Before))) &&
		(f.After.IsZero() || (dated && !l.EnqueuedAt.Before(f.After))) &&
		l.Sequence >= f.FirstSequence &&
		(f.LastSequence == 0 || l.Sequence <= f.LastSequence) &&
		(f.Sequences == nil || f.Sequences[l.Sequence]) &&
		(l.compressed() || l.contains(f.Text))
}

// bounds returns the range of sequence numbers that can match. A last of zero means no limit.
func (f Filter) bounds() (first, last int64) {
	if numbers := slices.Sorted(maps.Keys(f.Sequences)); len(numbers) > 0 {
		return numbers[0], numbers[len(numbers)-1]
	}
	return max(f.FirstSequence, 1), f.LastSequence
}

// Matches reports whether an item is selected. An undecided item matches every kind, so a store
// outage does not look like an empty result.
func (f Filter) Matches(i Item) bool {
	kind := i.Verdict.Kind
	return f.MatchesMessage(i.DeadLetter) &&
		(len(f.Kinds) == 0 || kind == Undecided || slices.Contains(f.Kinds, kind)) &&
		(f.Key == "" || f.Key == i.Key || f.Key == i.DocumentID) &&
		(i.DeadLetter.contains(f.Text) || containsFold(i.Content, f.Text))
}

// NeedsVerdict reports whether the filter requires reading the store.
func (f Filter) NeedsVerdict() bool { return len(f.Kinds) > 0 || f.Key != "" || f.Text != "" }

// compressed reports whether the body starts with the gzip magic number.
func (l *DeadLetter) compressed() bool {
	return len(l.Message.Data) > 0 && bytes.HasPrefix(l.Message.Data[0], []byte{0x1f, 0x8b})
}

// contains reports whether text occurs in the message. An empty text always does.
func (l *DeadLetter) contains(text string) bool {
	if text == "" || text == strconv.FormatInt(l.Sequence, 10) {
		return true
	}

	id, _ := l.MessageID()
	texts := []string{id}
	for _, f := range l.Facts("") {
		texts = append(texts, f.Value)
	}

	for name, v := range l.Message.ApplicationProperties {
		texts = append(texts, name, Value(v))
	}

	content, _ := l.Content()
	return containsFold([]byte(strings.Join(texts, "\n")), text) || containsFold(content, text)
}

func containsFold(content []byte, text string) bool {
	return bytes.Contains(bytes.ToLower(content), bytes.ToLower([]byte(text)))
}
