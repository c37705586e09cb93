package policy

import "time"

const (
	// Receiving a deferred message costs two of a Standard namespace's 1,000 Service Bus credits
	// per second. Ten replicas at minDeferredRate use half of them, and so does one at
	// maxDeferredRate.
	minDeferredRate = 25
	maxDeferredRate = 250
	// streakPerRate is the number of uncontested receives that justify one more per second.
	streakPerRate = 10
	// StreakTimeout without a receive ends a streak, because other replicas may have started since.
	StreakTimeout = 5 * time.Second
)

// DeferredReceivePause returns the time between two receives of deferred messages. Replicas do not
// know each other, so one speeds up only with its streak: the number of consecutive receives that
// showed no sign of another.
func DeferredReceivePause(streak int64) time.Duration {
	return time.Second / time.Duration(min(max(streak/streakPerRate, minDeferredRate), maxDeferredRate))
}
