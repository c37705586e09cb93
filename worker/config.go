package worker

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/internal/policy"
)

// Config configures a [Worker]. A zero field selects its default.
type Config struct {
	// Concurrency is the maximum number of messages handled and committed concurrently. The same
	// number again may be awaiting settlement. Defaults to 16.
	//
	// With 1, a worker without sessions runs and commits messages in the order of the queue, while
	// nothing fails. Later messages overtake one that is retried or delivered again. To keep that
	// order, it receives one message per round trip to Service Bus.
	Concurrency int

	// Sessions must be true if the queue requires sessions. Each session's messages are processed
	// strictly in order, and Concurrency limits the number of concurrent sessions.
	Sessions bool

	// SessionIdle is how long a session without messages is kept before another is accepted.
	// Defaults to 2s, or to half of LockDuration when that is less.
	SessionIdle time.Duration

	// StopSessions pauses a session when one of its messages is dead-lettered, until that dead
	// letter is reprocessed, resubmitted or discarded. Defaults to false.
	//
	// The worker then owns the session state. A session that has another program's state is held
	// and not processed, so clear such state before the worker takes over the queue.
	//
	// A session does not stop for a message that expires, makes the SDK panic, or loses its last
	// two deliveries in transit. No session stops if the entity forwards its dead letters. On a
	// partitioned entity, a session resumes if a peek misses its dead letter.
	StopSessions bool

	// SessionMaxCrashes dead-letters a session message once the process has died this many times
	// while decoding, handling or committing it. Service Bus does not count those deliveries. Only
	// a handler run that ends by itself resets the count. Counting costs two writes of the session
	// state per attempt, and is left out for a session that has another program's state. It must be
	// at least 2. Defaults to 0, which is off.
	//
	// With claims, the message waits for its lease to end after each crash. Under [AtMostOnce], a
	// crash that leaves a call in doubt dead-letters it as ClaimExpired after the first such wait.
	SessionMaxCrashes int

	// DisableReceiveAhead makes the worker receive only the messages that it can start at once. By
	// default, while messages finish quickly, it also holds those that it expects to start within a
	// few round trips to Service Bus. It does not affect sessions.
	//
	// Set it for a queue on which very slow messages follow runs of quick ones. Messages that were
	// received ahead stay with this worker while they wait for a slot, even if another replica is
	// idle, and a shutdown may cost each a delivery.
	DisableReceiveAhead bool

	// RateLimit is the maximum number of handler runs per second in this worker, including retries.
	// It allows no bursts. Defaults to 0, which is unlimited.
	RateLimit float64

	// LockDuration must match the queue's lock duration. If the broker reports a different lock for
	// a message, the worker uses the shorter of the two. Defaults to 60s.
	LockDuration time.Duration

	// MaxDeliveryCount must match the queue's maximum delivery count. Defaults to 10.
	//
	// Service Bus can dead-letter a healthy message as MaxDeliveryCountExceeded, which then only
	// needs to be reprocessed. Besides the restarts that [Unavailable] describes, the causes are:
	//
	//   - A process stops during the message's last delivery.
	//   - It is the only deferred message that waits for an outage, so it has to probe under a
	//     lock, and the worker restarts once for each of its deliveries, over several hours.
	//   - It lies between two messages that kill the process, or always arrives while a slow one of
	//     those is running.
	//   - It is to be rejected or ignored, and returns over a second after a message that waits for
	//     its claim and then kills the process.
	MaxDeliveryCount int

	// HandlerTimeout limits one handler call. The lock is renewed while it runs. Defaults to 2m.
	HandlerTimeout time.Duration

	// StoreTimeout limits one store call, even if the store ignores its context. A commit starts
	// only if the lock has at least this long left. Defaults to 10s or a quarter of LockDuration,
	// whichever is less.
	StoreTimeout time.Duration

	// LookFirst looks up the inbox record before the handler runs for every message, not only for
	// redeliveries. It costs one read per message, and keeps duplicates of committed messages from
	// reaching the handler's dependencies. Defaults to false.
	LookFirst bool
	// GroupCommit commits messages that contend for a document in one transaction. Without it,
	// messages that read and replace one document commit one per store round trip. With it, up to
	// 32 that are already waiting share a round trip, and each handler reads the previous one's
	// pending write. Runs stay serializable, and nothing is settled or sent before the commit.
	// Defaults to false.
	//
	// A handler may then read writes that are never committed, in which case its result is
	// discarded and it runs again. Enable it only if handlers make no external calls based on their
	// reads, and use an ETag only as a change's precondition: that of a pending document is a
	// placeholder. Intermediate versions never appear in the change feed.
	//
	// It gains little if handlers are slow or each reads another document, because the runs of a
	// group do not overlap and must begin within 50ms. A message commits alone if it uses [Patch],
	// [Delete], [Effects.SetVersion] or [Query], reads an expiring document without changing it, or
	// does not fit the batch. No groups form with sessions, claims or a container with unique keys.
	//
	// [New] fails unless the store is a [GroupStore]. A wrapper around one must implement that
	// interface itself, because groups bypass its Commit method.
	GroupCommit bool

	// DrainTimeout limits how long [Worker.Run] waits for in-flight messages during shutdown.
	// Unfinished messages are abandoned within two more seconds. Defaults to 25s.
	DrainTimeout time.Duration

	// Retry configures the retries of failed messages.
	Retry RetryConfig

	// Breaker configures how store outages are detected and probed.
	Breaker BreakerConfig

	// Watchdog configures how stalled receivers are detected.
	Watchdog WatchdogConfig

	// Outbox configures the sending of [Effects.Messages].
	Outbox OutboxConfig

	// Admission configures how a message's key, body and fingerprint are derived.
	Admission admission.Config

	// Manifest protects against changes of Admission that would apply a message twice. Setting
	// Program enables it, and every production worker should.
	Manifest ManifestConfig

	// Claim configures whether messages are claimed before the handler runs, as [AtMostOnce] does.
	// Defaults to no claims.
	Claim ClaimConfig

	// Program and Version identify the running program. They are stored in each inbox record and
	// set on each dead letter, because only that program's handler can interpret its messages.
	// Empty values are omitted.
	Program string
	Version string

	// ServerAddress is the broker's host name, for metrics and spans. It is omitted if empty.
	ServerAddress string

	// Logger receives the worker's logs. If nil, they are discarded.
	Logger *slog.Logger

	// Observer receives every event. It may be nil.
	Observer Observer

	// TracerProvider and MeterProvider enable tracing and metrics. Either may be nil.
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider
}

