package policy

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/worker/internal/waitlist"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// testConfig has a spread that halves evenly: 2 s after the first delivery, 512 s after the ninth.
func testConfig() Config {
	return Config{
		Attempts:      4,
		Backoff:       backoff.Policy{Base: time.Second, Max: 15 * time.Second},
		HoldFor:       10 * time.Minute,
		Spread:        1024 * time.Second,
		MaxDeliveries: 10,
	}
}

func TestNext_PlansActionAndWait(t *testing.T) {
	reported := waitlist.Note{Diagnosis: waitlist.Outage, Dependency: "payments", FirstFailure: now}
	suspected := waitlist.Note{
		Diagnosis:    waitlist.Outage,
		FirstFailure: now.Add(-waitlist.MaxSuspectedOutage + time.Minute),
	}
	failingFor := func(d time.Duration) waitlist.Note { return waitlist.Note{FirstFailure: now.Add(-d)} }

	for _, tt := range []struct {
		name     string
		sessions bool
		facts    Facts
		want     Plan
	}{
		{
			name:  "the backoff doubles with each pass",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 1, Passes: 3, Jitter: 0.5},
			want:  Plan{Retry, 2*time.Second + 1},
		},
		{
			name:  "the store's hint overrides a shorter backoff",
			facts: Facts{Cause: CauseUnavailable, Deliveries: 1, Passes: 1, RetryAfter: time.Minute},
			want:  Plan{Hold, time.Minute},
		},
		{
			name:  "a failing message waits its share of the spread",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 3, Passes: 4},
			want:  Plan{Delay, 8 * time.Second},
		},
		{
			name:  "that wait is deferred if possible",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 3, Passes: 4, Deferrable: true},
			want:  Plan{Defer, 8 * time.Second},
		},
		{
			name:  "the last deferral includes the next delivery's wait",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 8, Passes: 4, Deferrable: true},
			want:  Plan{Defer, 768 * time.Second},
		},
		{
			name: "which that delivery then skips",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 9, Passes: 4, Deferrable: true, WasDeferred: true,
				Note: waitlist.Note{FirstFailure: now.Add(-time.Hour)},
			},
			want: Plan{Delay, 0},
		},
		{
			name:  "with many parked, short waits are deferred too",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 1, Passes: 1, Deferrable: true, ManyParked: true},
			want:  Plan{Defer, 2 * time.Second},
		},
		{
			name: "a message is not deferred beyond its expiry",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 3, Passes: 4, Deferrable: true, Expires: now.Add(expiryMargin),
				Note: failingFor(time.Minute),
			},
			want: Plan{Retry, time.Minute},
		},
		{
			name:  "it is dead-lettered if it fails after that",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 3, Passes: 4, Expires: now},
			want:  Plan{Expire, 0},
		},
		{
			name:  "or cannot run again in this delivery",
			facts: Facts{Cause: CauseHandlerTimeout, Deliveries: 1, Hung: true, Expires: now.Add(time.Minute)},
			want:  Plan{Expire, 0},
		},
		{
			name:  "an expired message waits for another worker's claim",
			facts: Facts{Cause: CauseInProgress, Deliveries: 1, Passes: 1, RetryAfter: time.Minute, Expires: now},
			want:  Plan{Retry, time.Minute},
		},
		{
			name:  "and for a renewal",
			facts: Facts{Cause: CauseLockTooShort, Deliveries: 1, Passes: 1, Jitter: 0.5, Expires: now},
			want:  Plan{Retry, time.Second/2 + 1},
		},
		{
			name:  "shutdown does not leave a message under a lock that may outlast it",
			facts: Facts{Cause: CauseUnavailable, Deliveries: 5, Stopping: true, Expires: now.Add(6 * time.Minute)},
			want:  Plan{Abandon, 0},
		},
		{
			name: "with many parked, a last delivery is not prolonged",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 10, Passes: 4, ManyParked: true,
				Note: waitlist.Note{FirstFailure: now.Add(-time.Minute)},
			},
			want: Plan{DeadLetter, 1},
		},
		{
			name:  "a long RetryAfter gets the rest of the delivery",
			facts: Facts{Cause: CauseRetryLater, Deliveries: 1, RetryAfter: time.Hour},
			want:  Plan{Retry, 10*time.Minute - 1},
		},
		{
			name:  "or is deferred in full",
			facts: Facts{Cause: CauseRetryLater, Deliveries: 1, RetryAfter: time.Hour, Deferrable: true},
			want:  Plan{Defer, time.Hour},
		},
		{
			name:  "a reported outage is deferred until a probe succeeds",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 1, Note: reported, Deferrable: true},
			want:  Plan{Defer, MaxHold},
		},
		{
			name:  "the probe keeps its lock",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 1, Note: reported, Deferrable: true, Probe: true},
			want:  Plan{Retry, 10 * time.Minute},
		},
		{
			name:  "a suspected outage is deferred no longer than it is believed",
			facts: Facts{Cause: CauseHandlerTimeout, Deliveries: 1, Note: suspected, Deferrable: true},
			want:  Plan{Defer, time.Minute},
		},
		{
			name: "shutdown defers for the rest of a wait",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 2, Stopping: true, Deferrable: true,
				Note: waitlist.Note{Due: now.Add(time.Minute)},
			},
			want: Plan{Defer, time.Minute},
		},
		{
			name:  "a message that a recovery did not help keeps its lock",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 2, Note: reported, Deferrable: true, WasDeferred: true},
			want:  Plan{Retry, 10 * time.Minute},
		},
		{
			name: "unless many are parked",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 2, Note: reported,
				Deferrable: true, WasDeferred: true, ManyParked: true,
			},
			want: Plan{Defer, MaxHold},
		},
		{
			name: "and the message has deliveries to spare",
			facts: Facts{
				Cause: CauseHandlerError, Deliveries: 5, Note: reported,
				Deferrable: true, WasDeferred: true, ManyParked: true,
			},
			want: Plan{Retry, 10 * time.Minute},
		},
		{
			name:  "a last delivery that came early goes on retrying",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 10, Passes: 4, Note: failingFor(time.Minute)},
			want:  Plan{Retry, time.Minute},
		},
		{
			name:  "until the spread has passed",
			facts: Facts{Cause: CauseHandlerTimeout, Deliveries: 10, Passes: 1, Note: failingFor(1000 * time.Second)},
			want:  Plan{Retry, 22 * time.Second},
		},
		{
			name:  "and is then dead-lettered",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 10, Passes: 4, Note: failingFor(1022 * time.Second)},
			want:  Plan{DeadLetter, 1},
		},
		{
			name:  "a write that has long failed is retried rarely",
			facts: Facts{Cause: CauseUnavailable, Deliveries: 1, FaultUnclear: true},
			want:  Plan{Retry, 5 * time.Minute},
		},
		{
			name:  "shutdown leaves a waiting message that is low on deliveries",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 5, Note: reported, Stopping: true},
			want:  Plan{Leave, 0},
		},
		{
			name:  "or whose deliveries restarts have spent",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 9, Note: failingFor(time.Minute), Stopping: true},
			want:  Plan{Leave, 0},
		},
		{
			name:  "but abandons one that has failed all along",
			facts: Facts{Cause: CauseHandlerError, Deliveries: 9, Note: failingFor(time.Hour), Stopping: true},
			want:  Plan{Abandon, 0},
		},
		{
			name:  "shutdown leaves a message that is low on deliveries",
			facts: Facts{Cause: CauseUnavailable, Deliveries: 5, Stopping: true},
			want:  Plan{Leave, 0},
		},
		{
			name:     "shutdown returns a waiting session without spending a delivery",
			sessions: true,
			facts:    Facts{Cause: CauseHandlerError, Deliveries: 1, Stopping: true},
			want:     Plan{Leave, 0},
		},
		{
			name:     "but abandons a message whose handler it interrupted",
			sessions: true,
			facts:    Facts{Cause: CauseStopped, Runs: 1, Deliveries: 1, Stopping: true},
			want:     Plan{Abandon, 0},
		},
		{
			name:     "and spends no delivery of one that has not run",
			sessions: true,
			facts:    Facts{Cause: CauseStopped, Deliveries: 1, Stopping: true},
			want:     Plan{Leave, 0},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := testConfig()
			c.Sessions = tt.sessions
			tt.facts.Now = now
			tt.facts.HeldSince = now

			require.Equal(t, tt.want, c.Next(tt.facts))
		})
	}
}

