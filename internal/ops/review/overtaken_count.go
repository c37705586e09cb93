package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// An OrderCount counts the dead letters that have the same [Order], and that a plan treats alike.
type OrderCount struct {
	Overtaken Overtaken
	Doubt     string
	// Action is empty if they are not in the plan.
	Action journal.Action
	Count  int
}

// Meaning explains the answer.
func (c OrderCount) Meaning() string {
	switch c.Overtaken {
	case OvertakenYes:
		return "a later message of its session or partition is committed"
	case OvertakenNo:
		return "no later message is recorded"
	}
	return c.Doubt
}

// Treatment says what the plan does with them.
func (c OrderCount) Treatment() string { return cmp.Or(string(c.Action), "not in the plan") }

// OrderCounts is the part of a [PlanSummary] that counts overtaken dead letters.
type OrderCounts []OrderCount

func (c *OrderCounts) add(o Order, action journal.Action) {
	if o.Overtaken == "" {
		return
	}

	at := slices.IndexFunc(*c, func(row OrderCount) bool {
		return row.Overtaken == o.Overtaken && row.Doubt == o.Doubt && row.Action == action
	})
	if at < 0 {
		at = len(*c)
		*c = append(*c, OrderCount{Overtaken: o.Overtaken, Doubt: o.Doubt, Action: action})
	}
	(*c)[at].Count++
}

// warning says how many dead letters the plan applies, or may apply, after a later message.
func (c OrderCounts) warning() string {
	applied := map[Overtaken]int{}
	for _, row := range c {
		// A program without sessions and partitions has asked for no order.
		if row.Action != "" && row.Action != journal.Discard && row.Doubt != doubtNoPartition {
			applied[row.Overtaken] += row.Count
		}
	}

	var parts []string
	if n := applied[OvertakenYes]; n > 0 {
		parts = append(parts, fmt.Sprintf("%d overtaken %s", n, textfmt.Plural(n, "dead letter")))
	}
	if n := applied[OvertakenUnknown]; n > 0 {
		parts = append(parts, fmt.Sprintf("%d %s that may be overtaken", n, textfmt.Plural(n, "dead letter")))
	}
	if parts == nil {
		return ""
	}

	return "The plan applies " + strings.Join(parts, " and ") + ". A late message that sets a value, such as a " +
		"status, may overwrite newer data. One that adds to a value, such as a debit, must still be applied."
}

// AppliesLate reports whether the plan applies a dead letter that is or may be overtaken.
func (c OrderCounts) AppliesLate() bool { return c.warning() != "" }
