package brokerfault

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"unicode"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/internal/tokenerror"
)

const (
	maxResponse = 300
	maxText     = 1000
)

// Response returns the broker's response on one line of up to about 300 bytes, condition or status
// first, without per-request IDs. It returns "" if err has no response.
func Response(err error) string {
	err = Cause(err)
	if e := remoteError(err); e != nil {
		return oneLine(strings.TrimSuffix(string(e.Condition)+": "+stripIDs(e.Description), ": "), maxResponse)
	}
	if e, ok := errors.AsType[rpcError](err); ok {
		return oneLine(strings.TrimSuffix(fmt.Sprintf("%d: %s", e.RPCCode(), stripIDs(description(e))), ": "),
			maxResponse)
	}
	return ""
}

// Text formats a client error as one bounded line, without identity endpoint responses or
// per-request IDs. It returns "" for nil.
func Text(err error) string {
	if err == nil {
		return ""
	}
	if response := Response(err); response != "" {
		return response
	}
	if cause := Cause(err); tokenerror.Is(cause) {
		return oneLine(tokenerror.Text(cause), maxText)
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return oneLine(tokenerror.Redact(first), maxText) // a custom credential's error has no marker
}

// Readable wraps err for logging, with [Text] as its message. It returns nil for nil.
func Readable(err error) error {
	if err == nil {
		return nil
	}
	return &readable{err}
}

type readable struct{ cause error }

func (e *readable) Error() string { return Text(e.cause) }
func (e *readable) Unwrap() error { return e.cause }

// Explain returns the advice for an error, together with the broker's response.
func Explain(f Fault, err error) string { return withResponse(Advise(Fault.Advice, f, err), err) }

// ExplainSending is [Explain] for a send error.
func ExplainSending(err error) string {
	return withResponse(Advise(Fault.SendingAdvice, Of(err), err), err)
}

func withResponse(advice string, err error) string {
	if text := Text(err); text != "" {
		return advice + ". Error: " + text
	}
	return advice
}

// description returns the text of a status response, which the client keeps in an unexported type.
func description(e rpcError) string {
	v := reflect.Indirect(reflect.ValueOf(e))
	if v.Kind() != reflect.Struct {
		return ""
	}
	if resp := reflect.Indirect(v.FieldByName("Resp")); resp.IsValid() && resp.Kind() == reflect.Struct {
		v = resp
	}
	if d := v.FieldByName("Description"); d.IsValid() && d.Kind() == reflect.String {
		return d.String()
	}
	return ""
}

// stripIDs strips IDs from a broker description. The broker appends TrackingId, SystemTracker and
// Timestamp, or Reference, to most errors. A word with a long run of letters, digits and hyphens is
// treated as an ID, token or signature.
func stripIDs(description string) string {
	for _, mark := range []string{"TrackingId:", "SystemTracker:", "Timestamp:", "Reference:"} {
		description, _, _ = strings.Cut(description, mark)
	}

	runs, digit := regexp.MustCompile(`[a-zA-Z0-9+=-]{20,}`), regexp.MustCompile(`[0-9]`)
	words := strings.Fields(description)
	for i, word := range words {
		for _, run := range runs.FindAllString(word, -1) {
			if len(digit.FindAllString(run, -1)) >= 4 {
				words[i] = "…"
			}
		}
	}

	return strings.TrimRight(strings.Join(words, " "), " ,;(")
}

// oneLine removes control characters and truncates s to limit bytes at a character boundary.
func oneLine(s string, limit int) string {
	s = strings.Join(
		strings.FieldsFunc(strings.ToValidUTF8(s, "\uFFFD"), func(c rune) bool { return unicode.IsControl(c) }), " ")
	if len(s) <= limit {
		return s
	}
	return textfmt.Prefix(s, limit-len("…")) + "…"
}
