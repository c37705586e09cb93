package policy

import (
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
)

const (
	// MaxHold bounds a single wait.
	MaxHold = 24 * time.Hour
	// minDelay is the minimum delay before a redelivery.
	minDelay = time.Second
)

// Config is how a message's deliveries and waiting time may be spent.
type Config struct {
	// Attempts, Backoff, HoldFor and Spread are as in worker.RetryConfig.
	Attempts int
	Backoff  backoff.Policy
	HoldFor  time.Duration
	Spread   time.Duration
	// MaxDeliveries is the queue's maximum delivery count.
	MaxDeliveries int
	// Sessions is true if the queue has sessions.
	Sessions bool
}

// TwoDeliveriesLeft reports whether a message is known to have at least two more deliveries. It can
// then be abandoned and still survive one lost delivery, as when a receiver is replaced while the
// message is in transit.
func (c Config) TwoDeliveriesLeft(deliveries uint32) bool {
	return deliveries > 0 && int64(deliveries)+1 < int64(c.MaxDeliveries)
}

// HoldLimit returns the hold time: how long a message may wait in the given delivery through no
// fault of its own. It starts short, so a healthier replica soon gets the message, and doubles, so
// a long outage costs few deliveries.
func (c Config) HoldLimit(delivery uint32) time.Duration {
	return backoff.Policy{Base: c.HoldFor, Max: MaxHold}.Bound(int(delivery) - 1)
}

// WaitBeforeProbe returns how long a message stays deferred before it may spend the given delivery
// on probing an outage. Otherwise the only waiting message would lose a delivery with every
// restart. The price is that it may notice the recovery that much later.
func (c Config) WaitBeforeProbe(delivery uint32) time.Duration {
	spent := max(delivery, 1) - 1
	if !c.lowOnDeliveries(spent) {
		return 0
	}
	return c.delayAfter(spent)
}

// RestartsLeft returns how many more restarts a message survives that waits under its lock in the
// given delivery, and whether an operator should be told. Service Bus counts every way of returning
// it that the client offers, except closing a session.
func (c Config) RestartsLeft(delivery uint32) (n int, few bool) {
	few = !c.Sessions && delivery > 0 && (c.lowOnDeliveries(delivery) || !c.TwoDeliveriesLeft(delivery))
	return max(c.MaxDeliveries-int(delivery), 0), few
}

// MayHaveCrashed reports whether a message is on its last four deliveries, and the one before ended
// without a settlement, as it does when the process dies. noted is the last delivery that abandoned
// or deferred the message. Sessions count crashes instead.
func (c Config) MayHaveCrashed(delivery, noted uint32) bool {
	previousUnsettled := delivery > noted+1
	onLastFour := int64(delivery)+4 > int64(c.MaxDeliveries)
	return !c.Sessions && previousUnsettled && onLastFour
}

// lowOnDeliveries reports whether a message has spent half its deliveries, and more than two.
func (c Config) lowOnDeliveries(deliveries uint32) bool {
	return deliveries > 2 && 2*int(deliveries) >= c.MaxDeliveries
}

// delayAfter returns the delay before redelivery after the handler failed in the given delivery.
// The delays double, and add up to about Spread: half of it precedes the last delivery, a quarter
// the one before, and so on.
func (c Config) delayAfter(delivery uint32) time.Duration {
	halves := max(c.MaxDeliveries-int(max(delivery, 1)), 0)
	wait := time.Duration(0)
	if halves < 60 {
		wait = c.Spread >> halves
	}
	return max(wait, min(c.Spread, minDelay))
}