// RetryConfig configures retries within a delivery and the delays between deliveries.
type RetryConfig struct {
	// Attempts is the number of attempts per delivery, including the first. Defaults to 4.
	Attempts int

	// Base is the initial backoff, which doubles with each attempt. The actual delay is uniformly
	// random below the backoff (full jitter). Defaults to 500ms.
	Base time.Duration

	// Max caps the backoff. Defaults to 15s.
	Max time.Duration

	// HoldFor limits how long a message is held, with its lock renewed, while the store is
	// unavailable or its handler requests a later retry. The message is then abandoned. The limit
	// doubles with each delivery. Defaults to 10m.
	HoldFor time.Duration

	// Spread is the total delay across all deliveries of a message whose handler keeps failing.
	// Half of it precedes the last delivery, a quarter the one before, and so on. Defaults to 2h.
	Spread time.Duration

	// Defer hands long waits to the broker by deferring the message, instead of renewing its lock.
	// Enable it only when every replica supports it: other receivers never see a deferred message.
	// It has no effect with sessions or on partitioned entities. Defaults to false.
	//
	// Each deferral counts as a delivery, so a message keeps its lock for short waits and on its
	// last two deliveries. A worker with Defer off still processes the messages that were deferred
	// before.
	//
	// A deferred message that has spent half its deliveries waits before it probes an outage again,
	// by default for 4 to 30 minutes. It survives a burst of restarts that way, but may notice the
	// recovery that much later.
	Defer bool

	// MaxLocked is the number of messages or sessions that may wait under a lock. At this limit the
	// worker pauses receiving, because lock renewals count towards throttling. Defaults to 2000.
	MaxLocked int
}

// BreakerConfig configures the circuit breaker that pauses receiving during a store outage.
//
// A store may pass its probes and still reject a write, with status 400 for example. If another
// message commits, the rejected one is at fault, and is retried as after a handler error. If
// Failures messages are rejected and none commits, the store has an outage. On a quiet queue the
// worker cannot tell which it is, and takes these steps:
//
//  1. For five minutes it assumes an outage, and [Worker.Health] names the message.
//  2. Then it is ready again, and retries the message every five minutes. [Worker.Retries] lists
//     the message.
//  3. A day after its first failure, the message counts as at fault. It is dead-lettered within
//     about [RetryConfig.Spread].
type BreakerConfig struct {
	// Failures is the number of consecutive unavailable results that open the breaker. Defaults to
	// 5. When twice as many messages of a route fail in their handler without a commit in between,
	// the worker suspects a downstream outage.
	Failures int

	// ProbeBase is the initial backoff between store probes, which doubles with each probe. Delays
	// are jittered, but never shorter than the store's retry-after time. Defaults to 1s.
	ProbeBase time.Duration

	// ProbeMax caps the probe backoff. Defaults to 30s.
	ProbeMax time.Duration
}

