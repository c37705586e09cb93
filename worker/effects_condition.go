package worker

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/cosmos"
	"github.com/orderworker/orderworker/worker/reason"
)

// If makes a patch conditional on a constant predicate, such as "from c where c.status = 'NEW'".
// Use [Change.Where] for values that come from a message.
func (c Change) If(predicate string) Change {
	c.Condition = predicate
	c.bound = nil
	return c
}

// Where makes a patch conditional on a Cosmos DB predicate over the stored document c. The
// parameters @1, @2 and so on stand for args, which are strings, numbers, booleans or nil:
//
//	Patch(id, Set("/status", "PAID")).Where("c.status = @1 AND c.total = @2", "NEW", amount)
//
// If the predicate is false, nothing is committed. The message is retried and then dead-lettered as
// ConditionFailed, unless the change has [Change.OrReject] or [Change.OrIgnore].
func (c Change) Where(predicate string, args ...any) Change {
	if !hasConditionPrefix(predicate) {
		predicate = cosmos.ConditionPrefix + predicate
	}

	condition, err := bindParameters(predicate, args)
	c.Condition = condition
	c.bound = &binding{err: err}
	return c
}

// A binding marks a condition that Where has escaped.
type binding struct{ err error }

// OrReject dead-letters the message with a reason code if the patch's condition is false or the
// inserted document exists. Codes are as for [Reject].
func (c Change) OrReject(code string) Change {
	c.otherwise = CauseRejected
	c.otherwiseCode = sanitizeCode(code, reason.ConditionFailed)
	return c
}

// OrIgnore ignores the whole message, as [Ignore] does, if the patch's condition is false or the
// inserted document exists.
func (c Change) OrIgnore(code string) Change {
	c.otherwise = CauseIgnored
	c.otherwiseCode = sanitizeCode(code, reason.ConditionFailed)
	return c
}

// parameterPattern also matches string literals, so that an @ inside one is left alone.
var parameterPattern = regexp.MustCompile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|@\w*`)

// bindParameters inlines args as literals, because a patch request has no parameter list.
func bindParameters(predicate string, args []any) (string, error) {
	var errs []error
	used := make([]bool, len(args))

	bound := parameterPattern.ReplaceAllStringFunc(predicate, func(token string) string {
		if token[0] != '@' {
			return token
		}
		n, err := strconv.Atoi(token[1:])
		if err != nil || n < 1 || n > len(args) {
			errs = append(errs, fmt.Errorf("%s has no argument", token))
			return token
		}

		used[n-1] = true
		text, ok := literal(args[n-1])
		if !ok {
			errs = append(errs, fmt.Errorf("%s is not a string, finite number, boolean or nil", token))
		}
		return text
	})

	if i := slices.Index(used, false); i >= 0 {
		errs = append(errs, fmt.Errorf("@%d is unused", i+1))
	}
	return bound, errors.Join(errs...)
}

// literal formats a scalar as a query literal.
func literal(value any) (string, bool) {
	text, err := json.Marshal(value)
	if err != nil || text[0] == '{' || text[0] == '[' {
		return "", false
	}
	if text[0] != '"' {
		return " " + string(text), true // after a minus sign, a negative number would begin a comment
	}

	var s string
	_ = json.Unmarshal(text, &s) // Marshal produced it

	var b strings.Builder
	for _, r := range s {
		if r < ' ' || strings.ContainsRune(`'"\`, r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return "'" + b.String() + "'", true
}

func hasConditionPrefix(predicate string) bool {
	const n = len(cosmos.ConditionPrefix)
	return len(predicate) > n && strings.EqualFold(predicate[:n], cosmos.ConditionPrefix)
}

// checkCondition validates a patch condition.
func checkCondition(c Change) error {
	needsEscape := func(r rune) bool { return r == '"' || r == '\\' || r < ' ' }

	switch {
	case c.Condition == "":
		return nil
	case !hasConditionPrefix(c.Condition):
		return fmt.Errorf("has a Condition that does not begin with %q and a predicate", cosmos.ConditionPrefix)
	case c.bound != nil && c.bound.err != nil:
		return fmt.Errorf("has a Condition whose parameter %w", c.bound.err)
	case c.bound == nil && strings.ContainsFunc(c.Condition, needsEscape):
		return errors.New("has a Condition with a double quote, a backslash or a control character. " +
			"Use Where, and pass values as parameters")
	}
	return nil
}
