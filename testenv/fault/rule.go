package fault

import "strings"

// A Rule applies a fault at certain points of one operation.
type Rule struct {
	op     string
	key    string
	entity string
	phase  Phase
	first  int
	count  int
	action Action
	seen   int
}

// On starts a rule for operations that match a [path.Match] pattern, such as "cosmosdb.create" or
// "servicebus.*". By default, the rule applies once, at the first match.
func On(op string) *Rule { return &Rule{op: op, first: 1, count: 1} }

// Key restricts the rule to one MessageId or document id.
func (r *Rule) Key(key string) *Rule { r.key = key; return r }

// Entity restricts the rule to one queue or subscription path, ignoring case.
func (r *Rule) Entity(path string) *Rule { r.entity = path; return r }

// Nth applies the rule at the nth match, counted from 1.
func (r *Rule) Nth(n int) *Rule { r.first = n; return r }

// Times applies the rule to n consecutive matches.
func (r *Rule) Times(n int) *Rule { r.count = n; return r }

// Always applies the rule to every match, starting at [Rule.Nth].
func (r *Rule) Always() *Rule { r.count = -1; return r }

// Before injects a before the operation takes effect.
func (r *Rule) Before(a Action) *Rule {
	r.phase = Before
	r.action = a
	return r
}

// After injects a after the operation takes effect.
func (r *Rule) After(a Action) *Rule {
	r.phase = After
	r.action = a
	return r
}

// matchesLocked reports whether the rule is applied at pt, and counts the match. The plan's lock is
// held.
func (r *Rule) matchesLocked(pt Point) bool {
	if r.phase != pt.Phase || !matchOp(r.op, pt.Op) || (r.key != "" && r.key != pt.Key) {
		return false
	}
	if r.entity != "" && !strings.EqualFold(r.entity, pt.Entity) {
		return false
	}
	r.seen++
	return r.seen >= r.first && (r.count < 0 || r.seen < r.first+r.count)
}
