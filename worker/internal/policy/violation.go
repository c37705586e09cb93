package policy

// A Violation is the kind of database constraint on which a pass has failed.
type Violation int

const (
	// NoViolation is any other result.
	NoViolation Violation = iota
	// BadRow is a row that a unique key, a check or the like forbids. It is retried only briefly.
	BadRow
	// NoParent is a violated foreign key. Waiting cures it when two queues run out of step, so it
	// is retried like any error.
	NoParent
	// NoValue is a null in a required column. It is a BadRow unless so many messages fail that an
	// outage is inferred, as when the running release does not fill a new column.
	NoValue
	// NoPartition is a row that fits no partition of its table. It is presumed to be an outage
	// until another message of its route commits, and is then retried like any error.
	NoPartition
)

// RulesOutOutage reports whether v shows that the database works.
func (v Violation) RulesOutOutage() bool { return v == BadRow || v == NoParent }

// MayBeOutage reports whether v may be a fault of the schema that every message meets.
func (v Violation) MayBeOutage() bool { return v == NoValue || v == NoPartition }
