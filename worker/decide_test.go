package worker

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecide(t *testing.T) {
	first := func(f facts) facts {
		f.deliveries = 1
		f.maxDeliveries = 10
		return f
	}

	last := func(f facts) facts {
		f.deliveries = 10
		f.maxDeliveries = 10
		return f
	}

	unknown := func(f facts) facts {
		f.deliveries = 0
		f.maxDeliveries = 1
		return f
	}

	tests := []struct {
		name  string
		facts facts
		want  action
	}{
		{"committed", first(facts{cause: CauseCommitted}), complete},
		{"committed during shutdown", last(facts{cause: CauseCommitted, stopping: true}), complete},
		{"lock lost after the commit", first(facts{cause: CauseCommitted, lockLost: true}), leave},
		{"lock lost before the commit", first(facts{cause: CauseLockLost}), leave},
		{"not admitted, lock lost", first(facts{cause: CauseRefused, lockLost: true}), leave},

		{"not admitted", first(facts{cause: CauseRefused}), deadLetter},
		{"rejected by the handler", first(facts{cause: CauseRejected}), deadLetter},
		{"conflict", first(facts{cause: CauseConflict}), deadLetter},
		{"unstorable", first(facts{cause: CauseUnstorable}), deadLetter},
		{"invalid effects", first(facts{cause: CauseInvalidEffects, triesLeft: true}), deadLetter},
		{"not admitted during shutdown", unknown(facts{cause: CauseRefused, stopping: true}), deadLetter},

		{"handler error", first(facts{cause: CauseHandlerError, triesLeft: true}), retry},
		{"handler error on the last delivery", last(facts{cause: CauseHandlerError, triesLeft: true}), retry},
		{"attempts exhausted", first(facts{cause: CauseHandlerError}), delay},
		{"attempts exhausted, after the delay", first(facts{cause: CauseHandlerError, delayed: true}), abandon},
		{"no delay on the last delivery", last(facts{cause: CauseHandlerError}), deadLetter},
		{"downstream outage", first(facts{cause: CauseHandlerOutage, holdLeft: true}), retry},
		{
			"downstream outage, penultimate delivery",
			facts{cause: CauseHandlerOutage, deliveries: 9, maxDeliveries: 10},
			retry,
		},
		{"downstream outage, last delivery, shutdown", last(facts{cause: CauseHandlerOutage, stopping: true}), leave},
		{"attempts exhausted on the last delivery", last(facts{cause: CauseHandlerError}), deadLetter},
		{
			"handler error during shutdown",
			first(facts{cause: CauseHandlerError, triesLeft: true, stopping: true}),
			abandon,
		},
		{
			"panic, last delivery, shutdown",
			last(facts{cause: CauseHandlerPanic, triesLeft: true, stopping: true}),
			deadLetter,
		},
		{"unknown delivery count is not the last", unknown(facts{cause: CauseHandlerError, delayed: true}), abandon},
		{"panic", first(facts{cause: CauseHandlerPanic, triesLeft: true}), retry},
		{"timeout", first(facts{cause: CauseHandlerTimeout, triesLeft: true}), delay},
		{
			"timeout, handler still running",
			first(facts{cause: CauseHandlerTimeout, triesLeft: true, delayed: true}),
			abandon,
		},
		{"timeout on the last delivery", last(facts{cause: CauseHandlerTimeout, triesLeft: true}), deadLetter},
		{"uncertain", first(facts{cause: CauseUncertain, triesLeft: true}), retry},
		{"uncertain on the last delivery", last(facts{cause: CauseUncertain}), deadLetter},

		{"RetryAfter", first(facts{cause: CauseRetryLater, holdLeft: true}), retry},
		{"RetryAfter, hold expired", first(facts{cause: CauseRetryLater}), abandon},
		{"RetryAfter on the last delivery", last(facts{cause: CauseRetryLater}), deadLetter},
		{"RetryAfter during shutdown", first(facts{cause: CauseRetryLater, holdLeft: true, stopping: true}), abandon},
		{"RetryAfter, last delivery, shutdown", last(facts{cause: CauseRetryLater, stopping: true}), leave},

		{"store outage", first(facts{cause: CauseUnavailable, holdLeft: true}), hold},
		{"store outage, hold expired", first(facts{cause: CauseUnavailable}), abandon},
		{"store outage, penultimate delivery", facts{cause: CauseUnavailable, deliveries: 9, maxDeliveries: 10}, hold},
		{
			"store outage, two deliveries left",
			facts{cause: CauseUnavailable, deliveries: 8, maxDeliveries: 10},
			abandon,
		},
		{"store outage, last delivery", last(facts{cause: CauseUnavailable}), hold},
		{"store outage, unknown delivery count", unknown(facts{cause: CauseUnavailable}), hold},
		{"store outage, shutdown", first(facts{cause: CauseUnavailable, holdLeft: true, stopping: true}), abandon},
		{
			"store outage, last delivery, shutdown",
			last(facts{cause: CauseUnavailable, holdLeft: true, stopping: true}),
			leave,
		},
		{"store misconfigured", last(facts{cause: CauseMisconfigured, holdLeft: true}), hold},
		{"lock too short", first(facts{cause: CauseLockTooShort}), abandon},
		{"lock too short on the last delivery", last(facts{cause: CauseLockTooShort}), leave},
		{"interrupted", first(facts{cause: CauseStopped, stopping: true}), abandon},
		{"interrupted on the last delivery", last(facts{cause: CauseStopped, stopping: true}), leave},
		{"claimed elsewhere", last(facts{cause: CauseInProgress, holdLeft: true}), retry},
		{"claimed elsewhere, hold expired", first(facts{cause: CauseInProgress}), abandon},
		{"claimed elsewhere, last delivery", last(facts{cause: CauseInProgress, triesLeft: true}), leave},
		{"claim in doubt", first(facts{cause: CauseClaimExpired, triesLeft: true, holdLeft: true}), deadLetter},
		{
			"a claim result is retried in place",
			first(facts{cause: CauseUncertain, pinned: true, spreadLeft: true}),
			retry,
		},
		{
			"a claim result is not held longer on later deliveries",
			first(facts{cause: CauseUncertain, pinned: true, holdLeft: true}),
			deadLetter,
		},
		{
			"a claim result is dead-lettered after the spread",
			first(facts{cause: CauseUncertain, pinned: true}),
			deadLetter,
		},
		{"a claim result outlasts a store outage", first(facts{cause: CauseUnavailable, pinned: true}), hold},
		{"no cause", first(facts{}), leave},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, decide(tt.facts)) })
	}
}