// backoff has a floor, so some in-flight commits are already queued when the probe runs.
func (c BreakerConfig) backoff() backoff.Policy {
	return backoff.Policy{Base: c.ProbeBase, Max: c.ProbeMax, Floor: c.ProbeBase / 8}
}

// WatchdogConfig configures the detection of receivers that stall without an error.
type WatchdogConfig struct {
	// Silence is the timeout of one receive call. After an empty call the worker peeks at the
	// queue, which is the only way to detect a silently dropped connection. Defaults to 15s, so an
	// idle worker peeks four times a minute.
	Silence time.Duration

	// Stuck is how long a Service Bus client call may overrun its deadline before the worker stops
	// waiting for it. Defaults to 10s.
	Stuck time.Duration

	// NotReceiving is how long a message may stay in the queue while this worker receives nothing,
	// before the worker reports not ready. The time for which Retry.HoldFor lets another replica
	// hold the message is added. Defaults to HandlerTimeout plus two lock durations, since another
	// replica may process a message for that long, or to Silence if that is longer.
	//
	// An idle replica cannot tell another replica's locks from a stall, so it may report not ready
	// until a long outage ends. Retry.Defer keeps fewer messages locked.
	NotReceiving time.Duration

	// Deprecated: Use NotReceiving.
	Deaf time.Duration
}

// withDefaults returns a copy with defaults applied to the zero fields.
func (c Config) withDefaults() Config {
	c.Concurrency = cmp.Or(c.Concurrency, 16)
	c.LockDuration = cmp.Or(c.LockDuration, 60*time.Second)
	c.SessionIdle = cmp.Or(c.SessionIdle, min(2*time.Second, c.LockDuration/2))
	c.MaxDeliveryCount = cmp.Or(c.MaxDeliveryCount, 10)
	c.HandlerTimeout = cmp.Or(c.HandlerTimeout, 2*time.Minute)
	c.StoreTimeout = cmp.Or(c.StoreTimeout, min(10*time.Second, c.LockDuration/4))
	c.DrainTimeout = cmp.Or(c.DrainTimeout, 25*time.Second)

	c.Retry.Attempts = cmp.Or(c.Retry.Attempts, 4)
	c.Retry.Base = cmp.Or(c.Retry.Base, 500*time.Millisecond)
	c.Retry.Max = cmp.Or(c.Retry.Max, 15*time.Second)
	c.Retry.HoldFor = cmp.Or(c.Retry.HoldFor, 10*time.Minute)
	c.Retry.Spread = cmp.Or(c.Retry.Spread, 2*time.Hour)
	c.Retry.MaxLocked = cmp.Or(c.Retry.MaxLocked, 2000)

	c.Breaker.Failures = cmp.Or(c.Breaker.Failures, 5)
	c.Breaker.ProbeBase = cmp.Or(c.Breaker.ProbeBase, time.Second)
	c.Breaker.ProbeMax = cmp.Or(c.Breaker.ProbeMax, 30*time.Second)

	c.Watchdog.Silence = cmp.Or(c.Watchdog.Silence, 15*time.Second)
	c.Watchdog.Stuck = cmp.Or(c.Watchdog.Stuck, 10*time.Second)
	c.Watchdog.NotReceiving = cmp.Or(c.Watchdog.NotReceiving, c.Watchdog.Deaf,
		max(c.HandlerTimeout+2*c.LockDuration, c.Watchdog.Silence))

	c.Outbox.MaxMessageBytes = cmp.Or(c.Outbox.MaxMessageBytes, 256<<10)
	c.Outbox.SweepEvery = cmp.Or(c.Outbox.SweepEvery, time.Minute)
	c.Outbox.SweepAfter = cmp.Or(c.Outbox.SweepAfter, time.Minute)

	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}

	return c
}

// A FieldError reports an invalid field of [Config] or of a nested struct, by its Go name.
type FieldError = admission.FieldError

// Validate returns all configuration errors together, as [New] does. Each invalid field is reported
// as a [FieldError].
func (c Config) Validate() error { return c.withDefaults().validate() }

