package traffic

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/testenv/history"
)

// A replay checks each entity write against the command whose inbox record is in the same
// transaction, and each command's settlement against the writes.
type replay struct {
	run       Run
	documents map[string]document
	entities  map[string]bool
	// contents lists the commands sent under each MessageId.
	contents map[string][]Command
	prices   map[string][]Command // by entity
	// recorded is the log position of each message's inbox record.
	recorded map[string]int
	// winner is the content that was committed, as its write shows or, for a stale one, the first
	// completion.
	winner     map[string]Command
	changed    map[string]bool // messages that changed an entity
	open       map[int64]*delivery
	conflicts  []Outcome
	violations []string
}

// A delivery is a command in flight.
type delivery struct {
	command Command
	since   int
	lowest  float64 // the lowest balance that it could have read
}

func newReplay(r Run) *replay {
	r.Events, _ = history.WithoutClaims(r.Events, inProgress)
	p := &replay{
		run:       r,
		entities:  r.entities(),
		documents: map[string]document{},
		contents:  map[string][]Command{},
		prices:    map[string][]Command{},
		recorded:  map[string]int{},
		winner:    map[string]Command{},
		changed:   map[string]bool{},
		open:      map[int64]*delivery{},
	}
	for _, m := range r.Sent {
		if m.isOrder() {
			continue
		}
		c := commandOf(m)
		p.contents[m.ID] = append(p.contents[m.ID], c)
		if c.Do == Price {
			p.prices[c.Entity] = append(p.prices[c.Entity], c)
		}
	}

	return p
}

// commandOf decodes a generated command, which is always valid JSON.
func commandOf(m Message) (c Command) {
	_ = json.Unmarshal(m.Body, &c)
	return c
}

func (p *replay) report(format string, args ...any) {
	p.violations = append(p.violations, fmt.Sprintf(format, args...))
}

func (p *replay) audit() []string {
	for _, e := range p.run.Events {
		p.store(e)
		m, command := p.run.Sent[e.Sequence]
		if !command || m.isOrder() || !e.Effect || !strings.EqualFold(e.Entity, p.run.Queue) {
			continue
		}
		if e.Op == history.Lock || e.Op == history.ReceiveDeferred {
			c := commandOf(m)
			p.open[e.Sequence] = &delivery{
				command: c,
				since:   e.Seq,
				lowest:  p.balance(c.Entity),
			}
		}

		if o, ended := p.run.outcome(e); ended {
			p.checkSettlement(o, p.open[e.Sequence])
			delete(p.open, e.Sequence)
		}
	}

	for _, o := range p.conflicts {
		// The conflict may have been with a claim in doubt whose message was later rejected.
		claimed := p.run.Claims && len(p.contents[o.Message.ID]) > 1
		if w, ok := p.winner[o.Message.ID]; !claimed && (!ok || w == commandOf(o.Message)) {
			p.report("command %s %s, although it equals the committed content", o.Message.ID, o)
		}
	}

	p.compareStored()
	return p.violations
}

// compareStored checks that each final document equals its last write.
func (p *replay) compareStored() {
	for _, id := range slices.Sorted(maps.Keys(p.documents)) {
		text, here := p.run.Documents[id]
		if !here {
			text = p.run.Delivered[id]
		}
		if stored := parseDocument([]byte(text)); !reflect.DeepEqual(stored, p.documents[id]) {
			p.report("document %s is stored as %v, and was written as %v", id, stored, p.documents[id])
		}
	}
}

// store checks and applies an event's writes.
func (p *replay) store(e history.Event) {
	if !e.Effect || len(e.Writes) == 0 || history.IsManifest(e.Key) {
		return
	}

	messageID, changes := "", 0
	for _, w := range e.Writes {
		if isRecord(w.ID) {
			messageID, _ = Guard(w.ID)
			p.recorded[messageID] = e.Seq
		}
	}

	for _, w := range e.Writes {
		after := parseDocument(w.Body)
		if before := p.documents[w.ID]; e.Note != history.Seeded && p.entities[w.ID] {
			p.checkWrite(messageID, w.ID, before, after)
			changes++
		}
		p.documents[w.ID] = after
		p.trackBalance(w.ID)
	}

	if contents := p.contents[messageID]; len(contents) > 0 && changes == 0 {
		p.checkStale(messageID, contents)
	}
}

// checkWrite checks that one of the contents sent under a MessageId explains a write.
func (p *replay) checkWrite(messageID, id string, before, after document) {
	contents := p.contents[messageID]
	if messageID == "" {
		contents = p.prices[id]
	}
	for _, c := range contents {
		if want, ok := c.apply(messageID, before); ok && c.Entity == id && reflect.DeepEqual(want, after) {
			p.winner[messageID] = c
			p.changed[messageID] = true
			return
		}
	}
	p.report("document %s went from %v to %v, which does not match command %q (%v)",
		id, before, after, messageID, contents)
}

// checkStale checks that a record without a change belongs to a stale version.
func (p *replay) checkStale(messageID string, contents []Command) {
	c := contents[0]
	if stored, _ := p.documents[c.Entity]["version"].(float64); c.Do != Project && c.Do != Revise ||
		stored < float64(c.Amount) {
		p.report("command %s of %v has a record and no effect", messageID, contents)
	}
}

// checkSettlement checks a command's settlement against the current documents.
func (p *replay) checkSettlement(o Outcome, d *delivery) {
	c, id := commandOf(o.Message), o.Message.ID
	recordedAt, recorded := p.recorded[id]
	switch {
	case d == nil:
		p.report("command %s %s without a delivery", id, o)
	case o.Completed && (c.Do == Foreign || c.Do == Price && !p.run.Claims):
		if recorded {
			p.report("command %s (%s) has a record", id, c.Do)
		}
	case o.Completed && !recorded:
		p.report("command %s %s, and has no record", id, o)
	case o.Completed:
		if w, known := p.winner[id]; known && w != c {
			p.report("command %s %s, although other content was committed", id, o)
		}
		p.winner[id] = c
		if stored, _ := p.documents[c.Entity]["version"].(float64); (c.Do == Project || c.Do == Revise) &&
			stored < float64(c.Amount) {
			p.report("command %s %s, and %s has the older version %v", id, o, c.Entity, stored)
		}
	case o.Reason == p.run.Words.Conflict:
		p.conflicts = append(p.conflicts, o)
	case recorded && recordedAt < d.since:
		p.report("command %s %s, although it was committed before", id, o)
	case o.Reason == InsufficientFunds && (c.Do != Debit || d.lowest >= float64(c.Amount)):
		p.report("command %s %s, although the balance was never below %d", id, o, c.Amount)
	case o.Reason == AlreadyPaid && (c.Do != Capture || p.documents[c.Entity]["status"] != "PAID"):
		p.report("command %s %s, although %s is unpaid", id, o, c.Entity)
	}
}

func (p *replay) balance(entity string) float64 {
	n, _ := p.documents[entity]["balance"].(float64)
	return n
}

// trackBalance updates the lowest balance of the deliveries in flight.
func (p *replay) trackBalance(entity string) {
	for _, d := range p.open {
		if d.command.Entity == entity {
			d.lowest = min(d.lowest, p.balance(entity))
		}
	}
}
