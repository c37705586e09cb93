package sqlrule

import "fmt"

// A Filter is a parsed filter.
type Filter struct{ root node }

// maxLength is Azure's limit on expression length.
const maxLength = 1024

// ParseFilter parses a filter. parameters holds the values of its @parameters. Errors give the
// 1-based position of the invalid or unsupported construct.
func ParseFilter(s string, parameters map[string]any) (Filter, error) {
	p, err := parse(s, parameters)
	if err != nil {
		return Filter{}, err
	}
	n, err := p.predicate()
	if err != nil {
		return Filter{}, err
	}
	if t := p.peek(); t.kind != end {
		return Filter{}, p.errorf(t, "unexpected %s", t)
	}
	return Filter{n}, nil
}

func parse(s string, parameters map[string]any) (*parser, error) {
	if len(s) > maxLength {
		return nil, fmt.Errorf("the expression has %d characters; at most %d are allowed", len(s), maxLength)
	}
	all, err := tokens(s)
	if err != nil {
		return nil, err
	}
	return &parser{tokens: all, parameters: parameters}, nil
}

// Matches reports whether the filter is true for a message, and not false or unknown.
func (f Filter) Matches(m Message) bool { return f.root.eval(m) == true }

// A node is a part of an expression. A predicate is true, false or unknown; other nodes have
// values.
type node struct {
	predicate bool
	eval      func(Message) any
}

// unknown is SQL's UNKNOWN: the value of a missing property or an invalid operation.
type unknown struct{}

// A parser is a recursive descent parser. Precedence, from lowest to highest, is OR, AND, NOT,
// comparisons, sums and products.
type parser struct {
	tokens     []token
	parameters map[string]any
	next       int
	depth      int
}

func (p *parser) peek() token { return p.tokens[p.next] }

// take consumes the next token if it is s.
func (p *parser) take(s string) bool {
	if p.peek().is(s) {
		p.next++
		return true
	}
	return false
}

func (p *parser) expect(s string) error {
	if !p.take(s) {
		return p.errorf(p.peek(), "expected %q, got %s", s, p.peek())
	}
	return nil
}

func (p *parser) predicate() (node, error) {
	t := p.peek()
	n, err := p.or()
	if err == nil && !n.predicate {
		err = p.errorf(t, "expected a comparison, got a value")
	}
	return n, err
}

func (p *parser) or() (node, error) { return p.chain("or", p.and, disjunction) }

func (p *parser) and() (node, error) { return p.chain("and", p.not, conjunction) }

// chain parses predicates joined by operator.
func (p *parser) chain(operator string, operand func() (node, error), join func(a, b any) any) (node, error) {
	left, err := operand()
	for err == nil && p.peek().is(operator) {
		t := p.peek()
		p.next++
		var right node
		if right, err = operand(); err != nil {
			break
		}
		if !left.predicate || !right.predicate {
			return node{}, p.errorf(t, "operands of %s must be comparisons", t)
		}
		a, b := left.eval, right.eval
		left = node{true, func(m Message) any { return join(a(m), b(m)) }}
	}

	return left, err
}

func conjunction(a, b any) any {
	switch {
	case a == false || b == false:
		return false
	case a == true && b == true:
		return true
	}
	return unknown{}
}

func disjunction(a, b any) any { return negation(conjunction(negation(a), negation(b))) }

func negation(a any) any {
	if b, ok := a.(bool); ok {
		return !b
	}
	return unknown{}
}

func (p *parser) not() (node, error) {
	t := p.peek()
	if !p.take("not") {
		return p.comparison()
	}
	n, err := p.nested(p.not)
	if err != nil {
		return node{}, err
	}
	if !n.predicate {
		return node{}, p.errorf(t, "the operand of NOT must be a comparison")
	}
	return node{true, func(m Message) any { return negation(n.eval(m)) }}, nil
}

// maxDepth limits expression nesting.
const maxDepth = 64

// nested runs a recursive production under the depth limit.
func (p *parser) nested(f func() (node, error)) (node, error) {
	p.depth++
	if p.depth > maxDepth {
		return node{}, p.errorf(p.peek(), "nested more than %d levels", maxDepth)
	}
	defer func() { p.depth-- }()
	return f()
}
