package fingerprint

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/reason"
)

// MaxDepth is the nesting limit of this package and of Cosmos DB.
const MaxDepth = 128

// A Problem explains why a body cannot be fingerprinted. It is permanent.
type Problem struct {
	// Reason is one of the codes of package reason.
	Reason string
	// Offset is the byte position, or -1 if there is none.
	Offset int64
	// Path is the value's JSON pointer, truncated to [MaxPath] bytes. It is empty for the whole
	// body.
	Path string
	// Limit is the exceeded limit, for TooDeep and TooLarge.
	Limit int
	// Cause describes the problem. It never contains values from the body.
	Cause string
}

// Error returns the cause with its path and offset.
func (p *Problem) Error() string {
	text := "fingerprint: " + p.Cause
	if p.Path != "" {
		text += fmt.Sprintf(" at %+q", p.Path)
	}
	if p.Offset >= 0 {
		text += fmt.Sprintf(", byte %d", p.Offset)
	}
	return text
}

// MaxPath limits reported paths, in bytes, excluding the truncation marker.
const MaxPath = 200

// truncatePath truncates a path at a character boundary. Member names can be arbitrarily long.
func truncatePath[Path ~string | ~[]byte](path Path) string {
	if len(path) <= MaxPath {
		return string(path)
	}
	return textfmt.Prefix(path, MaxPath) + "…"
}

// Check validates that body is one JSON value and returns the first [*Problem] with its encoding,
// syntax, member names, nesting or numbers. depth limits the nesting of objects and arrays; zero
// means [MaxDepth].
func Check(body []byte, depth int) error {
	c := newCanonicaliser(body)
	defer c.release()

	c.validateOnly = true
	return c.runAndRemember(nil, depth)
}

// locateProblem locates the first problem other than a duplicate name. It returns nil if there is
// none.
func locateProblem(body []byte, depth int) error {
	dec := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))
	for more := true; more; more = dec.StackDepth() > 0 {
		start, kind := dec.InputOffset(), dec.PeekKind()
		if (kind == jsontext.KindBeginObject || kind == jsontext.KindBeginArray) && dec.StackDepth() == depth {
			return &Problem{
				Reason: reason.TooDeep,
				Offset: start,
				Limit:  depth,
				Cause:  "objects and arrays are nested too deep",
			}
		}

		if kind != jsontext.KindNumber {
			if _, err := dec.ReadToken(); err != nil {
				return problem(dec, body, err)
			}
			continue
		}

		number, err := dec.ReadValue()
		if err != nil {
			return problem(dec, body, err)
		}
		if _, ok := appendNumber(nil, number); !ok {
			return &Problem{
				Reason: reason.NumberOutOfRange,
				Offset: dec.InputOffset() - int64(len(number)),
				Path:   truncatePath(dec.StackPointer()),
				Cause:  "a number outside the range of a double",
			}
		}
	}

	end := dec.InputOffset()
	if _, err := dec.ReadToken(); !errors.Is(err, io.EOF) {
		return &Problem{
			Reason: reason.NotJSON,
			Offset: end,
			Cause:  describeTrailing(bytes.TrimLeft(body[end:], jsonSpace)),
		}
	}

	return nil
}

// problem converts a tokeniser error. No other function inspects those errors.
func problem(dec *jsontext.Decoder, body []byte, err error) error {
	p := &Problem{Reason: reason.NotJSON, Offset: dec.InputOffset(), Cause: "unexpected end of input"}
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return p
	}
	p.Offset = syntax.ByteOffset
	p.Path = truncatePath(syntax.JSONPointer)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		p.Reason, p.Cause = explain(body, p.Offset)
	}
	return p
}

// explain recognises common JSON mistakes from the bytes at the error offset.
func explain(body []byte, offset int64) (code, cause string) {
	before, rest := body[:offset], body[offset:]
	if r, size := utf8.DecodeRune(rest); r == utf8.RuneError && size == 1 {
		return reason.InvalidUTF8, "the body is not UTF-8"
	}

	begins := func(pattern string) bool { return regexp.MustCompile("^(?:" + pattern + ")").Match(rest) }
	before = bytes.TrimRight(before, jsonSpace)
	switch {
	case begins(`\\u[dD][89a-fA-F]`): // the tokeniser stops at no other surrogate
		return reason.InvalidUTF8, `an unpaired surrogate escape (\ud800 to \udfff)`
	case begins(`NaN|-?Inf`):
		return reason.NotJSON, "NaN or Infinity, which JSON does not allow"
	case begins(`<`):
		return reason.NotJSON, "it looks like XML or HTML"
	case begins(`'`):
		return reason.NotJSON, "a single quote, where JSON requires double quotes"
	case begins(`\x{feff}`):
		return reason.NotJSON, "a byte order mark within the text"
	case begins(`//|/\*`):
		return reason.NotJSON, "a comment, which JSON does not allow"
	case begins(`[\x00-\x1f]`):
		return reason.NotJSON, "a control character that is not escaped"
	case begins(`,\s*[}\]]`):
		return reason.NotJSON, "a trailing comma"
	case len(before) == 0 && looksBase64(rest):
		return reason.NotJSON, "it looks like JSON or gzip in base64"
	case begins(`[a-zA-Z]`) && (len(before) == 0 || bytes.ContainsAny(before[len(before)-1:], "{[:,")):
		return reason.NotJSON, "an unquoted word other than true, false or null"
	}

	return reason.NotJSON, "invalid syntax"
}

// looksBase64 reports whether text begins like JSON or gzip in base64.
func looksBase64(text []byte) bool {
	head, _ := base64.StdEncoding.DecodeString(string(text[:min(4, len(text))]))
	return bytes.HasPrefix(head, []byte("\x1f\x8b")) || regexp.MustCompile(`^[{\[]["{}\[\]\s]`).Match(head)
}

// describeTrailing describes trailing data after a complete value. rest has no leading whitespace.
func describeTrailing(rest []byte) string {
	switch {
	case bytes.HasPrefix(rest, []byte("{")), bytes.HasPrefix(rest, []byte("[")):
		return "another value follows the first; send each as a separate message"
	case len(bytes.Trim(rest, "\x00")) == 0:
		return "NUL characters follow the value"
	}
	return "unexpected data after the value"
}
