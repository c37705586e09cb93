package consumer

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/reason"
)

// maxHeaderTTL is the longest time to live that an AMQP header can state, about 50 days.
const maxHeaderTTL = math.MaxUint32 * time.Millisecond

// expiresAt returns when the time to live of m ends, or zero if it has none or does not say.
func expiresAt(m *azservicebus.ReceivedMessage) time.Time {
	// The SDK computes ExpiresAt from the header alone, even if that has no time to live.
	if m.ExpiresAt == nil || m.TimeToLive == nil || *m.TimeToLive <= 0 {
		return time.Time{}
	}
	if *m.TimeToLive < maxHeaderTTL {
		return *m.ExpiresAt
	}

	if raw := m.RawAMQPMessage; raw != nil && raw.Properties != nil {
		if at := raw.Properties.AbsoluteExpiryTime; at != nil && at.After(*m.ExpiresAt) {
			return *at
		}
	}
	return time.Time{}
}

// expired explains the dead letter of a message that Service Bus would otherwise have discarded. It
// uses Service Bus's own reason for an expiry, and not that of the last failure, because the
// message has not had all its retries and a late write may still commit it.
func (d *delivery) expired() *NotStarted {
	s := d.job.Status()
	detail := "The message's time to live was too short for another delivery. Reprocess it if it is still wanted. " +
		"Last result: " + s.Cause.String() + ". " + cmp.Or(s.Detail, d.note.Detail)
	return &NotStarted{Cause: s.Cause, Reason: reason.TTLExpired, Detail: strings.TrimSpace(detail)}
}
