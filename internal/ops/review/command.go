package review

import (
	"fmt"
	"time"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
)

// Choice holds the operator's options for an action. A plan stores those that apply in bulk.
type Choice struct {
	// NewTTL is the time to live of a resubmitted copy. Zero keeps the original.
	NewTTL TTL `json:"newTtl,omitempty"`
	// Acknowledged is true if the operator accepted the offer's warning.
	Acknowledged bool `json:"acknowledged,omitempty"`
	// Again is true if the operator accepted the warning of an offer with [Offer.Again].
	Again bool `json:"-"`
	// UnknownProgram treats messages of unknown ownership as this program's.
	UnknownProgram bool `json:"unknownProgram,omitempty"`
	// Program names another program whose messages may be discarded.
	Program string `json:"-"`
	// NewKey is true if the operator accepted that edits change keys or partitions.
	NewKey bool `json:"-"`
	// Resolution is the input to [journal.Resolve].
	Resolution pending.Resolution `json:"-"`
	// Restoring allows resubmitting an archived message that the worker will dead-letter again.
	Restoring bool `json:"-"`
	// Importing allows sending a message from a file to the queue, so that its claim can be resolved.
	Importing bool `json:"-"`
}

// A TTL is a time to live. In JSON it is a string such as "24h0m0s".
type TTL time.Duration

// MarshalText implements [encoding.TextMarshaler].
func (t TTL) MarshalText() ([]byte, error) { return []byte(time.Duration(t).String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (t *TTL) UnmarshalText(text []byte) (err error) {
	*t, err = ParseTTL(string(text))
	return err
}

// ParseTTL parses a duration such as 24h or P1D. An empty string is zero.
func ParseTTL(text string) (TTL, error) {
	if text == "" {
		return 0, nil
	}
	ttl, err := messagejson.ParseDuration(text)
	if err != nil || ttl <= 0 {
		return 0, fmt.Errorf("%q is not a time to live such as 24h or P1D", text)
	}
	return TTL(ttl), nil
}

// MaxWhy limits the reason for an action, in characters. A command rejects a longer one, and the
// web UI cuts it.
const MaxWhy = 500

// A Command is an operator's request.
type Command struct {
	Action journal.Action
	Choice Choice
	// Actor is the operator and Why their reason. Both are required.
	Actor, Why string
	// Plan is the ID of the plan being applied, if any.
	Plan string
	// Expect, if set, is the verdict that the operator saw. The message is skipped if it has
	// changed.
	Expect Kind
	// PlannedAt is when the plan was made.
	PlannedAt time.Time
	// Overtaken is [PlanHeader.Overtaken].
	Overtaken []Overtaken
	// Edited holds the corrected messages for [journal.Edit], by the sequence number of the original.
	Edited map[int64]*queue.Message
	// Origin is the source of the messages passed to [Reviewer.Import]. Defaults to [journal.FromFile].
	Origin journal.Origin
	// NoArchive removes messages without keeping them in the journal's archive.
	NoArchive bool

	// Archive, if set, saves an additional copy before a discard. An error prevents the discard. It
	// must be safe for concurrent use.
	Archive func(*queue.Message) error

	// LockLimit limits the other messages that are locked to reach the selected ones. Defaults to
	// [queue.DefaultLockLimit].
	LockLimit int
	// Patience is how long to wait for another process's locks and, outside a plan, for the store.
	// Defaults to the lock duration plus five seconds.
	Patience time.Duration
}

// Author returns the operator and the reason, for the journal.
func (c Command) Author() journal.Author { return journal.Author{Actor: c.Actor, Why: c.Why} }

// An Outcome is the result of a command for one message.
type Outcome struct {
	Sequence  int64          `json:"sequence"`
	MessageID string         `json:"messageId,omitempty"`
	Action    journal.Action `json:"action"`
	Verdict   Kind           `json:"verdict,omitempty"`
	Result    journal.Result `json:"result"`
	Detail    string         `json:"detail,omitempty"`
	// State is Verdict for people. It is empty if the verdict would mislead.
	State State `json:"-"`
	// RetryAfter is the delay that the store requested.
	RetryAfter time.Duration `json:"-"`
	// Ignored is true if Result is [journal.Rejected] only because the handler ignores the message.
	Ignored bool `json:"-"`

	// passable is true if the dead letter may remain, but has nothing left to apply.
	passable bool
}

func (o Outcome) with(r journal.Result, detail string) Outcome {
	o.Result = r
	o.Detail = detail
	return o
}

// absent is the outcome for a message that is no longer in the queue.
func (o Outcome) absent() Outcome {
	return o.with(journal.Absent, "The dead letter is no longer in the queue. The history may show who removed it.")
}
