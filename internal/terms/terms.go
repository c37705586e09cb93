// Package terms words a text for the store that its reader uses.
//
// A text is written for Cosmos DB, with the words that differ between stores in double brackets:
//
//	Actions are journalled in the [[container]].
package terms

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// Terms maps the words in double brackets to those of one store. Nil keeps them.
type Terms map[string]string

var marked = regexp.MustCompile(`\[\[[A-Za-z][^][]*\]\]`)

// Fill returns text in the store's words. Call it before any user text is added.
func (t Terms) Fill(text string) string {
	if !strings.Contains(text, "[[") {
		return text
	}

	return marked.ReplaceAllStringFunc(text, func(term string) string {
		term = strings.Trim(term, "[]")
		return cmp.Or(t[term], term)
	})
}

// Reword returns an error that wraps err, but has another text. It is for exported errors, whose own
// text is written for Cosmos DB.
func Reword(err error, format string, args ...any) error {
	return &rewordedError{text: fmt.Sprintf(format, args...), cause: err}
}

type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }

func (e *rewordedError) Unwrap() error { return e.cause }
