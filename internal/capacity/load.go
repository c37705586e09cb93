package capacity

import (
	"cmp"
	"math"
	"time"
)

// A Tier is a Service Bus pricing tier.
type Tier string

// The tiers.
const (
	Standard Tier = "standard"
	Premium  Tier = "premium"
)

// A Load describes the traffic and the program that handles it. Outgoing, Claims, Handler, Hottest,
// Filters, WriteCharge and DisableReceiveAhead are optional; all other fields must be positive.
type Load struct {
	// Rate is the peak and Average the monthly mean, in messages per second.
	Rate, Average float64
	// Size is the body size in bytes. It is split across the documents, and each outgoing message
	// has the same size.
	Size int
	// Documents and Outgoing are counts per message.
	Documents, Outgoing int
	// Claims is true if messages are claimed before the handler runs.
	Claims bool
	// Store and Broker are round-trip latencies, and Handler is the handler's duration.
	Store, Broker, Handler time.Duration
	// CPU is the CPU time per message.
	CPU time.Duration
	// Slots and Cores are per replica.
	Slots int
	Cores float64
	// DisableReceiveAhead is true if a replica requests a message only for a free slot.
	DisableReceiveAhead bool
	Tier                Tier
	// Hottest is the fraction of messages that share the busiest partition key.
	Hottest float64
	// Keep is the retention of stored documents.
	Keep time.Duration
	// Fill is the target utilization of each resource, up to 1.
	Fill float64
	// Filters is the number of subscription filters evaluated per message.
	Filters int
	// WriteCharge is the RU charge for a 1 KB create. Zero means [DefaultWriteCharge].
	WriteCharge float64
}

// LargestContent returns the largest body, in bytes, that fits the queue and a document.
func (l Load) LargestContent() int {
	if l.Tier == Standard {
		return standardMessageBytes - headerBytes
	}
	return documentLimit - firstBytes
}

// SlotTime returns how long a message occupies a slot, including any time for which the slot waits
// for it. That wait disappears if enough messages are received ahead. Settlement needs no slot.
func (l Load) SlotTime() time.Duration {
	shared := l.creditTime() * time.Duration(l.Slots) / time.Duration(l.Slots+l.ahead())
	return max(l.runTime(), shared.Round(time.Microsecond))
}

// runTime returns the duration of the handler and its store calls. A claim adds a round trip.
func (l Load) runTime() time.Duration {
	if l.Claims {
		return l.Handler + 2*l.Store
	}
	return l.Handler + l.Store
}

// settleTime returns the duration of a settlement. Outgoing messages are sent first, together.
func (l Load) settleTime() time.Duration {
	if l.Outgoing > 0 {
		return 2 * l.Broker
	}
	return l.Broker
}

// creditTime returns how long a link credit takes per message: on average half of the receive call
// in flight, then delivery and the run, and at least two receive calls. Outgoing messages add a
// broker round trip.
func (l Load) creditTime() time.Duration {
	return max(l.Broker/2+l.settleTime()+l.runTime(), 2*l.Broker)
}

// ahead returns how many messages a saturated replica receives beyond one per slot.
func (l Load) ahead() int {
	cover := min(aheadRoundTrips*l.settleTime(), aheadHorizon)
	if l.DisableReceiveAhead || l.runTime()+cover <= l.creditTime() { // the worker sees no need for more
		return 0
	}
	return min(int(time.Duration(l.Slots)*cover/l.runTime()), maxAheadPerSlot*l.Slots, maxAheadBytes/l.Size)
}

// ReplicaRate returns the messages per second of a saturated replica, and the limiting resource.
func (l Load) ReplicaRate() (rate float64, by string) {
	slots, cpu := float64(l.Slots)/l.SlotTime().Seconds(), l.Cores/l.CPU.Seconds()
	if cpu < slots {
		return cpu, "processor"
	}
	return slots, "slots"
}

// separateRecord reports whether the inbox record is a separate document.
func (l Load) separateRecord() bool { return l.Claims || l.Outgoing > 0 }

// RequestUnits returns the charge for a new message. A claim costs a create and a replace, and an
// outbox a create and a delete.
func (l Load) RequestUnits() float64 {
	share, sent := l.Size/l.Documents, l.Outgoing*sentBytes
	units := l.writeCharge(share+firstBytes+sent) + float64(l.Documents-1)*l.writeCharge(share+documentBytes)
	if l.separateRecord() {
		units += l.writeCharge(recordBytes + sent)
	}
	if l.Claims {
		units += 2 * l.writeCharge(recordBytes)
	}
	if l.Outgoing > 0 {
		units += 2 * l.writeCharge(l.Outgoing*(l.Size+headerBytes))
	}
	return units
}

// writeCharge returns the charge for one write, with its size rounded up to whole kilobytes.
func (l Load) writeCharge(bytes int) float64 {
	return cmp.Or(l.WriteCharge, DefaultWriteCharge) + chargePerKB*(math.Max(1, math.Ceil(float64(bytes)/1024))-1)
}

// StoredBytes returns the storage used per message.
func (l Load) StoredBytes() float64 {
	bytes := l.Size + firstBytes + (l.Documents-1)*documentBytes
	if l.separateRecord() {
		bytes += recordBytes + 2*l.Outgoing*sentBytes // the first document repeats the record
	}
	return float64(bytes)
}

// credits returns the Standard tier credits per message: one per send, receive and filter.
func (l Load) credits() float64 { return float64(2 + l.Outgoing + l.Filters) }

// ingress returns the bytes sent to the namespace per message. Each send counts as at least 1 KB,
// the size in Microsoft's benchmark.
func (l Load) ingress() float64 {
	return float64(1+l.Outgoing) * float64(max(1000, l.Size+headerBytes))
}

// connections returns the AMQP connections per replica. The outbox uses a separate client.
func (l Load) connections() float64 {
	if l.Outgoing > 0 {
		return 2
	}
	return 1
}
