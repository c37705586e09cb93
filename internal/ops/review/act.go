package review

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/opaction"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review/placement"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
)

// An attempt is one action on one message.
type attempt struct {
	*run
	step   journal.PlanStep
	item   Item
	entry  journal.Entry
	out    Outcome
	remove func(context.Context) error // completes the locked message
	notice string                      // follows the outcome's detail, and needs no confirmation
	// started is the time that a resubmitted copy carries.
	started time.Time

	// source is the message that the action starts from. For a line it is the original, if known.
	source Item
	// originalNames holds the names of the message that the action corrects, if it does.
	originalNames []placement.Digest
	// history is nil if the action applies nothing.
	history   *placement.History
	placement placement.Placement
	// mayLand is true if the store may have accepted a write that failed, or may still accept it.
	mayLand bool
}

func (r *run) attempt(step journal.PlanStep, item Item) *attempt {
	id, _ := item.DeadLetter.MessageID()
	out := Outcome{Sequence: item.DeadLetter.Sequence, MessageID: id, Action: step.Action, Verdict: item.Verdict.Kind}
	out.State = item.Verdict.State()
	a := &attempt{run: r, step: step, item: item, out: out, started: time.Now(), source: item}
	a.entry = a.newEntry()
	return a
}

// setResult sets the outcome and reports whether the action took effect.
func (a *attempt) setResult(r journal.Result, detail string) bool {
	a.out = a.out.with(r, strings.TrimSpace(detail+" "+a.notice))
	return r.Removed() || r == journal.Freed
}

// actTimeout limits the work on one message, except in the pipeline. That limits each handler run
// and store call by the worker's own timeouts, which may be longer.
const actTimeout = 2 * time.Minute

// act runs a step on a locked message to completion, even if ctx is cancelled.
func (r *run) act(
	ctx context.Context, step journal.PlanStep, m *queue.Message, remove func(context.Context) error,
) Outcome {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
	defer cancel()

	a := r.attempt(step, r.Examine(ctx, m))
	a.remove = remove

	switch {
	case a.sentBefore(ctx):
		if a.archive(ctx) {
			a.finish(ctx)
		}
	case a.out.Result != "" || !a.allowed(ctx) || !a.firstOfKey(ctx) || !a.archive(ctx) || !a.recordIntent(ctx):
	case a.place(ctx) && a.effect(ctx):
		a.finish(ctx)
	default:
		if a.harmless() {
			a.withdraw(ctx)
		}

		// The intent is journalled and the message is untouched, so a failure here loses only the
		// explanation.
		_ = a.record(ctx, journal.Failed, a.out.Result, a.out.Detail)
	}

	return a.out
}

// allowed checks that the verdict is the expected one and permits the action.
func (a *attempt) allowed(ctx context.Context) bool {
	v, m := a.item.Verdict, a.item.DeadLetter
	want := cmp.Or(a.step.Verdict, a.Command.Expect)

	// The message may have been applied since, perhaps by an earlier run of this command.
	// Reprocessing then only removes the dead letter.
	finished := a.step.Action == journal.Reprocess && want == NeverApplied && processed(v.Kind)
	switch {
	case v.Kind == Undecided && v.Retry:
		return a.setResult(journal.StoreDown, v.Detail)
	case v.Kind == Undecided:
		return a.setResult(journal.Broken, v.Meaning())
	case want != "" && want != v.Kind && !finished:
		return a.setResult(journal.Skipped, fmt.Sprintf("The verdict has changed to %s.", v.State()))
	case a.Command.Plan != "" && (a.step.MessageID != a.out.MessageID || !a.step.EnqueuedAt.Equal(m.EnqueuedAt)):
		// Sequence numbers restart when a queue is deleted and recreated.
		return a.setResult(journal.Skipped, "It is not the message that the plan was made for.")
	case a.failedBefore[m.Sequence].HandlerRejected && !finished:
		return a.setResult(journal.Rejected,
			"The handler rejected it in an earlier run of this plan. Make a new plan to try again. "+
				a.failedBefore[m.Sequence].Detail)
	case !a.inOrder(ctx):
		return false
	}

	if a.step.Action == journal.Discard && !a.Command.Choice.Acknowledged {
		v = a.WithCorrections(ctx, a.item).Verdict
	}

	offer := OfferOf(a.step.Action, m, v, a.settings, a.Command.Choice, time.Now())
	target := a.item
	if a.step.Action == journal.Edit {
		preview := a.PreviewEdit(ctx, a.item, a.Command.Edited[m.Sequence], a.Command.Choice)
		offer, target = preview.Offer, preview.Edited
		a.notice = preview.notice
		a.entry.ReplacedBy = preview.Edited.DocumentID
		if a.settings.Partitioned() { // an erasure needs it in every store, and after the record has expired
			a.entry.ReplacedIn = preview.Edited.recordedIn
		}
	}

	switch {
	case a.Command.Origin == journal.FromFile && !a.checkAsEdit(ctx, &offer), !a.checkCorrections(ctx, &offer, target):
		return false
	case a.imported && v.Kind == OtherProgram:
		return a.setResult(
			journal.Refused,
			fmt.Sprintf("It belongs to the program %s, and this is %s. Run:  %s deadletter import FILE",
				v.Program, a.settings.Program, a.settings.CommandOf(v.Program)),
		)
	case a.imported && v.Kind == OtherSettings:
		return a.refuseMoved(ctx, offer)
	case offer.Refused != "":
		return a.setResult(journal.Refused, offer.Refused)
	case a.step.Action == journal.Resolve && (!a.identifiesCall(ctx) || !a.outcomeFits()):
		return false
	case offer.Again && !a.Command.Choice.Again && !m.Replaced: // a replaced message always shows that warning
		a.out.passable = true // its correction has taken its place
		return a.setResult(journal.Refused, offer.Warning+" Add --accept-warning --apply-again to continue.")
	case offer.Warning != "" && !a.Command.Choice.Acknowledged && v.Kind != OtherProgram: // --i-know covers that
		a.out.passable = m.Replaced
		return a.setResult(journal.Refused, offer.Warning+" Add --accept-warning to continue.")
	}

	return true
}