func TestNext_Invariants(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	chosen := map[Action]bool{}

	for range 100_000 {
		c := testConfig()
		c.Sessions = random.IntN(4) == 0
		f := randomFacts(random)
		p := c.Next(f)
		chosen[p.Action] = true

		if rule := brokenRule(c, f, p); rule != "" {
			t.Fatalf("%s: %+v gives %+v", rule, f, p)
		}
	}

	require.Len(t, chosen, int(Expire)+1, "the facts reach every action")
}

// brokenRule returns the rule that a plan breaks, or "".
func brokenRule(c Config, f Facts, p Plan) string {
	waits := p.Action == Retry || p.Action == Hold || p.Action == Delay
	outage := f.Cause.MayBeDownstream() && f.Note.Diagnosis == waitlist.Outage
	returned := p.Action == Abandon || p.Action == Delay || p.Action == Defer ||
		p.Action == Leave && !f.LockLost && f.Cause != CauseLockLost

	switch {
	case p != c.Next(f):
		return "the same facts give another plan"
	case p.Wait < 0 || p.Wait > MaxHold:
		return "the wait is out of range"
	case (p.Action == Complete) != (f.Cause.Ended() && !f.LockLost):
		return "exactly the committed and ignored messages are completed"
	case f.LockLost && p.Action != Leave:
		return "settled without a lock"
	case f.Stopping && waits && (p.Action != Hold || !f.Claimed):
		return "waits during shutdown"
	case outage && p.Action == DeadLetter:
		return "dead-lettered during a downstream outage"
	case p.Action == Expire && (f.Expires.IsZero() || f.Expires.After(f.Now.Add(expiryMargin))):
		return "expired with time to spare"
	case p.Action == Expire && !f.Stopping && (outage || f.Cause == CauseUnavailable || f.Cause == CauseInProgress):
		return "expired although it could wait"
	case returned && !f.Expires.IsZero() && f.Now.Add(p.Wait+expiryMargin).After(f.Expires):
		return "returned too late to be received again"
	case p.Action != Defer:
		return ""
	case !f.Deferrable || !c.TwoDeliveriesLeft(f.Deliveries):
		return "deferred although it may not come back"
	case p.Wait < c.delayAfter(f.Deliveries):
		return "a deferral spends a delivery on less than its share"
	}
	return ""
}

