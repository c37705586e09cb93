package review

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/queue"
)

// A Filter selects dead-lettered messages. Zero fields select all.
type Filter struct {
	// States may also hold kinds, each of which selects all of its states.
	States []State
	// PreferStates makes a name that is both a state and a kind select only the state.
	PreferStates bool
	// Reasons are exact reason codes or [Group] names. [queue.NoReason] selects messages without one.
	Reasons    []string
	MessageIDs []string
	// Sessions are whole session IDs.
	Sessions []string
	// DiffersOnlyAt selects the conflicts that are known to differ at no other paths. With
	// DiffersAtAll, they must also differ at each of them, as those of one [Group] do.
	DiffersOnlyAt Paths
	DiffersAtAll  bool
	// Overtaken selects by [Item.Order]. A zero order counts as [OvertakenNo].
	Overtaken []Overtaken
	// Key is a key or its document ID.
	Key string
	// Text is part of an ID, a property or the body, as [queue.ContainsText] finds it in their
	// [queue.Readings]. It also matches a whole sequence number.
	Text string
	// Before and After limit the enqueue time. A message without one matches neither.
	Before, After time.Time
	// FirstSequence and LastSequence are inclusive. Zero means no limit.
	FirstSequence, LastSequence int64
	// Sequences, if not nil, is the set of sequence numbers to select.
	Sequences map[int64]bool
	// Skip, if set, is called by [Reviewer.List] for every peeked message, in order. It returns
	// true to omit the message without reading the store.
	Skip func(*queue.Message) bool
}

// MatchesMessage applies the parts of the filter that need no verdict.
func (f Filter) MatchesMessage(m *queue.Message) bool {
	if len(f.MessageIDs) > 0 {
		if id, _ := m.MessageID(); !slices.Contains(f.MessageIDs, id) {
			return false
		}
	}

	dated := !m.EnqueuedAt.IsZero()
	return (len(f.Reasons) == 0 || slices.ContainsFunc(f.Reasons, m.HasReason)) &&
		(len(f.Sessions) == 0 || slices.Contains(f.Sessions, m.SessionID())) &&
		(f.Before.IsZero() || (dated && m.EnqueuedAt.Before(f.Before))) &&
		(f.After.IsZero() || (dated && !m.EnqueuedAt.Before(f.After))) &&
		m.Sequence >= f.FirstSequence &&
		(f.LastSequence == 0 || m.Sequence <= f.LastSequence) &&
		(f.Sequences == nil || f.Sequences[m.Sequence]) &&
		(m.Compressed() || messageContains(m, f.Text))
}

// bounds returns the range of sequence numbers that can match. A last of zero means no limit.
func (f Filter) bounds() (first, last int64) {
	if numbers := slices.Sorted(maps.Keys(f.Sequences)); len(numbers) > 0 {
		return numbers[0], numbers[len(numbers)-1]
	}
	return max(f.FirstSequence, 1), f.LastSequence
}

// Matches reports whether an item is selected. An undecided item matches whatever the store decides,
// so an outage does not look like an empty result.
func (f Filter) Matches(i Item) bool {
	v := i.Verdict
	return f.MatchesMessage(i.DeadLetter) &&
		(v.Kind == Undecided || f.MatchesVerdict(v.Kind, v.State())) &&
		(v.unanswered() || f.matchesDifference(v.Difference)) &&
		f.matchesOrder(i) &&
		(f.Key == "" || f.Key == i.Key || f.Key == i.DocumentID) &&
		(messageContains(i.DeadLetter, f.Text) || queue.ContainsText(queue.Readings(i.Content), f.Text))
}

func (f Filter) matchesOrder(i Item) bool {
	return i.Verdict.unanswered() || i.Order.matches(f.Overtaken)
}

func (f Filter) matchesDifference(d Difference) bool {
	if len(f.DiffersOnlyAt) == 0 {
		return true
	}
	return d.onlyAt(f.DiffersOnlyAt) && (!f.DiffersAtAll || len(d.Paths) == len(f.DiffersOnlyAt))
}

// MatchesVerdict applies [Filter.States].
func (f Filter) MatchesVerdict(k Kind, s State) bool {
	if len(f.States) == 0 || slices.Contains(f.States, s) {
		return true
	}
	return slices.Contains(f.States, State(k)) && (!f.PreferStates || !slices.Contains(States(), State(k)))
}

// NeedsVerdict reports whether the filter requires reading the store.
func (f Filter) NeedsVerdict() bool {
	return len(f.States) > 0 || f.Key != "" || f.Text != "" || len(f.DiffersOnlyAt) > 0 || len(f.Overtaken) > 0
}

// messageContains reports whether text occurs in the message. An empty text always does.
func messageContains(m *queue.Message, text string) bool {
	if text == "" || text == strconv.FormatInt(m.Sequence, 10) {
		return true
	}

	id, _ := m.MessageID()
	fields := []string{id, m.Subject(), m.SessionID()}
	for _, f := range m.Facts("") {
		fields = append(fields, f.Value)
	}

	var texts []string
	for name, v := range m.Decoded.ApplicationProperties {
		fields = append(fields, name, queue.Value(v), m.Property(name))
		if binary, ok := v.([]byte); ok {
			texts = append(texts, queue.Readings(binary)...)
		}
	}

	texts = append(texts, queue.Readings([]byte(strings.Join(fields, "\n")))...)
	return queue.ContainsText(texts, text) || queue.ContainsText(m.BodyTexts(), text)
}
