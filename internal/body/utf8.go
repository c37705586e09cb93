package body

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/orderworker/orderworker/worker/reason"
)

// notUTF8 rejects a body that is not UTF-8 and names its likely format. It returns nil for valid
// text.
func notUTF8(text []byte, gunzipped bool) *reason.Refusal {
	if encoding := wideEncoding(text); encoding != "" {
		return reason.Refuse(reason.InvalidUTF8,
			"The body is %s, not UTF-8 (offset 0). The sender must encode its text as UTF-8.",
			encoding)
	}
	if utf8.Valid(text) {
		return nil
	}

	offset := 0
	for r, size := utf8.DecodeRune(text); r != utf8.RuneError || size > 1; r, size = utf8.DecodeRune(text[offset:]) {
		offset += size
	}

	hint := "The sender must encode its text as UTF-8"
	switch form := sniffFormat(text); {
	case gunzipped && form == "gzip":
		hint = "It is gzip within gzip: the sender must compress it once"
	case form == "gzip":
		hint = "It looks like gzip: the sender must set the application property Content-Encoding to gzip"
	case form != "":
		hint = "It looks like " + form +
			": the sender must send text, or gzip with the application property Content-Encoding"
	}

	return reason.Refuse(reason.InvalidUTF8, "The body is not UTF-8 text (offset %d of %d). %s.",
		offset, len(text), hint)
}

// sniffFormat names the format that data's first bytes indicate, or returns "".
func sniffFormat(data []byte) string {
	for _, format := range []struct{ name, begins string }{
		{"gzip", "\x1f\x8b"}, {"gzip in base64", "H4sI"}, {"zlib", "\x78\x01"}, {"zlib", "\x78\x9c"},
		{"zlib", "\x78\xda"},
		{"zstd", "\x28\xb5\x2f\xfd"}, {"a serialised Java object", "\xac\xed\x00\x05"},
	} {
		if bytes.HasPrefix(data, []byte(format.begins)) {
			return format.name
		}
	}
	return ""
}

// wideEncoding detects UTF-16 and UTF-32 by a byte order mark or a zero-padded ASCII character. The
// latter is valid UTF-8, so validation alone would miss it.
func wideEncoding(text []byte) string {
	if !slices.ContainsFunc(text[:min(4, len(text))], func(c byte) bool { return c == 0 || c >= 0xFE }) {
		return "" // the common case
	}

	prefix := ""
	for _, c := range text[:min(4, len(text))] {
		switch {
		case c == 0:
			prefix += "0"
		case c == 0xFE:
			prefix += "E"
		case c == 0xFF:
			prefix += "F"
		case ' ' <= c && c < 0x7F, c == '\t', c == '\r', c == '\n':
			prefix += "a"
		default:
			prefix += "?"
		}
	}

	for _, encoding := range []struct{ begins, name string }{
		{"FE00", "UTF-32 (little endian, with a byte order mark)"},
		{"00EF", "UTF-32 (big endian, with a byte order mark)"},
		{"FE", "UTF-16 (little endian, with a byte order mark)"}, {"EF", "UTF-16 (big endian, with a byte order mark)"},
		{"a000", "UTF-32 (little endian, without a byte order mark)"},
		{"000a", "UTF-32 (big endian, without a byte order mark)"},
		{"a0", "UTF-16 (little endian, without a byte order mark)"},
		{"0a", "UTF-16 (big endian, without a byte order mark)"},
	} {
		if strings.HasPrefix(prefix, encoding.begins) {
			return encoding.name
		}
	}

	return ""
}
