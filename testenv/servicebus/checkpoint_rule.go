package servicebus

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orderworker/orderworker/testenv/internal/amqp"
)

// A savedRule is a rule in a checkpoint. Its values are AMQP maps, because JSON would lose their
// types.
type savedRule struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created,omitzero"`

	Filter       string             `json:"filter"`
	Expression   string             `json:"expression,omitzero"`
	Correlation  *CorrelationFilter `json:"correlation,omitzero"`
	FilterValues []byte             `json:"filterValues,omitempty"`
	Action       string             `json:"action,omitzero"`
	ActionValues []byte             `json:"actionValues,omitempty"`

	err error // set if a value cannot be encoded
}

func saveDeclaredRules(declared []Rule) (saved []savedRule) {
	for _, r := range declared {
		saved = append(saved, saveRule(r, time.Time{}))
	}
	return saved
}

func saveRule(r Rule, created time.Time) savedRule {
	s := savedRule{Name: r.Name, Created: created, Filter: "true", Action: r.Action}

	var values map[string]any
	switch f := r.Filter.(type) {
	case FalseFilter:
		s.Filter = "false"
	case SQLFilter:
		s.Filter = "sql"
		s.Expression = f.Expression
		values = f.Parameters
	case CorrelationFilter:
		s.Filter = "correlation"
		values = f.Properties
		f.Properties = nil
		s.Correlation = &f
	}

	var filterErr, actionErr error
	s.FilterValues, filterErr = encodeValues(values)
	s.ActionValues, actionErr = encodeValues(r.ActionParameters)
	s.err = errors.Join(filterErr, actionErr)
	return s
}

func (s savedRule) restore() (*rule, error) {
	values, filterErr := decodeValues(s.FilterValues)
	parameters, actionErr := decodeValues(s.ActionValues)
	if err := errors.Join(filterErr, actionErr); err != nil {
		return nil, err
	}

	r := Rule{Name: s.Name, Action: s.Action, ActionParameters: parameters}
	switch {
	case s.Filter == "true":
		r.Filter = TrueFilter{}
	case s.Filter == "false":
		r.Filter = FalseFilter{}
	case s.Filter == "sql":
		r.Filter = SQLFilter{Expression: s.Expression, Parameters: values}
	case s.Filter == "correlation" && s.Correlation != nil:
		s.Correlation.Properties = values
		r.Filter = *s.Correlation
	default:
		return nil, fmt.Errorf("unknown filter %q", s.Filter)
	}
	return newRule(r, s.Created)
}

func encodeValues(values map[string]any) ([]byte, error) {
	if len(values) == 0 {
		return nil, nil
	}

	var pairs amqp.Map
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, amqp.Pair{Key: name, Value: normalizeValue(values[name])})
	}
	return amqp.Append(nil, pairs)
}

func decodeValues(encoded []byte) (map[string]any, error) {
	if len(encoded) == 0 {
		return nil, nil
	}

	decoded, err := amqp.NewReader(encoded).Value()
	if err != nil {
		return nil, err
	}

	pairs, _ := decoded.(amqp.Map)
	values := make(map[string]any, len(pairs))
	for _, p := range pairs {
		values[fmt.Sprint(p.Key)] = p.Value
	}
	return values, nil
}
