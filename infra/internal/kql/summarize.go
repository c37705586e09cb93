package kql

import (
	"fmt"
	"slices"
	"time"
)

// aggregate computes columns from the rows of one group.
type aggregate struct {
	names  []string
	needs  []string
	values func(rows []Row, now time.Time) ([]any, error)
}

// summarize parses "AGGREGATES by COLUMNS".
func (p *parser) summarize() operator {
	aggregates := []aggregate{p.aggregate()}
	for p.accept(",") {
		aggregates = append(aggregates, p.aggregate())
	}

	p.expect("by")
	by := p.named(false)
	return func(in Table, _ map[string]Table, now time.Time) (Table, error) {
		var out Table
		for _, n := range by {
			out.Columns = append(out.Columns, n.name)
			if err := in.requireColumns(n.columns); err != nil {
				return out, err
			}
		}

		for _, a := range aggregates {
			out.Columns = append(out.Columns, a.names...)
			if err := in.requireColumns(a.needs); err != nil {
				return out, err
			}
		}

		groups, err := grouped(in.Rows, by, now)
		for _, g := range groups {
			for _, a := range aggregates {
				values, failed := a.values(g.rows, now)
				if failed != nil {
					return out, failed
				}
				for i, name := range a.names {
					g.key[name] = values[i]
				}
			}
			out.Rows = append(out.Rows, g.key)
		}

		return out, err
	}
}

type group struct {
	key  Row
	rows []Row
}

// grouped returns the groups in the order of their first rows.
func grouped(rows []Row, by []namedExpression, now time.Time) ([]*group, error) {
	var all []*group
	for _, r := range rows {
		key := Row{}
		for _, n := range by {
			v, err := n.value(r, now)
			if err != nil {
				return nil, err
			}
			key[n.name] = v
		}

		i := slices.IndexFunc(all, func(g *group) bool {
			return !slices.ContainsFunc(by, func(n namedExpression) bool { return g.key[n.name] != key[n.name] })
		})
		if i < 0 {
			i, all = len(all), append(all, &group{key: key})
		}

		all[i].rows = append(all[i].rows, r)
	}

	return all, nil
}

// aggregate parses one of count, sum, min, max, take_any and arg_max. All but arg_max must be
// named.
func (p *parser) aggregate() aggregate {
	name := p.name()
	if name == "arg_max" {
		return p.argMax()
	}

	p.expect("=")
	function := p.name()
	p.expect("(")
	arguments := p.list()
	if function == "count" && len(arguments) == 0 {
		return aggregate{names: []string{name}, values: func(rows []Row, _ time.Time) ([]any, error) {
			return []any{int64(len(rows))}, nil
		}}
	}

	if function == "sum" && len(arguments) == 1 {
		return sum(name, arguments[0])
	}

	better, ok := map[string]int{"min": -1, "max": 1, "take_any": 0}[function]
	if !ok || len(arguments) != 1 {
		p.fail("aggregate %s with %d arguments is unknown", function, len(arguments))
		return aggregate{}
	}

	of := arguments[0]
	return aggregate{names: []string{name}, needs: of.columns, values: func(rows []Row, now time.Time) ([]any, error) {
		best, err := bestOf(rows, of, better, now)
		if err != nil {
			return nil, err
		}
		v, err := of.value(best, now)
		return []any{v}, err
	}}
}

// sum adds integers and skips nulls.
func sum(name string, of expression) aggregate {
	return aggregate{names: []string{name}, needs: of.columns, values: func(rows []Row, now time.Time) ([]any, error) {
		var total int64
		for _, r := range rows {
			v, err := of.value(r, now)
			if err != nil {
				return nil, err
			}

			n, ok := v.(int64)
			if !ok && v != nil {
				return nil, fmt.Errorf("kql: sum of %T", v)
			}
			total += n
		}

		return []any{total}, nil
	}}
}

// argMax parses arg_max, which selects the row that maximizes its first column.
func (p *parser) argMax() aggregate {
	p.expect("(")
	columns := []string{p.name()}
	for p.accept(",") {
		columns = append(columns, p.name())
	}

	p.expect(")")
	of := expression{value: func(r Row, _ time.Time) (any, error) { return r[columns[0]], nil }}
	return aggregate{names: columns, needs: columns, values: func(rows []Row, now time.Time) ([]any, error) {
		best, err := bestOf(rows, of, 1, now)
		values := make([]any, len(columns))
		for i, c := range columns {
			values[i] = best[c]
		}
		return values, err
	}}
}

// bestOf returns the first row with the extreme value in the given direction. Direction 0 selects
// any row.
func bestOf(rows []Row, of expression, direction int, now time.Time) (Row, error) {
	best := rows[0]
	for _, r := range rows[1:] {
		a, err := of.value(best, now)
		if err != nil {
			return nil, err
		}

		b, err := of.value(r, now)
		if err != nil {
			return nil, err
		}

		c, known, err := compare(b, a)
		if err != nil {
			return nil, fmt.Errorf("%w in an aggregate", err)
		}
		if known && direction != 0 && c*direction > 0 || a == nil {
			best = r
		}
	}

	return best, nil
}
