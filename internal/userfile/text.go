// Package userfile reads the JSON files that users supply, as editors and shells save them: in
// UTF-8 or UTF-16, with or without a byte order mark, and with any line ending.
//
// [JSON] reads a configuration file and [Records] a sequence of objects. Both bound their input and
// report errors by line. Neither replaces bytes that it cannot decode.
package userfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

var errUTF16 = errors.New("invalid or truncated UTF-16; save the file as UTF-8")

// A textReader yields a file as UTF-8 with LF line endings. Its first error is final, so a terminal
// is never read again after its end.
type textReader struct {
	in      *bufio.Reader
	order   binary.ByteOrder // nil for UTF-8
	pending []byte           // rest of a character converted from UTF-16
	encoded [utf8.UTFMax]byte
	afterCR bool

	line        int
	size, limit int64
	err         error
}

func newTextReader(r io.Reader, limit int64) *textReader {
	t := &textReader{in: bufio.NewReader(r), line: 1, limit: limit}

	head, err := t.in.Peek(4)
	if errors.Is(err, io.EOF) {
		t.in = bufio.NewReader(bytes.NewReader(head))
	} else if err != nil {
		t.err = err
		return t
	}

	// JSON starts with an ASCII character, so a NUL reveals the encoding if there is no mark.
	starts := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		t.err = errors.New("UTF-32 is not supported; save the file as UTF-8")
	case starts("\x1f\x8b"), starts("PK\x03\x04"):
		t.err = errors.New("the file is compressed; extract it first")
	case starts("\xff\xfe"), len(head) > 1 && head[1] == 0:
		t.order = binary.LittleEndian
	case starts("\xfe\xff"), starts("\x00"):
		t.order = binary.BigEndian
	}

	return t
}

// next returns the next byte, or false at the end of the input or on an error.
func (t *textReader) next() (byte, bool) {
	if t.err != nil {
		return 0, false
	}

	c, err := t.decode()
	if err == nil && c == '\n' && t.afterCR {
		c, err = t.decode()
	}
	if err == nil && t.size == t.limit {
		err = fmt.Errorf("the file exceeds the limit of %d MiB", t.limit>>20)
	}
	if err != nil {
		t.err = err
		return 0, false
	}

	t.size++
	t.afterCR = c == '\r'
	if c == '\r' || c == '\n' {
		t.line++
		return '\n', true
	}

	return c, true
}

// failure returns the error that ended the input early, if any.
func (t *textReader) failure() error {
	if t.err == nil || errors.Is(t.err, io.EOF) {
		return nil
	}
	return fmt.Errorf("line %d: %w", t.line, t.err)
}

func (t *textReader) decode() (byte, error) {
	if t.order == nil {
		return t.in.ReadByte()
	}

	if len(t.pending) == 0 {
		r, err := t.codeUnit()
		if err != nil {
			return 0, err
		}
		if utf16.IsSurrogate(r) {
			low, err := t.codeUnit()
			r = utf16.DecodeRune(r, low)
			if err != nil || r == utf8.RuneError {
				return 0, errUTF16
			}
		}
		t.pending = utf8.AppendRune(t.encoded[:0], r)
	}

	c := t.pending[0]
	t.pending = t.pending[1:]
	return c, nil
}

func (t *textReader) codeUnit() (rune, error) {
	unit := t.encoded[:2]
	_, err := io.ReadFull(t.in, unit)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errUTF16
	}
	return rune(t.order.Uint16(unit)), err
}

// A stringTracker follows JSON strings through a text, byte by byte.
type stringTracker struct{ inside, escaped bool }

// consume reports whether c is part of a string, including its quotes.
func (s *stringTracker) consume(c byte) bool {
	switch {
	case s.escaped:
		s.escaped = false
	case c == '"':
		s.inside = !s.inside
		return true
	case c == '\\':
		s.escaped = s.inside
	}
	return s.inside
}
