package policy

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecide_ChoosesAction(t *testing.T) {
	first := func(s situation) situation {
		s.deliveries = 1
		s.maxDeliveries = 10
		return s
	}

	last := func(s situation) situation {
		s.deliveries = 10
		s.maxDeliveries = 10
		return s
	}

	unknown := func(s situation) situation {
		s.deliveries = 0
		s.maxDeliveries = 1
		return s
	}

	tests := []struct {
		name      string
		situation situation
		want      Action
	}{
		{"committed", first(situation{cause: CauseCommitted}), Complete},
		{"committed during shutdown", last(situation{cause: CauseCommitted, stopping: true}), Complete},
		{"lock lost after the commit", first(situation{cause: CauseCommitted, lockLost: true}), Leave},
		{"lock lost before the commit", first(situation{cause: CauseLockLost}), Leave},
		{"not admitted, lock lost", first(situation{cause: CauseRefused, lockLost: true}), Leave},

		{"not admitted", first(situation{cause: CauseRefused}), DeadLetter},
		{"rejected by the handler", first(situation{cause: CauseRejected}), DeadLetter},
		{"conflict", first(situation{cause: CauseConflict}), DeadLetter},
		{"unstorable", first(situation{cause: CauseUnstorable}), DeadLetter},
		{"invalid effects", first(situation{cause: CauseInvalidEffects, triesLeft: true}), DeadLetter},
		{"not admitted during shutdown", unknown(situation{cause: CauseRefused, stopping: true}), DeadLetter},

		{"handler error", first(situation{cause: CauseHandlerError, triesLeft: true}), Retry},
		{"handler error on the last delivery", last(situation{cause: CauseHandlerError, triesLeft: true}), Retry},
		{"attempts exhausted", first(situation{cause: CauseHandlerError}), Delay},
		{"attempts exhausted, after the delay", first(situation{cause: CauseHandlerError, delayed: true}), Abandon},
		{"no delay on the last delivery", last(situation{cause: CauseHandlerError}), DeadLetter},
		{"downstream outage", first(situation{cause: CauseHandlerOutage, holdLeft: true}), Retry},
		{
			"downstream outage, penultimate delivery",
			situation{cause: CauseHandlerOutage, deliveries: 9, maxDeliveries: 10},
			Retry,
		},
		{
			"downstream outage, last delivery, shutdown",
			last(situation{cause: CauseHandlerOutage, stopping: true}),
			Leave,
		},
		{"attempts exhausted on the last delivery", last(situation{cause: CauseHandlerError}), DeadLetter},
		{
			"handler error during shutdown",
			first(situation{cause: CauseHandlerError, triesLeft: true, stopping: true}),
			Abandon,
		},
		{
			"panic, last delivery, shutdown",
			last(situation{cause: CauseHandlerPanic, triesLeft: true, stopping: true}),
			DeadLetter,
		},
		{
			"unknown delivery count is not the last",
			unknown(situation{cause: CauseHandlerError, delayed: true}),
			Abandon,
		},
		{"panic", first(situation{cause: CauseHandlerPanic, triesLeft: true}), Retry},
		{"timeout", first(situation{cause: CauseHandlerTimeout, triesLeft: true}), Delay},
		{
			"timeout, handler still running",
			first(situation{cause: CauseHandlerTimeout, triesLeft: true, delayed: true}),
			Abandon,
		},
		{"timeout on the last delivery", last(situation{cause: CauseHandlerTimeout, triesLeft: true}), DeadLetter},
		{"uncertain", first(situation{cause: CauseUncertain, triesLeft: true}), Retry},
		{"uncertain on the last delivery", last(situation{cause: CauseUncertain}), DeadLetter},

		{"RetryAfter", first(situation{cause: CauseRetryLater, holdLeft: true}), Retry},
		{"RetryAfter, hold expired", first(situation{cause: CauseRetryLater}), Abandon},
		{"RetryAfter on the last delivery", last(situation{cause: CauseRetryLater}), DeadLetter},
		{
			"RetryAfter during shutdown",
			first(situation{cause: CauseRetryLater, holdLeft: true, stopping: true}),
			Abandon,
		},
		{"RetryAfter, last delivery, shutdown", last(situation{cause: CauseRetryLater, stopping: true}), Leave},

		{"store outage", first(situation{cause: CauseUnavailable, holdLeft: true}), Hold},
		{"store outage, hold expired", first(situation{cause: CauseUnavailable}), Abandon},
		{
			"store outage, penultimate delivery",
			situation{cause: CauseUnavailable, deliveries: 9, maxDeliveries: 10},
			Hold,
		},
		{
			"store outage, two deliveries left",
			situation{cause: CauseUnavailable, deliveries: 8, maxDeliveries: 10},
			Abandon,
		},
		{"store outage, last delivery", last(situation{cause: CauseUnavailable}), Hold},
		{"store outage, unknown delivery count", unknown(situation{cause: CauseUnavailable}), Hold},
		{"store outage, shutdown", first(situation{cause: CauseUnavailable, holdLeft: true, stopping: true}), Abandon},
		{
			"store outage, last delivery, shutdown",
			last(situation{cause: CauseUnavailable, holdLeft: true, stopping: true}),
			Leave,
		},
		{"store misconfigured", last(situation{cause: CauseMisconfigured, holdLeft: true}), Hold},
		{"lock too short", first(situation{cause: CauseLockTooShort}), Abandon},
		{"lock too short on the last delivery", last(situation{cause: CauseLockTooShort}), Leave},
		{"claim, outage, shutdown", first(situation{cause: CauseUnavailable, claimed: true, stopping: true}), Hold},
		{"interrupted", first(situation{cause: CauseStopped, stopping: true}), Abandon},
		{"interrupted on the last delivery", last(situation{cause: CauseStopped, stopping: true}), Leave},
		{"claimed elsewhere", last(situation{cause: CauseInProgress, holdLeft: true}), Retry},
		{"claimed elsewhere, hold expired", first(situation{cause: CauseInProgress}), Abandon},
		{"claimed elsewhere, last delivery", last(situation{cause: CauseInProgress, triesLeft: true}), Leave},
		{"claim in doubt", first(situation{cause: CauseClaimExpired, triesLeft: true, holdLeft: true}), DeadLetter},
		{
			"a claim result is retried in place",
			first(situation{cause: CauseUncertain, claimed: true, spreadLeft: true}),
			Retry,
		},
		{
			"a claim result is not held longer on later deliveries",
			first(situation{cause: CauseUncertain, claimed: true, holdLeft: true}),
			DeadLetter,
		},
		{
			"a claim result is dead-lettered after the spread",
			first(situation{cause: CauseUncertain, claimed: true}),
			DeadLetter,
		},
		{"a claim result outlasts a store outage", first(situation{cause: CauseUnavailable, claimed: true}), Hold},
		{"no cause", first(situation{}), Leave},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { require.Equal(t, tt.want, decide(tt.situation)) })
	}
}

