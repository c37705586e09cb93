package sqlrule

// An Action is a parsed rule action: a sequence of statements.
type Action struct{ statements []statement }

// A statement sets or removes a property.
type statement struct {
	name  Name
	value func(Message) any // nil: remove
}

// Editable is a message that an action changes.
type Editable interface {
	Message
	// Set sets a property. See [Message.Value] for the value types.
	Set(n Name, value any)
	// Remove deletes a property if it exists.
	Remove(n Name)
}

// ParseAction parses an action. Its parameters and errors are those of [ParseFilter].
func ParseAction(s string, parameters map[string]any) (Action, error) {
	p, err := parse(s, parameters)
	if err != nil {
		return Action{}, err
	}

	var a Action
	for p.peek().kind != end {
		st, err := p.statement()
		if err != nil {
			return Action{}, err
		}
		a.statements = append(a.statements, st)
		for p.take(";") {
		}
	}

	if len(a.statements) == 0 {
		return Action{}, p.errorf(p.peek(), "expected SET or REMOVE, got end of input")
	}

	return a, nil
}

func (p *parser) statement() (statement, error) {
	t := p.peek()
	remove := p.take("remove")
	if !remove && !p.take("set") {
		return statement{}, p.errorf(t, "expected SET or REMOVE, got %s", t)
	}

	name, err := p.property()
	if err != nil || remove {
		return statement{name: name}, err
	}
	if err := p.expect("="); err != nil {
		return statement{}, err
	}

	n, err := p.value()
	return statement{name, n.eval}, err
}

// Apply executes the action. Setting a property to an unknown value leaves it unchanged.
func (a Action) Apply(m Editable) {
	for _, st := range a.statements {
		if st.value == nil {
			m.Remove(st.name)
			continue
		}
		if v := st.value(m); v != (unknown{}) {
			m.Set(st.name, v)
		}
	}
}