// validate returns all errors in c. Defaults must already be applied.
func (c Config) validate() error {
	var errs []error
	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			errs = append(errs, &FieldError{Field: field, Problem: fmt.Sprintf(format, args...)})
		}
	}

	check(c.Concurrency >= 1 && c.Concurrency <= 5000, "Concurrency",
		"concurrency is %d: it must be 1 to 5000, the batch limit of the Service Bus client", c.Concurrency)
	check(c.LockDuration >= time.Second && c.LockDuration <= 5*time.Minute, "LockDuration",
		"lock duration is %v: it must be at least 1s, to allow renewal, and at most 5m, the Service Bus limit",
		c.LockDuration)
	check(c.SessionIdle > 0 && c.SessionIdle <= c.LockDuration/2, "SessionIdle",
		"session idle is %v: it must be positive and at most half the lock duration of %v",
		c.SessionIdle, c.LockDuration)
	check(c.Sessions || !c.StopSessions, "StopSessions",
		"stopping a session at a dead letter requires sessions: set Sessions (SERVICEBUS_SESSIONS=true)")
	check(c.MaxDeliveryCount >= 1, "MaxDeliveryCount",
		"maximum delivery count is %d: it must be at least 1 and match the queue's setting",
		c.MaxDeliveryCount)

	check(c.HandlerTimeout > 0, "HandlerTimeout", "handler timeout is %v: it must be positive", c.HandlerTimeout)
	check(c.StoreTimeout > 0 && c.StoreTimeout <= c.LockDuration/2, "StoreTimeout",
		"store timeout is %v: it must be positive and at most half the lock duration of %v, so that a commit ends "+
			"before the lock expires",
		c.StoreTimeout, c.LockDuration)
	check(c.DrainTimeout > 0, "DrainTimeout", "drain timeout is %v: it must be positive", c.DrainTimeout)

	check(c.Retry.Attempts >= 1, "Retry.Attempts",
		"retry attempts is %d: it must be at least 1, because it includes the first attempt", c.Retry.Attempts)
	check(c.Retry.Base > 0 && c.Retry.Max >= c.Retry.Base, "Retry.Base",
		"retry backoff is %v to %v: the base must be positive and must not exceed the maximum",
		c.Retry.Base, c.Retry.Max)
	check(c.Retry.HoldFor > 0 && c.Retry.HoldFor <= policy.MaxHold, "Retry.HoldFor",
		"retry hold is %v: it must be positive and at most %v", c.Retry.HoldFor, policy.MaxHold)
	check(c.Retry.Spread > 0 && c.Retry.Spread <= policy.MaxHold, "Retry.Spread",
		"retry spread is %v: it must be positive and at most %v", c.Retry.Spread, policy.MaxHold)
	check(c.Retry.MaxLocked >= 1, "Retry.MaxLocked", "retry max locked is %d: it must be at least 1", c.Retry.MaxLocked)
	check(c.RateLimit == 0 || c.RateLimit >= 0.001 && c.RateLimit <= 1e6, "RateLimit",
		"rate limit is %v: use 0.001 to 1000000 handler runs per second, or 0 for no limit", c.RateLimit)
	check(c.SessionMaxCrashes == 0 || c.SessionMaxCrashes >= 2, "SessionMaxCrashes",
		"session max crashes is %d: use 0 for off, or at least 2, because a first crash may be another message's fault",
		c.SessionMaxCrashes)

	check(c.Breaker.Failures >= 1, "Breaker.Failures",
		"breaker failure threshold is %d: it must be at least 1", c.Breaker.Failures)
	check(c.Breaker.ProbeBase > 0 && c.Breaker.ProbeMax >= c.Breaker.ProbeBase, "Breaker.ProbeBase",
		"breaker probe backoff is %v to %v: the base must be positive and must not exceed the maximum",
		c.Breaker.ProbeBase, c.Breaker.ProbeMax)

	lease := c.Claim.Lease
	check(lease == 0 || lease >= 3*c.StoreTimeout && lease <= policy.MaxHold && lease%time.Second == 0, "Claim.Lease",
		"claim lease is %v: it must be whole seconds, at least three times the store timeout of %v (to survive a "+
			"failed renewal), and at most %v",
		lease, c.StoreTimeout, policy.MaxHold)
	check(c.Claim.OnExpired == TakeOver || c.Claim.Lease != 0, "Claim.Lease",
		"a claim policy is set without a claim lease: set Claim.Lease to enable claims")
	check(c.Claim.OnExpired == TakeOver || c.Claim.OnExpired.needsFinding(), "Claim.OnExpired",
		"claim policy is %d: use AtMostOnce(), TakeOver or Intervene", c.Claim.OnExpired)

	check(c.Watchdog.Silence >= time.Second, "Watchdog.Silence",
		"watchdog silence is %v: it must be at least 1s, because each empty receive costs a peek",
		c.Watchdog.Silence)
	check(c.Watchdog.Stuck > 0, "Watchdog.Stuck", "watchdog stuck is %v: it must be positive", c.Watchdog.Stuck)
	check(c.Watchdog.NotReceiving >= c.Watchdog.Silence, "Watchdog.NotReceiving",
		"watchdog not-receiving limit is %v: it must be at least the watchdog silence of %v",
		c.Watchdog.NotReceiving, c.Watchdog.Silence)

	c.Outbox.validate(check)
	return errors.Join(append(errs, c.Admission.Validate())...)
}
