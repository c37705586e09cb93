package pending

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/opaction"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// A Doubt is the state of a claim that a finding must fit.
type Doubt struct {
	At      source.Location
	Attempt int
	// Steps names the steps in doubt.
	Steps []string
	// Manual is true if only a finding lets another attempt follow one in doubt. That holds
	// for a message's claim if the program has Intervene, and neither a reconciler nor a router.
	Manual bool
}

// Mismatch says why a finding may be about another call than the one in doubt, or returns "". The
// operator may leave out the step and the attempt only where no other can be meant.
//
// Suppose that two operators find that attempt 1 made no charge. The first records not-done, and
// attempt 2 charges the card but loses the response. If the second could then record not-done,
// attempt 3 would charge again. A finding without an attempt therefore fits only a claim that has
// had one attempt, or a Manual one for which the journal has no earlier finding about the call.
func (d Doubt) Mismatch(ctx context.Context, log journal.Log, found Resolution) (string, error) {
	if outdated := opaction.Outdated(found.Attempt, d.Attempt); outdated != "" {
		return outdated, nil
	}

	step := found.Step
	guessesStep, guessesAttempt := step == "" && len(d.Steps) > 0, found.Attempt == 0 && d.Attempt > 1
	switch {
	case guessesStep && len(d.Steps) > 1:
		return fmt.Sprintf("The steps %q are in doubt. Resolve each one with --step.", d.Steps), nil
	case guessesStep:
		step = d.Steps[0]
	case !guessesAttempt, step != "" && !slices.Contains(d.Steps, step): // the pipeline refuses such a step
		return "", nil
	}

	earlier, err := d.earlierFindings(ctx, log)
	if err != nil {
		return "", err
	}

	aboutOther := func(e journal.Entry) bool { return e.Step != step }
	mayRepeat := func(e journal.Entry) bool { return e.Step == step || e.Step == "" }
	switch {
	case guessesStep && slices.ContainsFunc(earlier, aboutOther): // the handler may have gone on unnoticed
		return fmt.Sprintf("An earlier finding for this key is recorded, and the step in doubt is now %q. Check that "+
			"call, and resolve it with --step %s.", step, textfmt.ShellWord(step)), nil
	case guessesAttempt && (!d.Manual || log.Store == nil || slices.ContainsFunc(earlier, mayRepeat)):
		return fmt.Sprintf("Attempt %d is in doubt, and may have made the call after you checked. Check the external "+
			"system again, and then repeat the finding with --attempt %[1]d.", d.Attempt), nil
	}
	return "", nil
}

// earlierFindings returns the journal's findings and closures that may have changed the claim.
func (d Doubt) earlierFindings(ctx context.Context, log journal.Log) ([]journal.Entry, error) {
	if log.Store == nil {
		return nil, nil
	}

	actions, _, err := journal.Actions(ctx, log.Store, journal.Query{
		From:  time.Now().Add(-journal.ResumeWindow),
		Queue: log.Settings.Queue,
		AnyOf: map[string][]string{"documentId": {d.At.DocumentID}},
	})
	return slices.DeleteFunc(actions, func(e journal.Entry) bool {
		elsewhere := !source.MayBeSamePartition(e.Partition, d.At.Partition)
		return e.Action != journal.Resolve || changedNothing(e) || elsewhere
	}), err
}

// mayBeStored begins the error for a finding whose write has failed.
const mayBeStored = "the finding may or may not be stored"

// changedNothing reports whether a journalled finding is known to have changed nothing. The entries
// that [Claims] wrote in earlier releases say so only in their detail.
func changedNothing(e journal.Entry) bool {
	unexplained := e.Result == "" && !strings.HasPrefix(e.Detail, mayBeStored)
	return e.State == journal.Failed && (unexplained || e.Result == string(journal.Refused))
}
