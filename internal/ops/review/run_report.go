package review

import (
	"maps"

	"github.com/orderworker/orderworker/internal/ops/journal"
)

func outcomeOf(s journal.PlanStep) Outcome {
	return Outcome{Sequence: s.Sequence, MessageID: s.MessageID, Action: s.Action}
}

func (r *run) report(out Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()

	failed := r.summary.Failed()
	r.summary.Counts[out.Result]++
	if _, again := r.failedBefore[out.Sequence]; again {
		r.repeated += r.summary.Failed() - failed
	}

	if r.Outcome != nil {
		r.Outcome(out)
	}

	r.progressLocked("")
}

func (r *run) reportPause(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progressLocked(why)
}

func (r *run) progressLocked(paused string) {
	if r.Progress != nil {
		s := r.summary
		s.Counts = maps.Clone(s.Counts)
		s.Paused = paused
		r.Progress(s)
	}
}
