package cosmosstore

import (
	"encoding/json"
	"regexp"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// requestVersion is the version of the request member that this package writes, and the only one
// that it reads.
const requestVersion = 1

// largestExact is the upper end of the range in which a float64 represents every integer.
const largestExact = 1 << 53

// requestMember identifies the message that produced a document. Senders cannot forge it, because
// their content is in a separate member. [document.record] reads it member by member, because
// struct decoding is case-insensitive.
type requestMember struct {
	Version   int    `json:"version"`
	Key       string `json:"key"`
	MessageID string `json:"messageId"`
	Attempt   string `json:"attempt"`

	// Set only in an inbox record.
	Program        string                  `json:"program,omitempty"`
	ProgramVersion string                  `json:"programVersion,omitempty"`
	Hash           string                  `json:"hash,omitempty"`
	Parameters     *fingerprint.Parameters `json:"parameters,omitempty"`
	Route          map[string]string       `json:"route,omitempty"`
	SessionID      string                  `json:"sessionId,omitempty"`
	Lineage        worker.Lineage          `json:"lineage,omitzero"`
	State          string                  `json:"state,omitempty"`
	Outcome        json.RawMessage         `json:"outcome,omitempty"`
	// OutcomeText is the original outcome, if Cosmos DB might return Outcome as other bytes.
	OutcomeText string `json:"outcomeText,omitempty"`
	Ignored     string `json:"ignored,omitempty"`
	Outbox      bool   `json:"outbox,omitempty"`
	ReusableKey bool   `json:"reusableKey,omitempty"`
	// Documents is 0 if the message created no documents, so readers skip the lookup.
	Documents *int `json:"documents,omitempty"`
	// SequenceNumber is a number, or a string if a float64 would round it, as on partitioned
	// queues.
	SequenceNumber any      `json:"sequenceNumber,omitempty"`
	EnqueuedAt     string   `json:"enqueuedAt,omitempty"`
	CommittedAt    string   `json:"committedAt,omitempty"`
	Parts          []string `json:"parts,omitempty"`
	// PartTTLs holds the TTL in seconds of each part that expires.
	PartTTLs map[string]int64 `json:"partTTLs,omitempty"`
	// Claim is set while the message is in progress.
	Claim *claimMember `json:"claim,omitempty"`
	// Steps are the claim's steps, kept in the separate record after the commit.
	Steps []stepMember `json:"steps,omitempty"`

	// Set only in a part: its name, and the id of the first document.
	Part     string `json:"part,omitempty"`
	Document string `json:"document,omitempty"`
}

// requestOf returns the request member for the named part. The first document has no name.
func requestOf(c worker.Commit, name string, at time.Time) *requestMember {
	r := &requestMember{
		Version:     requestVersion,
		Key:         c.Key.String(),
		MessageID:   c.MessageID,
		Attempt:     c.Attempt,
		CommittedAt: timeText(at),
	}
	if name != "" {
		r.Part = name
		r.Document = c.DocumentID
	}

	return r
}

// addRecord adds the inbox record members.
func (r *requestMember) addRecord(c worker.Commit, state string) {
	r.State = state
	if state == stateClaimed {
		r.CommittedAt = ""
		r.Claim = &claimMember{
			Number:       c.Claim.Number,
			LeaseSeconds: int64(c.Claim.Lease / time.Second),
			Released:     c.Claim.Released,
			DeadLettered: c.Claim.DeadLettered,
			Awaiting:     c.Claim.Awaiting,
			WaitingSince: c.Claim.WaitingSince,
			OnceOnly:     c.Claim.OnceOnly,
			Steps:        encodeSteps(c.Steps),
			Origin:       originMember(c.Claim.Origin),
		}
	}

	r.Route = c.Route
	r.SessionID = c.SessionID
	r.Lineage = lineageOf(c)
	r.Program = c.Program
	r.ProgramVersion = c.ProgramVersion
	r.Hash = c.Fingerprint.Hash
	r.Parameters = new(c.Fingerprint.Parameters) // a pointer into c would move all of it to the heap
	r.Outcome, r.OutcomeText = storedOutcome(c.Outcome)
	r.Ignored = c.Ignored
	r.ReusableKey = c.ReusableKey
	r.Outbox = len(c.Messages) > 0
	r.EnqueuedAt = timeText(c.EnqueuedAt)

	switch n := c.SequenceNumber; {
	case n == 0:
	case n >= -largestExact && n <= largestExact:
		r.SequenceNumber = n
	default:
		r.SequenceNumber = strconv.FormatInt(n, 10)
	}

	if len(c.Documents) == 0 {
		r.Documents = new(int)
		return
	}

	for _, d := range c.Documents[1:] {
		r.Parts = append(r.Parts, d.Name)
		if d.TTL > 0 {
			if r.PartTTLs == nil {
				r.PartTTLs = map[string]int64{}
			}
			r.PartTTLs[d.Name] = int64(d.TTL / time.Second)
		}
	}
}

// Members of the request member that identify its format.
const (
	memberVersion = "version"
	memberState   = "state"
	// stateCommitted is the state of every record that has none.
	stateCommitted = "committed"
	// stateStale is the state of a record whose message found an equal or newer version stored.
	stateStale = "stale"
	// stateClaimed is the state of a record in progress: nothing is committed.
	stateClaimed = "claimed"
)

// unknownFormat returns why this release cannot read a request member, or "" if it is readable or
// nil. See "How the stored format evolves" in the package documentation.
func unknownFormat(request map[string]json.RawMessage) string {
	version, state := request[memberVersion], request[memberState]
	name := stringOf(state)
	switch {
	case request == nil:
		return ""
	case version == nil:
		return "no version"
	case valueOf[float64](version) != requestVersion: // a program that rewrites documents may turn 1 into 1.0
		return memberVersion + quoted(version)
	case state == nil, name == stateCommitted, name == stateStale:
		return ""
	case name != stateClaimed:
		return memberState + quoted(state)
	case valueOf[claimMember](request[memberClaim]).Number < 1:
		return memberState + quoted(state) + " without a claim"
	}

	return ""
}

// plainValue matches the stored values that are safe to quote in an error.
var plainValue = regexp.MustCompile(`^("[\w.-]{1,40}"|[\w.-]{1,40})$`)

// quoted formats a stored value for an error, with a leading space.
func quoted(raw json.RawMessage) string {
	if plainValue.Match(raw) {
		return " " + string(raw)
	}
	return " of an unknown kind"
}