// firstOfKey rejects a message if an earlier dead letter has the same key and different content,
// because only the first to be applied is stored. A plan applies them in order instead.
func (a *attempt) firstOfKey(ctx context.Context) bool {
	c := a.Command
	if !a.item.WouldApply(a.step.Action) || c.Plan != "" || a.imported || c.Choice.Acknowledged || a.out.Sequence < 2 {
		return true
	}

	earlier, err := a.OfKey(ctx, a.item.DeadLetter, a.out.Sequence-1)
	switch {
	case err != nil:
		return a.setResult(journal.Broken,
			"Nothing was done because earlier dead letters could not be checked for the same key: "+err.Error())
	case len(earlier) == 0:
		return true
	}

	return a.setResult(journal.Refused, earlierVersionsWarning(earlier)+" Add --accept-warning to continue.")
}

// archive stores a message that the action may remove.
func (a *attempt) archive(ctx context.Context) bool {
	releasesClaim := a.step.Action == journal.Resolve && !a.Command.Choice.Resolution.Done
	if a.imported || releasesClaim || a.Command.NoArchive {
		return true
	}

	err := a.log.Archive(ctx, &a.entry, journal.MessageArchive, a.item.DeadLetter.Encoded)
	return a.stored(err, "The dead letter was kept because it could not be archived")
}

// recordIntent journals the action before it has any effect.
func (a *attempt) recordIntent(ctx context.Context) bool {
	err := a.record(ctx, journal.Intended, "", "")
	return a.stored(err, "Nothing was done because the action could not be recorded")
}

// stored reports whether a journal write succeeded, and sets the outcome if it did not.
func (a *attempt) stored(err error, consequence string) bool {
	if err == nil {
		return true
	}

	a.setResult(journal.Broken, consequence+": "+err.Error())
	if down, ok := errors.AsType[*worker.UnavailableError](err); ok {
		a.out.Result = journal.StoreDown
		a.out.RetryAfter = down.RetryAfter
	}
	return false
}

// effect performs the action. If it returns false, the dead letter must be kept.
func (a *attempt) effect(ctx context.Context) bool {
	switch a.step.Action {
	case journal.Reprocess:
		return a.reprocess(ctx, a.item.DeadLetter)
	case journal.Edit:
		return a.reprocess(ctx, a.Command.Edited[a.out.Sequence])
	case journal.Resubmit:
		return a.resubmit(ctx)
	case journal.Resolve:
		return a.resolve(ctx)
	}

	return a.discard(ctx)
}

