package policy

import "time"

const (
	// A recall costs two of the Standard tier's 1,000 credits per second. Ten replicas at
	// minDeferredRate use half of them, and so does one at maxDeferredRate.
	minDeferredRate = 25
	maxDeferredRate = 250
	// streakPerRate is the number of uncontested recalls that justify one more per second.
	streakPerRate = 10
	// StreakTimeout without a recall ends a streak, because other replicas may have started since.
	StreakTimeout = 5 * time.Second
)

// DeferredReceivePause returns the time between two recalls of deferred messages. Replicas do not know each
// other, so one speeds up only with its streak: the number of consecutive recalls that showed no
// sign of another.
func DeferredReceivePause(streak int64) time.Duration {
	return time.Second / time.Duration(min(max(streak/streakPerRate, minDeferredRate), maxDeferredRate))
}