func TestDecide_Invariants(t *testing.T) {
	for s := range allSituations() {
		a := decide(s)
		name := fmt.Sprintf("%+v gives %v", s, a)
		if a == Complete {
			require.Contains(t, []Cause{CauseCommitted, CauseIgnored}, s.cause, "completed without a judgement: "+name)
		}

		if s.lockLost {
			require.Equal(t, Leave, a, "settled without a lock: "+name)
		}

		if s.stopping && (!s.claimed || s.cause != CauseUnavailable) {
			require.NotContains(t, []Action{Retry, Hold, Delay}, a, "waits during shutdown: "+name)
		}

		switch s.cause {
		case CauseUnavailable, CauseMisconfigured, CauseHandlerOutage, CauseStopped, CauseInProgress,
			CauseLockTooShort, CauseLockLost:
			require.NotEqual(t, DeadLetter, a, "dead-lettered for an external cause: "+name)
		}

		if a == Abandon {
			require.False(t, s.last(), "abandoned to be dead-lettered by the broker: "+name)
		}

		if a == Delay {
			require.False(t, s.delayed || s.last(), "delayed twice or on the last delivery: "+name)
		}

		if a == Retry && s.cause != CauseHandlerOutage {
			require.True(t, s.triesLeft || s.holdLeft || s.spreadLeft, "unbounded retry: "+name)
		}
	}
}

// allSituations yields every situation, including out-of-range causes.
func allSituations() func(func(situation) bool) {
	return func(yield func(situation) bool) {
		for cause := Cause(-1); cause <= CauseHandlerOutage+1; cause++ {
			for bits := range 128 {
				for _, d := range []uint32{0, 1, 8, 9, 10, 11} {
					s := situation{
						cause:         cause,
						lockLost:      bits&1 > 0,
						stopping:      bits&2 > 0,
						triesLeft:     bits&4 > 0,
						holdLeft:      bits&8 > 0,
						delayed:       bits&16 > 0,
						deliveries:    d,
						maxDeliveries: 10,
						claimed:       bits&32 > 0,
						spreadLeft:    bits&64 > 0,
					}

					if !yield(s) {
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
