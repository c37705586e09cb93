package model_test

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// stored is the part of the storage format that the checker reads.
type stored struct {
	document
	Type    string
	TTL     int
	Entry   document
	Request storedRequest
	Outbox  storedOutbox
	Receipt receipt `json:"_orderworkerReceipt"`
}

type storedRequest struct {
	Key            string
	Attempt        string
	Part           string
	State          string
	SequenceNumber int64
	EnqueuedAt     time.Time
	Outcome        *document
	Ignored        string
	Erased         bool
	ReusableKey    bool
	Steps          []storedStep
	Lineage        struct{ Sent []sentMessage }
	Claim          struct {
		LeaseSeconds int
		OnceOnly     bool
		Number       int
		Released     bool
		DeadLettered bool
		Awaiting     string
		Steps        []storedStep
	}
}

type storedOutbox struct {
	Unsent   bool
	Messages []struct{ Name, MessageID, Line string }
}

type sentMessage struct{ Name, MessageID string }

type storedStep struct{ Name, Result string }

// A receipt is the inbox record inside a document that has a partition of its own.
type receipt struct {
	Deleted bool
	Request storedRequest
}

func (r receipt) asRecord() history.Write {
	return history.Write{ID: "receipt~part.sequence-", Body: encode(stored{Type: "inboxRecord", Request: r.Request})}
}

// embeddedRecord returns the inbox record in a first document as if it were a separate one.
func (s stored) embeddedRecord(id string) history.Write {
	return history.Write{ID: id + "~part.embedded", Body: encode(stored{Type: "inboxRecord", Request: s.Request})}
}

// parsed holds recent documents by their text, because each check reads every write again.
var parsed = struct {
	sync.Mutex
	byText map[string]stored
}{byText: map[string]stored{}}

func parse(text []byte) stored {
	const capacity = 2048

	parsed.Lock()
	defer parsed.Unlock()

	s, known := parsed.byText[string(text)]
	if known || len(text) == 0 {
		return s
	}

	if err := json.Unmarshal(text, &s); err != nil {
		panic(err)
	}
	if len(parsed.byText) == capacity {
		clear(parsed.byText)
	}
	parsed.byText[string(text)] = s

	return s
}

func decode(w history.Write) stored {
	s := parse(w.Body)
	if strings.HasSuffix(w.ID, "~part.fence") { // stored with the type of an inbox record
		s.Type = "fence"
	}
	if s.Type == "entry" {
		s.document = s.Entry
	}

	return s
}

func (s stored) claimed() bool   { return s.Type == "inboxRecord" && s.Request.State == "claimed" }
func (s stored) committed() bool { return s.Type == "inboxRecord" && s.Request.State != "claimed" }

// keptReply reports whether a document is an outbox that is sent and only waits to be replayed.
func (s stored) keptReply() bool { return s.Type == "outbox" && !s.Outbox.Unsent }

func (s stored) held() bool { return s.claimed() && !s.Request.Claim.Released }

// committedInDoubt reports whether a handler has committed although a named step has no result.
func (s stored) committedInDoubt() bool {
	return s.committed() && slices.ContainsFunc(s.pendingSteps(), func(name string) bool { return name != "" })
}

// inDoubt reports whether a claim leaves it open whether a call was made.
func (s stored) inDoubt() bool {
	return len(s.pendingSteps()) > 0 || len(s.steps()) == 0 && !s.Request.Claim.OnceOnly
}

func (s stored) steps() []storedStep { return slices.Concat(s.Request.Claim.Steps, s.Request.Steps) }

func (s stored) step(name string) (storedStep, bool) {
	i := slices.IndexFunc(s.steps(), func(step storedStep) bool { return step.Name == name })
	if i < 0 {
		return storedStep{}, false
	}

	return s.steps()[i], true
}

// pendingSteps returns the names of the steps without a result.
func (s stored) pendingSteps() (names []string) {
	for _, step := range s.steps() {
		if step.Result == "" {
			names = append(names, step.Name)
		}
	}

	return names
}

// ownedByStore reports whether an id is one of the store's own documents.
func ownedByStore(id string) bool { return strings.Contains(id, "~") }

// ordersSession reports whether an inbox record only stops late writes, and deduplicates no key.
func ordersSession(id string) bool { return strings.Contains(id, "~part.sequence-") }
