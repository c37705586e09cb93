package worker

import (
	"fmt"

	"github.com/orderworker/orderworker/worker/fingerprint"
)

// maxDifferences limits the paths listed for a content conflict.
const maxDifferences = 20

// judge sets the result from the store's outcome.
func (p *Pipeline) judge(r *progress) {
	r.Err = nil
	r.RetryAfter = 0
	r.ArrivedHash = ""

	arrived := r.Commit
	if e := r.Outcome.Existing; e != nil {
		arrived.Route = comparableRoute(r.Message, r.Commit.Route, e.Route)
	}

	r.Judgement = Judge(arrived, r.Outcome, func(parameters fingerprint.Parameters) (fingerprint.Fingerprint, error) {
		f, err := p.admitter.Rehash(r.Message, parameters)
		r.ArrivedHash = f.Hash
		return f, err
	})
	if r.Judgement == Duplicate && p.manifest.foreign(r.Outcome.Existing) {
		r.rejectForeign()
		return
	}
	if r.Judgement.Committed() {
		r.Cause = CauseCommitted
		r.Reason = ""
		r.Detail = ""
		if e := r.Outcome.Existing; e != nil {
			r.Detail = otherProgramWarning(r.Commit, *e)
		}
		return
	}

	if e := r.Outcome.Existing; r.Judgement == Conflict && e != nil {
		r.Differences = p.differences(r.Message, *e)
	}

	r.decide(CauseConflict, reasonOf(r.Judgement), describe(r.Result))
	switch r.Judgement {
	case Conflict:
		e := r.Outcome.Existing
		if source := routeMismatch(arrived.Route, e.Route); source != "" && r.ArrivedHash == e.Fingerprint.Hash {
			r.Detail = fmt.Sprintf(
				"The key %s was used for a message of type %+q, and this one has type %+q (%s) with the same body. "+
					"Nothing was changed. Send it under a new key, or discard it.",
				r.Commit.Key, e.Route[source], arrived.Route[source], source)
		}
	case InProgress:
		r.Cause = CauseInProgress
	case ClaimExpired, UnknownRecord:
		r.Cause = CauseUncertain
	case 0:
		r.Cause = CauseUncertain
		r.Detail = "The store reported neither a successful create nor a conflicting record."
	}
}

// otherProgramWarning returns a warning if another program committed the message. That is correct
// only if this program has replaced it.
func otherProgramWarning(c Commit, existing Record) string {
	if existing.Program == "" || c.Program == "" || existing.Program == c.Program {
		return ""
	}
	return fmt.Sprintf(
		"The program %s already committed this message, so %s skipped it as a duplicate. "+
			"If both programs are in use, give each its own queue or subscription and its own consumer name "+
			"(WORKER_CONSUMER).",
		existing.Program, c.Program)
}

// differences returns the paths at which a message differs from a record. It returns nil if the
// stored content does not match its own hash, because it was edited or the handler transformed it.
func (p *Pipeline) differences(m Message, e Record) []fingerprint.Difference {
	parameters := e.Fingerprint.Parameters
	arrived, err := p.admitter.Content(m, parameters)
	if err != nil {
		return nil
	}
	if stored, err := fingerprint.Compute(e.Content, parameters); err != nil || stored.Hash != e.Fingerprint.Hash {
		return nil
	}
	return fingerprint.Compare(e.Content, arrived, parameters, maxDifferences)
}
