package pending

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/keytext"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

// claimTimeout bounds a listing, and an operator's action on one claim.
const claimTimeout = time.Minute

// ErrAmbiguousClaim means that a [ClaimQuery] needs a partition.
var ErrAmbiguousClaim = errors.New("several partitions have a claim with this key. Give the partition too")

// Claims lets an operator find, resolve and close claims in the store, whether or not they have a dead
// letter. Those of requests and corrections have none.
type Claims struct {
	// Log has the source's settings, and journals the actions.
	Log   journal.Log
	Store source.Store
	// Commits, if set, has the store's committed keys with a call in doubt.
	Commits indoubt.Store
	// Apply stores a finding, as [worker.Pipeline.ResolveClaim] does.
	Apply func(ctx context.Context, claim worker.Record, step string, done bool, outcome []byte) error
	// End closes a claim, as [worker.Pipeline.CloseClaim] does.
	End func(ctx context.Context, claim worker.Record, finished bool, outcome []byte) error
	// Partition, if set, converts user input to a partition key value.
	Partition func(value string) (string, error)
	// FormerConsumers are the source's consumer names before migrations.
	FormerConsumers []string
}

// List returns the limit oldest claims that are in doubt or unfinished, followed by commits with a
// call in doubt as far as the limit allows. With an error, the result is incomplete.
func (c Claims) List(ctx context.Context, limit int) ([]Claim, error) {
	wanted := func(claim Claim) bool { return claim.Resolvable() || claim.Unfinished() }
	return c.list(ctx, c.Store.ScanUnacknowledgedClaims, limit, wanted)
}

// ListAll is [Claims.List] for every claim whose attempt has ended.
func (c Claims) ListAll(ctx context.Context, limit int) ([]Claim, error) {
	wanted := func(claim Claim) bool { return claim.Resolvable() || claim.Closable() }
	return c.list(ctx, c.Store.ScanClaims, limit, wanted)
}

// A claimScan is one of the store's scans of claims.
type claimScan func(context.Context) iter.Seq2[worker.Record, error]

func (c Claims) list(ctx context.Context, claims claimScan, limit int, wanted func(Claim) bool) ([]Claim, error) {
	var oldest []Claim
	err := c.scan(ctx, claims, func(claim Claim) {
		if !wanted(claim) {
			return
		}

		i, _ := slices.BinarySearchFunc(oldest, claim, byUrgency)
		oldest = slices.Insert(oldest, i, claim)
		oldest = oldest[:min(len(oldest), limit)]
	})

	return oldest, err
}

// byUrgency puts commits last, so that a run of lost emails cannot hide a request that is stuck.
func byUrgency(a, b Claim) int {
	switch {
	case a.Claim != nil && b.Claim == nil:
		return -1
	case a.Claim == nil && b.Claim != nil:
		return 1
	}
	return cmp.Or(a.Since().Compare(b.Since()), cmp.Compare(a.DocumentID, b.DocumentID))
}

// scan visits the claims of this source, and then its commits in doubt. Others may share its store.
func (c Claims) scan(ctx context.Context, claims claimScan, visit func(Claim)) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()

	scans := []iter.Seq2[worker.Record, error]{claims(ctx)}
	if c.Commits != nil {
		scans = append(scans, c.Commits.Scan(ctx))
	}

	for _, records := range scans {
		for r, err := range records {
			if err != nil {
				return err
			}
			if claim := c.claimOf(r); c.owns(claim) {
				visit(claim)
			}
		}
	}
	return nil
}

func (c Claims) claimOf(r worker.Record) Claim {
	claim := ClaimOf(r)
	claim.mayHaveMoved = r.Claim == nil && r.EnqueuedAt.Before(c.Log.Settings.OverlapUntil)
	return claim
}

func (c Claims) consumers() []string {
	return append([]string{c.Log.Settings.Scope.Consumer}, c.FormerConsumers...)
}

func (c Claims) owns(claim Claim) bool {
	// The manifest decides how a consumer name is spelled.
	return slices.ContainsFunc(c.consumers(), func(name string) bool {
		return strings.EqualFold(name, claim.Key.Consumer)
	})
}

// A ClaimQuery is what an operator knows about a claim.
type ClaimQuery struct {
	// Value is the request's key if there is a Caller. Otherwise it is a document ID or key as the
	// product prints it, or a MessageId.
	Value  string
	Caller string
	// Partition is a value of the partition source, as it is typed or as it is stored. If it is
	// needed and empty, the store's claims are searched.
	Partition string
}

// Find returns the current record for a query, or an error that wraps [worker.ErrNotFound].
func (c Claims) Find(ctx context.Context, q ClaimQuery) (Claim, error) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()

	places, err := c.locate(ctx, q)
	if err != nil {
		return Claim{}, err
	}

	for _, at := range places {
		r, err := c.Store.Find(ctx, at.Partition, at.DocumentID)
		if err != nil && !errors.Is(err, worker.ErrNotFound) {
			return Claim{}, err
		}

		r.Partition = cmp.Or(r.Partition, at.Partition, at.DocumentID)
		if c.Log.Settings.Unpartitioned && at.Partition != "" && r.Partition != at.Partition {
			continue // such a store finds the key in whichever partition
		}
		if claim := c.claimOf(r); err == nil && r.Key != "" && c.owns(claim) {
			return claim, nil
		}
	}

	return Claim{}, fmt.Errorf("no claim was found for this key: %w", worker.ErrNotFound)
}

