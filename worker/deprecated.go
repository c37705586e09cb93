package worker

// Names of release 2d238b6.
const (
	// Deprecated: Use [CauseConflict].
	CauseContradicted = CauseConflict
	// Deprecated: Use [CauseInvalidEffects].
	CauseInvalidDocuments = CauseInvalidEffects
	// Deprecated: Use [CauseLockTooShort].
	CauseUncovered = CauseLockTooShort
	// Deprecated: Use [EventNotSettled].
	EventLeft = EventNotSettled
)

// deprecatedCounters returns the counters that are also exported under a former name.
func deprecatedCounters() []counterSpec {
	return []counterSpec{{
		name:        "orderworker.left",
		unit:        "{message}",
		description: "Deprecated: use orderworker.not_settled",
		kinds:       []EventKind{EventNotSettled},
	}}
}
