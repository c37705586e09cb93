// Package capacity estimates resources, bottleneck and cost for a message rate, for the capacity
// command. All functions are pure.
//
// Below, handler, store and broker are the mean durations of a handler's work, a store request and
// a round trip to Service Bus. The other inputs are fields of [Load]. Each constant is declared in
// limits.go or plan.go, with its source.
//
// # Replicas
//
// A slot is one of the messages that a replica runs at a time. A link credit is its permission to
// receive one message. Settlement needs neither.
//
//	run              = handler + store; a claim adds one store
//	settlement       = broker; outgoing messages add one broker
//	link credit time = max(broker/2 + run + settlement, 2 × broker)
//	received ahead   = slots × min(aheadRoundTrips × settlement, aheadHorizon) / run
//	slot time        = max(run, link credit time × slots / (slots + received ahead))
//	busy slots       = rate × slot time (Little's law)
//	rate per replica = min(slots / slot time, cores / CPU per message)
//	replicas         = rate / (rate per replica × fill), split evenly across queues
//
// The number received ahead is rounded down, and bounded by maxAheadPerSlot and maxAheadBytes. It
// is zero with [Load.DisableReceiveAhead], which is also the way to model messages that the worker
// never receives ahead.
//
// After a sudden peak, the scaler takes one step of [NextReplicas] every [PollInterval], and a new
// replica needs replicaStart until its first message.
//
// # Service Bus
//
//	Standard credits = rate × (2 + outgoing + filters)
//	Premium ingress  = rate × (1 + outgoing) × max(1 KB, size + headerBytes)
//
// Other users of the namespace add their own.
//
// # Cosmos DB
//
// A message costs one write for each document, one for a separate inbox record, two for a claim and
// two for an outbox. A write costs [Load.WriteCharge], plus chargePerKB for each KB after the
// first. With h for [Load.Hottest]:
//
//	autoscale maximum = rate × RU per message × (h × partitions + 1 − h) / fill
//	storage           = average rate × retention × bytes per message
//
// The maximum is at least unitsPerGigabyte for each GB stored. There are enough physical partitions
// for the throughput, for the storage, and for the hottest key together with its partition's share
// of the other keys. [Load.StoredBytes] adds the overhead of each document and record to the body.
//
// # Omissions
//
// The model omits duplicates, retries, a handler's reads and their validation, read regions, the
// size of the queue, and the outbox sweep, which is one query per physical partition, replica and
// minute. It also omits sessions, which process one message at a time and each add an accept and a
// close.
//
// # Accuracy
//
// Tests in testenv/bench compare the model with the worker on the emulators, in simulated time:
//
//   - The number and size of writes agree within 1%. The emulator's charges use the same formula,
//     so this says nothing about Azure's.
//   - Storage agrees within 3%.
//   - The rate of a replica with 4 to 24 slots agrees within 10%. Without receiving ahead, the
//     prediction may be up to 25% too low.
//
// The throttling tests of package worker show that one or ten replicas, with or without claims,
// come within 10% of the rate that a throttled store allows.
//
// Tests in worker/internal/breaker compare the model with a simulated fleet:
//
//   - The rate of 20 to 3,000 replicas agrees within 6%, or within 12% at the bound of six messages
//     per slot.
//   - Slot utilization and the rate with a hot key agree within 5%. That fleet has no pacer, so its
//     hot key shows only the rate that a partition can sustain.
//   - Scaling out from zero agrees within one poll, and its backlog within 25%.
package capacity
