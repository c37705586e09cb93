package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// maxConfigBytes limits the input of [JSON].
const maxConfigBytes = 16 << 20

// JSON reads one JSON value of at most 16 MiB and returns it as standard JSON. It accepts comments
// and trailing commas, as .NET configuration does. It rejects duplicate names and invalid UTF-8,
// which encoding/json would silently drop or replace.
func JSON(r io.Reader) ([]byte, error) {
	in := newTextReader(r, maxConfigBytes)

	var text []byte
	for c, ok := in.next(); ok; c, ok = in.next() {
		text = append(text, c)
	}

	if err := in.failure(); err != nil {
		return nil, err
	}

	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	blankExtensions(text)

	dec := jsontext.NewDecoder(bytes.NewBuffer(text))
	if _, err := dec.ReadValue(); err != nil {
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			return nil, fmt.Errorf("line %d: %w", lineAt(text, int(syntax.ByteOffset)), syntax.Err)
		}
		return nil, errors.New("the file is empty")
	}

	if rest := bytes.TrimLeft(text[dec.InputOffset():], " \t\n"); len(rest) > 0 {
		return nil, fmt.Errorf("line %d: unexpected text after the JSON value", lineAt(text, len(text)-len(rest)))
	}

	return text, nil
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// blankExtensions overwrites comments and trailing commas with spaces, which keeps line numbers.
//
// It leaves parsing to the decoder. The parser of tailscale/hujson would overflow the stack on deep
// nesting, quote malformed strings in its errors, and reject comments in a Windows code page.
func blankExtensions(text []byte) {
	var quoted stringTracker
	last, previous := 0, 0 // the last two bytes that are neither whitespace nor a comment

	for i := range text {
		if !quoted.consume(text[i]) {
			switch text[i] {
			case ' ', '\t', '\n':
				continue
			case '/':
				if !blankComment(text[i:]) {
					return // a syntax error, which the decoder reports
				}
				continue
			case '}', ']':
				if text[last] == ',' && !strings.ContainsRune("[{,:", rune(text[previous])) { // it follows a value
					text[last] = ' '
				}
			}
		}

		previous, last = last, i
	}
}

// blankComment blanks the comment at the start of text, and reports whether there was one.
func blankComment(text []byte) bool {
	var comment []byte
	if bytes.HasPrefix(text, []byte("//")) {
		comment, _, _ = bytes.Cut(text, []byte("\n"))
	} else if rest, ok := bytes.CutPrefix(text, []byte("/*")); ok {
		if n := bytes.Index(rest, []byte("*/")); n >= 0 {
			comment = text[:n+len("/**/")]
		}
	}

	for i, c := range comment {
		if c != '\n' {
			comment[i] = ' '
		}
	}

	return comment != nil
}
