// Package fault injects faults into the Service Bus and Cosmos DB emulators.
//
// A [Plan] holds scripted rules, seeded random faults, or both. The emulators consult it before and
// after each operation and apply the [Action] it returns. Production code has no fault hooks. A
// Plan is safe for concurrent use, and a nil *Plan injects nothing.
//
// This rule commits a document and then loses the response:
//
//	fault.On(history.CreateDocument).Key("1042").After(fault.DropReply())
//
// Rules are tried in the order in which they were added, and the first that applies wins. Every
// rule counts each point it matches, even if an earlier rule wins there.
package fault

import (
	"math/rand/v2"
	"path"
	"sync"
)

// Phase places a [Point] before or after its operation takes effect.
type Phase int

// The phases.
const (
	// Before precedes any state change. A fault here loses the request.
	Before Phase = iota
	// After follows the state change. A fault here loses the response.
	After
)

// A Point is a place in an operation at which a fault can be injected.
type Point struct {
	// Op is the operation, as in the history: "servicebus.complete", "cosmosdb.create".
	Op string
	// Key is the MessageId or the document id, where the operation has one.
	Key string
	// Entity is the queue or subscription path, if any. It distinguishes a topic's copies of a
	// message, which share one MessageId.
	Entity string
	Phase  Phase
}

// Plan decides which fault, if any, to inject at each point.
type Plan struct {
	mu      sync.Mutex
	rules   []*Rule
	random  *seeded
	applied int
}

type seeded struct {
	rng     *rand.Rand
	choices []Choice
}

// A Choice is a fault that a seeded plan draws with a probability at every matching point.
type Choice struct {
	// Op is a pattern for operations in the syntax of [path.Match].
	Op          string
	Phase       Phase
	Probability float64
	Action      Action
}

// Script returns a plan that follows the rules.
func Script(rules ...*Rule) *Plan { return &Plan{rules: rules} }

// Seed returns a plan that draws random faults from choices. It is deterministic for a given seed
// and sequence of points.
func Seed(seed uint64, choices ...Choice) *Plan {
	return &Plan{random: &seeded{rng: rand.New(rand.NewPCG(seed, seed^0x9e3779b97f4a7c15)), choices: choices}}
}

// Add appends rules while the plan is in use.
func (p *Plan) Add(rules ...*Rule) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rules = append(p.rules, rules...)
}

// Clear removes all rules and random choices.
func (p *Plan) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rules = nil
	p.random = nil
}

// Applied returns the number of faults injected so far.
func (p *Plan) Applied() int {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.applied
}

// At returns the action for a point and updates the match counts. A nil plan returns the zero
// Action.
func (p *Plan) At(pt Point) Action {
	if p == nil {
		return Action{}
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	var found *Rule
	for _, r := range p.rules {
		if r.matchesLocked(pt) && found == nil {
			found = r
		}
	}

	if found != nil {
		p.applied++
		return found.action
	}
	if a, ok := p.random.draw(pt); ok {
		p.applied++
		return a
	}

	return Action{}
}

func (s *seeded) draw(pt Point) (Action, bool) {
	if s == nil {
		return Action{}, false
	}
	for _, c := range s.choices {
		if c.Phase == pt.Phase && matchOp(c.Op, pt.Op) && s.rng.Float64() < c.Probability {
			return c.Action, true
		}
	}
	return Action{}, false
}

func matchOp(pattern, op string) bool {
	ok, err := path.Match(pattern, op)
	return ok && err == nil
}