// reprocess runs the worker's pipeline on a message.
func (a *attempt) reprocess(ctx context.Context, m *queue.Message) bool {
	if a.step.Action == journal.Edit || a.Command.Origin != "" {
		ctx = opaction.With(ctx, opaction.Action{Correction: true})
	}

	result := a.pipeline.Process(context.WithoutCancel(ctx), m.Received())
	a.entry.HandlerRejected = result.Cause == worker.CauseRejected
	a.mayLand = result.Cause == worker.CauseUncertain || result.Cause == worker.CauseMisconfigured
	a.out.RetryAfter = result.RetryAfter
	unsent := ""
	if result.Unsent {
		unsent = "The message is committed, but its outgoing messages could not be sent now. Workers retry them; " +
			"see outbox list."
	}

	switch {
	case result.Unsent && (a.item.Verdict.Kind == AppliedUnsent || m.SessionID() != ""):
		// Either sending was all that was left to do, or removing the dead letter would let later
		// messages of its session overtake the outbox.
		return a.setResult(journal.Broken, unsent+" Reprocess it again when the destination is available.")
	case result.Judgement == worker.Stale:
		return a.setResult(journal.Outdated,
			"An equal or newer version is stored, so only the inbox record was committed.")
	case result.Committed() && (result.Judgement == worker.Duplicate || result.Judgement == worker.Redelivered):
		return a.setResult(journal.Duplicate, unsent)
	case result.Committed():
		return a.setResult(journal.Applied, unsent)
	case result.Cause == worker.CauseIgnored:
		a.out.Ignored = true
		a.out.passable = true
		return a.setResult(journal.Rejected,
			"The handler ignores this message ("+result.Reason+"), so there is nothing to store. Discard it.")
	case result.Cause == worker.CauseUnavailable:
		return a.setResult(journal.StoreDown, detailOf(result))
	case result.Cause == worker.CauseStopped:
		return a.setResult(journal.Broken,
			"It was interrupted before the commit was confirmed. It is safe to reprocess it again.")
	case a.settings.Claims && (a.step.Action == journal.Edit || a.Command.Origin == journal.FromFile) &&
		a.Examine(ctx, m).Verdict.First() == journal.Resolve:
		return a.setResult(journal.Rejected, detailOf(result)+" "+resolveByKey)
	}

	return a.setResult(journal.Rejected, detailOf(result))
}

func detailOf(r worker.Result) string {
	switch {
	case r.Detail != "" && r.Reason != "":
		return r.Reason + ": " + r.Detail
	case r.Detail != "":
		return r.Detail
	case r.Err != nil:
		return r.Err.Error()
	}
	return r.Cause.String()
}

// settleTimeout limits the work after an action's effect, even if the caller has cancelled. It
// covers two completions and one peek, each of which can take 30 seconds.
const settleTimeout = 100 * time.Second

// finish removes the dead letter and journals the outcome.
func (a *attempt) finish(ctx context.Context) {
	left, err := false, error(nil)
	if a.out.Result != journal.Freed { // a released claim still needs reprocessing
		left, err = a.confirmRemoval(ctx)
	}

	result, state := a.out.Result, journal.Done
	if err != nil {
		done := map[journal.Result]string{
			journal.Applied:     "The " + a.settings.Data() + " are stored",
			journal.Duplicate:   "The " + a.settings.Data() + " were stored before",
			journal.Outdated:    "Its record is stored",
			journal.Resubmitted: "The copy is sent",
			journal.Discarded:   "The discard was recorded",
			journal.Resolved:    "The claim is resolved",
		}[result]

		where := "may still be there"
		state = journal.Unknown
		a.out.Result = journal.Uncertain
		a.out.passable = true
		if left {
			where = "is still there"
			state = journal.Failed
			a.out.Result = journal.Broken
		}

		a.out.Detail = fmt.Sprintf("%s, but the dead letter %s (%v). Repeat the action to remove it.",
			done, where, err)
	}

	if err := a.record(ctx, state, result, a.out.Detail); err != nil && state == journal.Done {
		a.out.Detail = "The action succeeded, but its outcome could not be journalled: " + err.Error()
	}
}

// confirmRemoval completes the message. If the response or the lock is lost, it peeks to find out
// what happened. With an error, left is true if the message is known to remain.
func (a *attempt) confirmRemoval(ctx context.Context) (left bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()

	if err = a.remove(ctx); err != nil && !errors.Is(err, queue.ErrLockLost) {
		err = a.remove(ctx) // safe to repeat: it succeeds or finds the lock gone
	}
	if err == nil {
		return false, nil
	}

	_, peekErr := a.peekOne(ctx, a.out.Sequence)
	if errors.Is(peekErr, ErrAbsent) {
		return false, nil
	}

	return peekErr == nil, err
}

func (a *attempt) newEntry() journal.Entry {
	step := stepOf(a.item, a.step.Action)
	step.MessageID = textfmt.Truncate(step.MessageID, journal.MaxText)
	step.DocumentID = a.item.DocumentID
	step.Partition = a.settings.ExplicitPartition(a.item.partition)

	e := a.log.NewEntry(a.Command.Author(), step)
	e.Plan = a.Command.Plan
	e.Origin = a.Command.Origin
	e.SentHash = a.sentHash()
	e.Step = a.resolvedStep()

	return e
}

func (a *attempt) record(ctx context.Context, s journal.State, r journal.Result, detail string) error {
	return a.log.Append(ctx, a.entry, s, r, detail)
}
