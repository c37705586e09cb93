package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/identity"
)

// The advice for a call in doubt. It names no idempotency key: claims exist for systems that accept
// none, and a search for a key that was never sent finds nothing even if the call was made.
const (
	CheckAdvice = "Look for the call in the other system, by its time and by what the handler sends, such as a " +
		"customer or an amount, then resolve the claim."
	NoProof = "Finding nothing is no proof that the call had no effect. If you cannot be sure, ask the provider, " +
		"because a call that you record as not done is made again."
)

// CommitAdvice is for a commit with a call in doubt.
const CommitAdvice = "A committed key stays committed: a finding only ends its listing, and the handler does not run " +
	"again. Any compensation, such as a refund, is yours to make, as is a call that is still needed."

// RejectionAdvice is for the developer of a handler whose requests are listed as unfinished.
const RejectionAdvice = "For the developer: the log's request_failed entry says why a request failed. If the " +
	"handler rejected it after a decline or a refund, commit that answer with workerhttp.Respond instead. " +
	"After StepSkipped, the entry names the step and the fix."

// CallInDoubt says which call of the claim is in doubt, when it was made and for which partition. It
// is untrusted text.
func (c Claim) CallInDoubt() string {
	steps := c.PendingSteps()
	call := fmt.Sprintf("The external %s of %s", textfmt.Plural(max(len(steps), 1), "call"),
		cmp.Or(NameSteps(steps), "the handler"))
	if c.Partition != "" && c.Partition != c.DocumentID {
		call += " for partition " + c.Partition
	}
	if !c.Since().IsZero() {
		// The claim has the time of its last write, which may be long after the call began.
		call += ", around or before " + textfmt.Time(c.Since()) + ","
	}
	call += " may or may not have succeeded."

	if outer := slices.DeleteFunc(steps, func(name string) bool { return !c.containsSteps(name) }); len(outer) > 0 {
		call += fmt.Sprintf(" Other steps run within %s. Record such a step as done only if all its work is "+
			"complete, because the handler then skips the rest.", NameSteps(outer))
	}
	return call
}

// NameSteps names steps within a sentence, or returns "" if there are none.
func NameSteps(names []string) string {
	if len(names) == 0 {
		return ""
	}

	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return textfmt.Plural(len(names), "step") + " " + strings.Join(quoted, " and ")
}

// KeysInDoubt returns the idempotency key of each call in doubt, with the limits of its use.
func (c Claim) KeysInDoubt() (keys []string) {
	const limit = "The other system knows it only if the handler sends it."

	if c.mayHaveMoved {
		return nil
	}

	steps := c.PendingSteps()
	if len(steps) == 0 {
		return []string{c.keyForms("NAME") + ", where NAME is the handler's name for the call. " + limit}
	}

	for _, step := range steps {
		keys = append(keys, fmt.Sprintf("%s for step %q. %s", c.keyForms(step), step, limit))
	}
	return keys
}

// keyForms adds the unscoped form of a key if that differs, since the handler may send either.
func (c Claim) keyForms(name string) string {
	scoped := c.IdempotencyKey(name)
	id := c.Key.DocumentID()
	if c.Claim != nil {
		id = cmp.Or(c.Claim.Origin.DocumentID, id)
	}

	unscoped := identity.PartDocumentID(id, name)
	if scoped == unscoped {
		return scoped
	}
	return fmt.Sprintf("%s (unscoped: %s)", scoped, unscoped)
}

// Closed reports whether an operator has committed the record by closing its claim as finished. Such
// a record looks like any other, so the answer is false if the journal cannot be read.
func (c Claim) Closed(ctx context.Context, log journal.Log) bool {
	if log.Store == nil || c.Claim != nil || c.Content != nil || len(c.Parts) > 0 || c.Outbox {
		return false
	}

	actions, _, _ := journal.Actions(ctx, log.Store, journal.Query{
		From:  c.CommittedAt.Add(-RetryWindow),
		Queue: log.Settings.Queue,
		AnyOf: map[string][]string{"documentId": {c.DocumentID}},
	})
	return slices.ContainsFunc(actions, func(e journal.Entry) bool {
		return e.State == journal.Done && e.Ending == journal.EndingFinished &&
			source.MayBeSamePartition(e.Partition, log.Settings.ExplicitPartition(c.Partition))
	})
}