func TestDecide_Invariants(t *testing.T) {
	for f := range allFacts() {
		a := decide(f)
		name := fmt.Sprintf("%+v gives %v", f, a)
		if a == complete {
			require.Contains(t, []Cause{CauseCommitted, CauseIgnored}, f.cause, "completed without a judgement: "+name)
		}

		if f.lockLost {
			require.Equal(t, leave, a, "settled without a lock: "+name)
		}

		if f.stopping {
			require.NotContains(t, []action{retry, hold, delay}, a, "waits during shutdown: "+name)
		}

		switch f.cause {
		case CauseUnavailable, CauseMisconfigured, CauseHandlerOutage, CauseStopped, CauseInProgress,
			CauseLockTooShort, CauseLockLost:
			require.NotEqual(t, deadLetter, a, "dead-lettered for an external cause: "+name)
		}

		if a == abandon {
			require.False(t, f.last(), "abandoned to be dead-lettered by the broker: "+name)
		}

		if a == delay {
			require.False(t, f.delayed || f.last(), "delayed twice or on the last delivery: "+name)
		}

		if a == retry && f.cause != CauseHandlerOutage {
			require.True(t, f.triesLeft || f.holdLeft || f.spreadLeft, "unbounded retry: "+name)
		}
	}
}

// allFacts yields every combination of facts, including out-of-range causes.
func allFacts() func(func(facts) bool) {
	return func(yield func(facts) bool) {
		for cause := Cause(-1); cause <= CauseHandlerOutage+1; cause++ {
			for bits := range 128 {
				for _, d := range []uint32{0, 1, 8, 9, 10, 11} {
					f := facts{
						cause:         cause,
						lockLost:      bits&1 > 0,
						stopping:      bits&2 > 0,
						triesLeft:     bits&4 > 0,
						holdLeft:      bits&8 > 0,
						delayed:       bits&16 > 0,
						deliveries:    d,
						maxDeliveries: 10,
						pinned:        bits&32 > 0,
						spreadLeft:    bits&64 > 0,
					}

					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

func TestCause_NamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	for c := CauseCommitted; c <= CauseHandlerOutage; c++ {
		require.NotEqual(t, "unknown", c.String())
		require.False(t, seen[c.String()], c.String())
		seen[c.String()] = true
	}
	require.Equal(t, "unknown", (CauseHandlerOutage + 1).String())
}
