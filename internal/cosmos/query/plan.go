package query

import (
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// orderFilter is a placeholder that the SDK replaces with its resume condition.
const orderFilter = "{documentdb-formattableorderbyquery-filter}"

// Plan describes how a client runs a cross-partition query: the per-partition query and how to
// merge the results.
type Plan struct {
	// OrderBy is Ascending or Descending, or empty; OrderByPath is the path.
	OrderBy, OrderByPath string
	// Counts is true if per-partition counts must be summed.
	Counts bool
	// Value is true for SELECT VALUE.
	Value bool
	// Top, Offset and Limit are -1 where the query has none.
	Top, Offset, Limit int
	// Rewritten is the per-partition query, or "" to use the original.
	Rewritten string
}

// Plan returns the query plan.
func (q *Query) Plan() Plan {
	p := Plan{Counts: q.count, Value: q.value, Top: -1, Offset: -1, Limit: -1}
	switch {
	case q.top:
		p.Top = q.Limit
	case q.Limit >= 0:
		p.Offset = q.Skip
		p.Limit = q.Limit
	}

	if q.order != nil {
		p.OrderBy = "Ascending"
		p.OrderByPath = q.text.order
		if q.desc {
			p.OrderBy = "Descending"
		}
	}
	if q.count || q.order != nil || p.Limit >= 0 {
		p.Rewritten = q.rewritten()
	}

	return p
}

// rewritten returns the per-partition query. Ordered results include their sort key next to the
// payload.
func (q *Query) rewritten() string {
	var b strings.Builder
	b.WriteString("SELECT ")
	if q.top {
		b.WriteString("TOP " + strconv.Itoa(q.Limit) + " ")
	}

	where := q.text.where
	switch {
	case q.count:
		b.WriteString(`VALUE [{"item": ` + q.text.selected + `}]`)
	case q.order != nil:
		b.WriteString(
			q.text.alias + `._rid, [{"item": ` + q.text.order + `}] AS orderByItems, ` + q.payload() + ` AS payload`,
		)
		where = conjunction(where)
	default:
		b.WriteString(q.selection())
	}

	b.WriteString(" FROM " + q.text.alias)
	if where != "" {
		b.WriteString(" WHERE " + where)
	}
	if q.order != nil {
		b.WriteString(" ORDER BY " + q.text.order)
		if q.desc {
			b.WriteString(" DESC")
		}
	}

	if !q.top && q.Limit >= 0 {
		b.WriteString(" OFFSET 0 LIMIT " + strconv.Itoa(q.Skip+q.Limit))
	}

	return b.String()
}

func conjunction(where string) string {
	if where == "" {
		return "(" + orderFilter + ")"
	}
	return "((" + where + ") AND (" + orderFilter + "))"
}

// selection returns the original SELECT clause.
func (q *Query) selection() string {
	switch {
	case q.star:
		return "*"
	case q.value:
		return "VALUE " + q.text.selected
	}
	return q.text.selected
}

// payload returns the SELECT clause as a single expression.
func (q *Query) payload() string {
	switch {
	case q.star:
		return q.text.alias
	case q.value:
		return q.text.selected
	}
	members := make([]string, len(q.items))
	for i, it := range q.items {
		members[i] = jsondoc.String(it.name) + ": " + it.text
	}
	return "{" + strings.Join(members, ", ") + "}"
}

// Counted returns the result value for a count of n.
func (q *Query) Counted(n int) any {
	if !q.partial {
		return float64(n)
	}
	o := jsondoc.NewObject()
	o.Set("item", float64(n))
	return []any{o}
}
