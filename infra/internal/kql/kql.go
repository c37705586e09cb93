// Package kql evaluates the subset of the Kusto Query Language that the alerts and the workbook
// use, so tests can run them on recorded logs. It checks a query's logic, not that Kusto accepts
// it. Deployments do not need this package.
package kql

import (
	"fmt"
	"slices"
	"time"
)

// Table is an operator's input or output.
type Table struct {
	Columns []string
	Rows    []Row
}

// pipeline computes a table from the workspace tables.
type pipeline func(tables map[string]Table, now time.Time) (Table, error)

// operator computes a table from the one before it.
type operator func(in Table, tables map[string]Table, now time.Time) (Table, error)

// namedExpression is name = expression.
type namedExpression struct {
	name string
	expression
}

// Run evaluates query over tables. Unsupported syntax is an error.
func Run(query string, tables map[string]Table, now time.Time) (Table, error) {
	tokens, err := tokenize(query)
	if err != nil {
		return Table{}, err
	}

	p := &parser{tokens: tokens, lets: map[string]pipeline{}}
	for p.accept("let") {
		name := p.name()
		p.expect("=")
		p.lets[name] = p.pipeline()
		p.expect(";")
	}

	run := p.pipeline()
	if p.peek() != (token{}) {
		p.fail("unexpected %q after the query", p.peek().text)
	}
	if p.err != nil {
		return Table{}, p.err
	}

	return run(tables, now)
}

// pipeline parses a source and the operators after it.
func (p *parser) pipeline() pipeline {
	source := p.source()
	var operators []operator
	for p.accept("|") {
		operators = append(operators, p.operator())
	}

	return func(tables map[string]Table, now time.Time) (Table, error) {
		t, err := source(tables, now)
		for _, o := range operators {
			if err != nil {
				break
			}
			t, err = o(t, tables, now)
		}
		return t, err
	}
}

func (p *parser) source() pipeline {
	if p.accept("(") {
		inner := p.pipeline()
		p.expect(")")
		return inner
	}

	name := p.name()
	if name == "union" {
		return p.union()
	}
	if inner, ok := p.lets[name]; ok {
		return inner
	}

	return func(tables map[string]Table, _ time.Time) (Table, error) {
		t, ok := tables[name]
		if !ok {
			return t, fmt.Errorf("kql: unknown table %s", name)
		}
		return t, nil
	}
}

// union parses sources that must have the same columns.
func (p *parser) union() pipeline {
	sources := []pipeline{p.source()}
	for p.accept(",") {
		sources = append(sources, p.source())
	}

	return func(tables map[string]Table, now time.Time) (Table, error) {
		var all Table
		for i, s := range sources {
			t, err := s(tables, now)
			if err != nil {
				return t, err
			}
			if i > 0 && !slices.Equal(all.Columns, t.Columns) {
				return t, fmt.Errorf("kql: union of %v and %v", all.Columns, t.Columns)
			}
			all.Columns, all.Rows = t.Columns, append(slices.Clip(all.Rows), t.Rows...)
		}
		return all, nil
	}
}

func (p *parser) operator() operator {
	switch name := p.name(); name {
	case "where":
		return where(p.expression())
	case "extend":
		return extend(p.named(true))
	case "project":
		return project(p.named(false))
	case "summarize":
		return p.summarize()
	case "join":
		return p.join()
	case "order":
		p.expect("by")
		return p.order()
	default:
		p.fail("operator %s is unknown", name)
		return nil
	}
}

// named parses a list of name = expression. A bare column is allowed unless names are required.
func (p *parser) named(must bool) []namedExpression {
	var all []namedExpression
	for {
		name := p.name()
		e := expression{columns: []string{name}, value: func(r Row, _ time.Time) (any, error) { return r[name], nil }}
		if p.accept("=") {
			e = p.expression()
		} else if must {
			p.fail("%s has no expression", name)
		}
		all = append(all, namedExpression{name, e})
		if !p.accept(",") {
			return all
		}
	}
}

// requireColumns returns an error if the table lacks any of the columns.
func (t Table) requireColumns(columns []string) error {
	for _, c := range columns {
		if !slices.Contains(t.Columns, c) {
			return fmt.Errorf("kql: unknown column %s; the table has %v", c, t.Columns)
		}
	}
	return nil
}
