package pending

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/worker"
)

// A Resolution is the operator's finding about an interrupted external call.
type Resolution struct {
	// Attempt is the number of the attempt that was checked, or zero for whichever is in doubt.
	Attempt int
	// Step names the call. It may be empty if no other can be meant.
	Step string
	// Done is true if the call succeeded. Outcome is then its result as JSON.
	Done    bool
	Outcome []byte
}

// DefaultOutcome returns the outcome to parse for a finding about c. After the commit no handler
// waits for the call's result, so "done" needs none.
func (c Claim) DefaultOutcome(as, outcome string) string {
	if c.Claim == nil && as == "done" && strings.TrimSpace(outcome) == "" {
		return "null"
	}
	return outcome
}

// ParseResolution parses "done" with an outcome, or "not-done" without one.
func ParseResolution(as, outcome string) (Resolution, error) {
	r := Resolution{Done: as == "done", Outcome: []byte(outcome)}

	// Plain text, such as a charge ID, is recorded as a JSON string. Broken JSON stays an error.
	if text := strings.TrimSpace(outcome); text != "" && !json.Valid(r.Outcome) &&
		!strings.ContainsAny(text[:1], `{["`) {
		r.Outcome, _ = json.Marshal(text)
	}

	switch {
	case as != "done" && as != "not-done":
		return r, fmt.Errorf("%q is neither done nor not-done", as)
	case r.Done && (!json.Valid(r.Outcome) || len(r.Outcome) > worker.MaxOutcome):
		return r, fmt.Errorf(
			`the outcome must be text such as ch_1, or a JSON value, of at most %d bytes`,
			worker.MaxOutcome,
		)
	case !r.Done && outcome != "":
		return r, errors.New("a call that was not done cannot have an outcome")
	}

	return r, nil
}
