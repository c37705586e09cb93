package deadletter

import (
	"fmt"
	"strings"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// RetryTime says when a waiting message is retried. One that waits for a dependency is due as late as
// possible, and is recalled as soon as a probe succeeds.
func RetryTime(r worker.Retry, format func(time.Time) string) string {
	if r.Dependency == "" {
		return "at " + format(r.Due)
	}
	return fmt.Sprintf("when %s recovers, or else at %s", r.Dependency, format(r.Due))
}

// BriefDescription returns the dead letter's description for display beside the verdict's meaning.
// For an expired claim, it leaves out the sentences that the meaning repeats.
func (i Item) BriefDescription() string {
	description := i.DeadLetter.Description()
	if i.Verdict.Kind != ClaimExpired {
		return description
	}

	meaning := i.Verdict.Meaning()
	var brief strings.Builder
	for sentence := range strings.SplitAfterSeq(description, ". ") {
		if !strings.Contains(meaning, strings.TrimSpace(sentence)) {
			brief.WriteString(sentence)
		}
	}
	return strings.TrimSpace(brief.String())
}
