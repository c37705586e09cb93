package servicebus

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
	"github.com/orderworker/orderworker/testenv/internal/sqlrule"
)

// A Rule selects topic messages for a subscription and can modify the subscription's copies.
type Rule struct {
	Name string
	// Filter selects messages. Defaults to all.
	Filter Filter
	// Action holds optional SET and REMOVE statements to apply to the copy. A rule with an action
	// also sets the RuleName property.
	Action string
	// ActionParameters holds the values of the action's @parameters.
	ActionParameters map[string]any
}

// defaultRule names the rule of a subscription created without rules.
const defaultRule = "$Default"

// A rule is a compiled [Rule].
type rule struct {
	Rule
	created time.Time
	selects func(*view) bool
	action  *sqlrule.Action // nil: none
}

var ruleName = regexp.MustCompile(`^[^/\\?#@*]{1,50}$`)

// newRule validates and compiles a rule.
func newRule(r Rule, now time.Time) (*rule, error) {
	if !ruleName.MatchString(r.Name) {
		return nil, fmt.Errorf(`a rule name must have 1 to 50 characters, none of /\?#@*`)
	}
	if r.Filter == nil {
		r.Filter = TrueFilter{}
	}

	parsed := &rule{Rule: r, created: now}
	var err error
	if parsed.selects, err = r.Filter.parse(); err != nil {
		return nil, fmt.Errorf("invalid filter: %w", err)
	}
	if r.Action == "" {
		return parsed, nil
	}

	action, err := sqlrule.ParseAction(r.Action, normalizeValues(r.ActionParameters))
	if err != nil {
		return nil, fmt.Errorf("invalid action: %w", err)
	}

	parsed.action = &action
	return parsed, nil
}

// rules holds a subscription's rules in creation order.
type rules []*rule

// newRules compiles rules and reports every problem.
func newRules(list []Rule, now time.Time) (rules, []string) {
	if len(list) == 0 {
		list = []Rule{{Name: defaultRule}}
	}

	var rs rules
	var problems []string
	for _, r := range list {
		parsed, err := newRule(r, now)
		if err == nil && rs.find(r.Name) >= 0 {
			err = fmt.Errorf("duplicate name (names are case-insensitive)")
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("rule %q: %v", r.Name, err))
			continue
		}
		rs = append(rs, parsed)
	}

	return rs, problems
}

// find returns the index of the named rule, or -1.
func (rs rules) find(name string) int {
	return slices.IndexFunc(rs, func(r *rule) bool { return strings.EqualFold(r.Name, name) })
}

// copies returns the subscription's copies of m: one if any rule without an action matches, plus
// one for each matching rule with an action.
func (rs rules) copies(m *message) []*message {
	original := newView(m)
	var all []*message
	plain := false
	for _, r := range rs {
		if !r.selects(original) {
			continue
		}
		if r.action == nil {
			plain = true
			continue
		}
		changed := newView(m.copy())
		r.action.Apply(changed)
		changed.Set(sqlrule.Name{Text: "RuleName"}, r.Name)
		all = append(all, changed.edited())
	}

	if plain {
		return append([]*message{m.copy()}, all...)
	}

	return all
}

// ruleError converts a rule validation error to an AMQP error.
func ruleError(name string, err error) *amqp.Error {
	return amqp.Errorf(amqp.InvalidField, "rule %q: %v", name, err)
}
