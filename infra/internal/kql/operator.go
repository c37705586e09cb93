package kql

import (
	"maps"
	"slices"
	"time"
)

func where(condition expression) operator {
	return func(in Table, _ map[string]Table, now time.Time) (Table, error) {
		out := Table{Columns: in.Columns}
		if err := in.requireColumns(condition.columns); err != nil {
			return out, err
		}

		for _, r := range in.Rows {
			v, err := condition.value(r, now)
			if err != nil {
				return out, err
			}
			if v == true {
				out.Rows = append(out.Rows, r)
			}
		}

		return out, nil
	}
}

func extend(named []namedExpression) operator {
	return func(in Table, tables map[string]Table, now time.Time) (Table, error) {
		all := make([]namedExpression, 0, len(in.Columns)+len(named))
		for _, c := range in.Columns {
			if !slices.ContainsFunc(named, func(n namedExpression) bool { return n.name == c }) {
				all = append(all,
					namedExpression{c, expression{value: func(r Row, _ time.Time) (any, error) { return r[c], nil }}})
			}
		}
		return project(append(all, named...))(in, tables, now)
	}
}

func project(named []namedExpression) operator {
	return func(in Table, _ map[string]Table, now time.Time) (Table, error) {
		var out Table
		for _, n := range named {
			if err := in.requireColumns(n.columns); err != nil {
				return out, err
			}
			out.Columns = append(out.Columns, n.name)
		}

		for _, r := range in.Rows {
			row := Row{}
			for _, n := range named {
				v, err := n.value(r, now)
				if err != nil {
					return out, err
				}
				row[n.name] = v
			}
			out.Rows = append(out.Rows, row)
		}

		return out, nil
	}
}

// order parses sort columns. Kusto sorts in descending order by default.
func (p *parser) order() operator {
	column := p.name()
	sign := -1
	if p.accept("asc") {
		sign = 1
	} else {
		p.accept("desc")
	}

	return func(in Table, _ map[string]Table, _ time.Time) (Table, error) {
		if err := in.requireColumns([]string{column}); err != nil {
			return in, err
		}

		var failed error
		rows := slices.Clone(in.Rows)
		slices.SortStableFunc(rows, func(a, b Row) int {
			c, _, err := compare(a[column], b[column])
			if err != nil {
				failed = err
			}
			return sign * c
		})

		return Table{in.Columns, rows}, failed
	}
}

// join parses "kind=leftouter SOURCE on COLUMN". The column comes from the left side, and unmatched
// rows get nulls.
func (p *parser) join() operator {
	for _, word := range []string{"kind", "=", "leftouter"} {
		p.expect(word)
	}

	right := p.source()
	p.expect("on")
	column := p.name()
	return func(in Table, tables map[string]Table, now time.Time) (Table, error) {
		out := Table{Columns: slices.Clone(in.Columns)}
		partners, err := right(tables, now)
		if err == nil {
			err = partners.requireColumns([]string{column})
		}
		if err == nil {
			err = in.requireColumns([]string{column})
		}

		for _, c := range partners.Columns {
			if slices.Contains(out.Columns, c) {
				c += "1" // Kusto's suffix for a duplicate column name
			}
			out.Columns = append(out.Columns, c)
		}

		for _, r := range in.Rows {
			out.Rows = append(out.Rows, joined(r, in.Columns, partners, column)...)
		}

		return out, err
	}
}

func joined(r Row, columns []string, partners Table, column string) []Row {
	var out []Row
	for _, partner := range partners.Rows {
		if partner[column] != r[column] {
			continue
		}
		row := maps.Clone(r)
		for c, v := range partner {
			if slices.Contains(columns, c) {
				c += "1"
			}
			row[c] = v
		}
		out = append(out, row)
	}

	if out == nil {
		out = []Row{r}
	}

	return out
}
