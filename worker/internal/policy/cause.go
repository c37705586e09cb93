package policy

// A Cause is the outcome of one pass over a message.
type Cause int

// The causes are documented in package worker, which exports their values. Add new ones at the end.
const (
	CauseNone Cause = iota
	CauseCommitted
	CauseRefused
	CauseRejected
	CauseConflict
	CauseUnstorable
	CauseInvalidEffects
	CauseHandlerError
	CauseHandlerPanic
	CauseHandlerTimeout
	CauseRetryLater
	CauseUncertain
	CauseUnavailable
	CauseMisconfigured
	CauseLockTooShort
	CauseStopped
	CauseLockLost
	CauseIgnored
	CauseStateMoved
	CauseInProgress
	CauseClaimExpired
	CauseHandlerOutage
)

// String returns the name used in logs and metrics, such as "handler_error".
func (c Cause) String() string {
	names := [...]string{
		"none",
		"committed",
		"refused",
		"rejected",
		"conflict",
		"unstorable",
		"invalid_effects",
		"handler_error",
		"handler_panic",
		"handler_timeout",
		"retry_later",
		"uncertain",
		"store_unavailable",
		"store_misconfigured",
		"lock_too_short",
		"stopped",
		"lock_lost",
		"ignored",
		"state_moved",
		"in_progress",
		"claim_expired",
		"handler_outage",
	}
	if c < 0 || int(c) >= len(names) {
		return "unknown"
	}
	return names[c]
}

// Ended reports whether the message is committed or ignored, so a failed settlement loses nothing.
func (c Cause) Ended() bool { return c == CauseCommitted || c == CauseIgnored }

// CutShort reports whether the store, a lock, a claim or shutdown ended the pass, wherever it was.
func (c Cause) CutShort() bool {
	switch c {
	case CauseUnavailable, CauseMisconfigured, CauseLockTooShort, CauseLockLost, CauseInProgress, CauseStopped:
		return true
	}
	return false
}

// MayBeDownstream reports whether the handler failed in a way that a dependency may have caused.
func (c Cause) MayBeDownstream() bool { return c == CauseHandlerError || c == CauseHandlerTimeout }
