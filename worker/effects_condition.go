package worker

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/cosmos/sqltext"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/reason"
)

// If makes a patch conditional on a constant predicate that begins with "from c where ", such as
// "from c where c.status = 'NEW'". Use [Change.Where] for values that come from a message.
//
// With an empty predicate, the message is dead-lettered as InvalidEffects.
func (c Change) If(predicate string) Change {
	c.Condition = predicate
	c.emptyCondition = isEmptyPredicate(predicate)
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
//
// The predicate has the syntax that [Query] describes. With an invalid one, such as
// NOT c.status = @1, the message is dead-lettered as InvalidEffects.
func (c Change) Where(predicate string, args ...any) Change {
	c.emptyCondition = isEmptyPredicate(predicate)
	if !hasConditionPrefix(predicate) {
		predicate = sqltext.ConditionPrefix + predicate
	}

	condition, err := bindParameters(predicate, args)
	c.Condition = condition
	c.bound = &binding{err: err}
	return c
}

// A binding marks a condition that Where has escaped.
type binding struct{ err error }

// OrReject dead-letters the message with a reason code if the patch's condition is false, the
// inserted document exists, or the change violates a unique key. For that last case it also applies
// to [Doc.Save] and [Upsert]. Codes are as for [Reject].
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

// bindParameters inlines args as literals, because a patch request has no parameter list.
func bindParameters(predicate string, args []any) (string, error) {
	return sqltext.Bind(predicate, len(args), func(i int) (string, error) { return literal(args[i]) })
}

// literal formats a scalar as a query literal.
func literal(value any) (string, error) {
	text, err := json.Marshal(value)
	if err != nil || text[0] == '{' || text[0] == '[' {
		return "", errors.New("is not a string, finite number, boolean or nil")
	}
	if text[0] != '"' {
		return " " + string(text), nil // after a minus sign, a negative number would begin a comment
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
	return "'" + b.String() + "'", nil
}

func hasConditionPrefix(predicate string) bool {
	const n = len(sqltext.ConditionPrefix)
	return len(predicate) > n && strings.EqualFold(predicate[:n], sqltext.ConditionPrefix)
}

// isEmptyPredicate reports whether a condition has only white space, apart from its prefix.
func isEmptyPredicate(condition string) bool {
	text := strings.TrimSpace(condition)
	return text == "" || strings.EqualFold(text, strings.TrimSpace(sqltext.ConditionPrefix))
}

// checkCondition validates a patch condition.
func checkCondition(c Change) error {
	needsEscape := func(r rune) bool { return r == '"' || r == '\\' || r < ' ' }

	switch {
	case c.Condition == "":
		return nil
	case !hasConditionPrefix(c.Condition):
		return fmt.Errorf("has a Condition that does not begin with %q and a predicate", sqltext.ConditionPrefix)
	case c.bound != nil && c.bound.err != nil:
		return fmt.Errorf("has an invalid Condition: %w", c.bound.err)
	case c.bound == nil && strings.ContainsFunc(c.Condition, needsEscape):
		return errors.New("has a Condition with a double quote, a backslash or a control character. " +
			"Use Where, and pass values as parameters")
	}
	return nil
}

// HasSenderTTL reports whether Content has a top-level ttl member only because the handler passed
// an object of the message through. A [Store] in which that member expires the document fails the
// change. The pipeline sets this when it prepares a commit.
func (c Change) HasSenderTTL() bool { return c.senderTTL }

// markSenderTTLs returns changes with HasSenderTTL set where it applies.
func markSenderTTLs(changes []Change, body []byte) []Change {
	changes = slices.Clone(changes)
	for i, c := range changes {
		ttl, ok := fingerprint.Extract(c.Content, "/ttl")
		if !ok || c.TTL != 0 || string(ttl) == "-1" {
			continue
		}

		var content map[string]any
		var message any
		if json.Unmarshal(c.Content, &content) == nil && json.Unmarshal(body, &message) == nil {
			changes[i].senderTTL = passedThrough(message, content)
		}
	}
	return changes
}

// passedThrough reports whether value contains an object that has the same ttl as content, and all
// of whose members appear in content.
func passedThrough(value any, content map[string]any) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(v any) bool { return passedThrough(v, content) })
	case map[string]any:
		ttl, copied := value["ttl"].(float64)
		for name, member := range value {
			if passedThrough(member, content) {
				return true
			}
			_, kept := content[name]
			copied = copied && kept
		}
		return copied && content["ttl"] == ttl
	}
	return false
}