// locate returns where the record may be. The forms that the product prints come first, so that they
// never select another key's claim.
func (c Claims) locate(ctx context.Context, q ClaimQuery) (places []source.Location, err error) {
	ids := c.documentIDs(q)
	if q.Partition == "" && c.Log.Settings.NeedsPartition() {
		return c.search(ctx, ids)
	}

	partitions := []string{q.Partition}
	if q.Partition != "" && c.Partition != nil {
		if typed, err := c.Partition(q.Partition); err == nil && typed != q.Partition {
			partitions = append(partitions, typed)
		}
	}

	for _, id := range ids {
		for _, partition := range partitions {
			places = append(places, source.Location{Partition: partition, DocumentID: id})
		}
	}
	return places, nil
}

func (c Claims) documentIDs(q ClaimQuery) (ids []string) {
	typed := identity.Text(q.Value)
	switch printed, ok := keytext.Parse(q.Value); {
	case q.Caller != "":
		typed = source.RequestKey(q.Caller, q.Value)
	case source.IsDocumentID(q.Value):
		ids = append(ids, q.Value)
	case ok:
		ids = append(ids, printed.DocumentID())
	}

	for _, typed.Consumer = range c.consumers() {
		if id := typed.DocumentID(); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// search finds the partition of a claim. After an incomplete scan, another might have the key too.
func (c Claims) search(ctx context.Context, ids []string) (places []source.Location, err error) {
	err = c.scan(ctx, c.Store.ScanClaims, func(claim Claim) {
		at := source.Location{Partition: claim.Partition, DocumentID: claim.DocumentID}
		if slices.Contains(ids, claim.DocumentID) && !slices.Contains(places, at) { // it may commit meanwhile
			places = append(places, at)
		}
	})

	switch {
	case err != nil && !errors.Is(err, indoubt.ErrUnindexed):
		return nil, fmt.Errorf("give the partition, because it could not be found: %w", err)
	case len(places) > 1:
		return nil, ErrAmbiguousClaim
	}
	return places, nil
}

// Resolve stores a finding, journals it, and says what happens next. If nothing was done because the
// finding does not fit the claim, the error is a [*reason.Refusal].
func (c Claims) Resolve(ctx context.Context, claim Claim, found Resolution, by journal.Author) (string, error) {
	if missing := c.Log.Settings.Missing; missing != "" {
		return "", &reason.Refusal{Reason: reason.InvalidEffects, Detail: missing}
	}

	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()

	e := c.entry(claim, by)
	if err := c.check(ctx, claim, found, e.Partition); err != nil {
		return "", err
	}

	if claim.CommittedInDoubt() {
		return c.resolveCommit(ctx, claim, found, e)
	}

	e.Step = cmp.Or(found.Step, claim.PendingStep())
	result, detail := c.consequence(claim, e.Step, found.Done)

	e.Result = string(result)
	e.Detail = detail

	return c.store(ctx, e, func() error {
		return c.Apply(ctx, claim.Record, e.Step, found.Done, found.Outcome)
	})
}

func (c Claims) entry(claim Claim, by journal.Author) journal.Entry {
	return c.Log.NewEntry(by, journal.PlanStep{
		Action:     journal.Resolve,
		MessageID:  claim.MessageID,
		DocumentID: claim.DocumentID,
		Partition:  c.Log.Settings.ExplicitPartition(claim.Partition),
	})
}

// store journals a finding with e, and returns its detail if it is stored.
func (c Claims) store(ctx context.Context, e journal.Entry, write func() error) (detail string, err error) {
	err = c.Log.Do(ctx, e, func(context.Context) error {
		if err := write(); err != nil {
			return c.explainFinding(err)
		}

		detail = e.Detail
		return nil
	})
	return detail, err
}

// check refuses a finding that may be about another call than the one in doubt, or whose
// outcome does not fit.
func (c Claims) check(ctx context.Context, claim Claim, found Resolution, partition string) error {
	if !claim.Resolvable() { // the pipeline says why
		return nil
	}
	if claim.Claim == nil && found.Attempt != 0 {
		return reason.Refuse(reason.ClaimExpired, "The key has been committed with a call in doubt, which may have "+
			"been made after you checked attempt %d. Check again, and then repeat the finding without --attempt.",
			found.Attempt)
	}

	doubt := Doubt{
		At:      source.Location{Partition: partition, DocumentID: claim.DocumentID},
		Attempt: claim.AttemptNumber(),
		Steps:   claim.PendingSteps(),
		Manual:  c.Log.Settings.ManualClaims && claim.Caller() == "", // a request's handler is not known
	}
	mismatch, err := doubt.Mismatch(ctx, c.Log, found)
	switch {
	case err != nil:
		return fmt.Errorf("nothing was done because the journal could not be read: %w", err)
	case mismatch != "":
		return &reason.Refusal{Reason: reason.ClaimExpired, Detail: mismatch}
	}

	if misfit := claim.Misfit(found); misfit != "" {
		return &reason.Refusal{Reason: reason.InvalidEffects, Detail: misfit}
	}
	return nil
}

// explainFinding says whether a finding that has failed may be stored.
func (c Claims) explainFinding(err error) error {
	if s := c.Log.Settings; s.OwnedByOther() && errors.Is(err, worker.ErrManifestMismatch) {
		return reason.Refuse(reason.KeyCollision,
			"The source belongs to the program %s. Use that program for this. Nothing was changed.", s.Owner())
	}
	if _, refused := errors.AsType[*reason.Refusal](err); refused {
		return err
	}
	if _, moved := errors.AsType[*worker.StateMovedError](err); moved || errors.Is(err, indoubt.ErrChanged) {
		return reason.Refuse(reason.ClaimExpired,
			"A retry or another operator has just changed the claim. Look at it again before you repeat the finding.")
	}
	return fmt.Errorf("%s, so look at the claim again: %w", mayBeStored, err)
}

// consequence describes a stored finding about a step, which may be empty.
func (c Claims) consequence(claim Claim, step string, done bool) (journal.Result, string) {
	result, recorded := journal.Freed, "The call is recorded as not done. "
	if done {
		result, recorded = journal.Resolved, "The call is recorded as done. "
	}

	next := "A retry with the same key"
	if claim.Caller() == "" {
		next = "The message's next retry, reprocessing it, or repeating its edit or import"
	}

	switch {
	case len(claim.PendingSteps()) > 1:
		return result, recorded + "Resolve the claim's other steps."
	case !done:
		return result, recorded + next + " makes the call."
	case step != "":
		return result, recorded + next + " continues the handler with this result."
	}

	return result, recorded + "The key is committed with this outcome and no " + c.Log.Settings.Data() + "."
}

// Close ends a claim that has no call in doubt, journals that, and says what happens next. If found
// is Done, the key is committed with its outcome, as an HTTP response if status is not zero.
// Otherwise the claim is released. The errors are as for [Claims.Resolve].
func (c Claims) Close(
	ctx context.Context, claim Claim, found Resolution, status int, by journal.Author,
) (string, error) {
	if missing := c.Log.Settings.Missing; missing != "" {
		return "", &reason.Refusal{Reason: reason.InvalidEffects, Detail: missing}
	}

	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()

	if claim.CommittedInDoubt() {
		return "", reason.Refuse(reason.InvalidEffects,
			"The key is committed, with a call in doubt. Resolve that instead (claims resolve). Nothing was changed.")
	}
	if claim.Closable() && found.Attempt != 0 && found.Attempt != claim.Claim.Number {
		return "", reason.Refuse(reason.ClaimExpired, "The latest attempt is %d, not %d, and it may have made further "+
			"calls. Look at the claim again.", claim.Claim.Number, found.Attempt)
	}

	outcome, err := closingOutcome(claim, found, status)
	if err != nil {
		return "", err
	}

	e, result := c.entry(claim, by), journal.Freed
	e.Ending = journal.EndingReversed
	detail := fmt.Sprintf("The steps %q are recorded as reversed, and the claim is released. "+
		"Another attempt with this key makes the calls again.", claim.DoneSteps())
	if found.Done {
		e.Ending, result = journal.EndingFinished, journal.Resolved
		detail = "The key is committed with this outcome and no " + c.Log.Settings.Data() +
			". The handler does not run for it again." + c.migrationCaveat(claim)
	}

	e.Result = string(result)
	e.Detail = detail

	return c.store(ctx, e, func() error {
		return c.End(ctx, claim.Record, found.Done, outcome)
	})
}

// migrationCaveat warns that a claim may lie where a retry stops looking, or returns "". Only the
// message could show whether it does, and that is not at hand.
func (c Claims) migrationCaveat(claim Claim) string {
	until := c.Log.Settings.OverlapUntil
	if !claim.EnqueuedAt.Before(until) || claim.Claim == nil || claim.Claim.Origin != (admission.Origin{}) {
		return ""
	}

	return fmt.Sprintf(" Warning: if the claim is from before the manifest migration, that holds only until the "+
		"overlap's end at %s. A later retry makes the calls again, so tell the sender not to retry.",
		until.UTC().Format(time.RFC3339))
}

func closingOutcome(claim Claim, found Resolution, status int) ([]byte, error) {
	switch {
	case status == 0:
		return found.Outcome, nil
	case !found.Done || claim.Caller() == "":
		return nil, reason.Refuse(reason.InvalidEffects, "Only a request that is closed as finished can have a status.")
	}

	effects, err := workerhttp.Respond(worker.Effects{}, status, json.RawMessage(found.Outcome))
	if err != nil {
		return nil, reason.Refuse(reason.InvalidEffects, "The status is %d. Use 200 to 599.", status)
	}
	return effects.Outcome, nil
}