func randomFacts(random *rand.Rand) Facts {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	span := func() time.Duration { return time.Second << random.IntN(18) }

	f := Facts{
		Cause:        Cause(random.IntN(int(CauseHandlerOutage) + 1)),
		Passes:       1 + random.IntN(6),
		Runs:         random.IntN(10),
		Claimed:      oneIn(4),
		Hung:         oneIn(8),
		Deliveries:   random.Uint32N(12),
		HeldSince:    now.Add(-span()),
		Note:         waitlist.Note{Due: now.Add(span()/2 - span()), FirstFailure: now.Add(-span())},
		Deferrable:   oneIn(2),
		WasDeferred:  oneIn(4),
		Delayed:      oneIn(4),
		Probe:        oneIn(4),
		FaultUnclear: oneIn(8),
		LockLost:     oneIn(10),
		Stopping:     oneIn(4),
		ManyParked:   oneIn(4),
		Now:          now,
		Jitter:       random.Float64(),
	}

	if oneIn(2) {
		f.RetryAfter = span()
	}
	if oneIn(2) {
		f.Expires = now.Add(span() - span()/4)
	}
	if oneIn(3) {
		f.Note.Diagnosis = waitlist.Outage
	}
	if oneIn(3) {
		f.Note.Dependency = "payments"
	}
	return f
}

func TestNext_ExpiredMessageOutlastsAFewLostRaces(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	c := Config{Attempts: 3, MaxDeliveries: 10, HoldFor: time.Minute, Spread: time.Hour}
	f := Facts{Cause: CauseStateMoved, Deliveries: 1, Passes: 30, Now: now}
	f.HeldSince = now.Add(-MaxHold)
	f.Expires = f.HeldSince

	f.Runs = 3
	require.Equal(t, Retry, c.Next(f).Action)

	f.Runs = contendedRuns
	require.Equal(t, Expire, c.Next(f).Action)
}
