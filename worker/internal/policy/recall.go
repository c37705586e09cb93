package policy

import "time"

const (
	// A recall costs two of the Standard tier's 1,000 credits per second. Ten replicas at
	// minRecallRate use half of them, and so does one at maxRecallRate.
	minRecallRate = 25
	maxRecallRate = 250
	// streakPerRate is the number of uncontested recalls that justify one more per second.
	streakPerRate = 10
	// RecallIdle without a recall ends a streak, because other replicas may have started since.
	RecallIdle = 5 * time.Second
)

// RecallPause returns the time between two recalls of deferred messages. Replicas do not know each
// other, so one speeds up only with its streak: the number of consecutive recalls that showed no
// sign of another.
func RecallPause(streak int64) time.Duration {
	return time.Second / time.Duration(min(max(streak/streakPerRate, minRecallRate), maxRecallRate))
}
