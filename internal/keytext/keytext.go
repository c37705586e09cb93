// Package keytext reads a key in the form that inbox records store and commands print.
package keytext

import (
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/worker/identity"
)

// Parse is the inverse of [identity.Key.String].
func Parse(text string) (key identity.Key, ok bool) {
	key.Kind = identity.String

	first, rest := cutWord(text)
	if inner, typed := strings.CutPrefix(rest, "("); typed {
		key.Kind = identity.Kind(first)
		first, rest = cutWord(inner)
		if value, sourced := strings.CutPrefix(rest, " "); sourced {
			key.Source = first
			first, rest = cutWord(value)
		}
		rest = strings.TrimPrefix(rest, ")")
	}

	key.Value = first
	key.Consumer, _ = cutWord(strings.TrimPrefix(rest, " for "))
	return key, key.String() == text && key.Validate() == nil
}

// cutWord splits off a quoted string, or else the text up to a space or parenthesis.
func cutWord(text string) (word, rest string) {
	if quoted, err := strconv.QuotedPrefix(text); err == nil {
		word, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
		return word, text[len(quoted):]
	}
	if end := strings.IndexAny(text, " ()"); end >= 0 {
		return text[:end], text[end:]
	}
	return text, ""
}
