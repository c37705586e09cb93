// Package textfmt has the text helpers that error messages and reports share.
package textfmt

import (
	"strconv"
	"unicode/utf8"
)

// Prefix returns the longest prefix of text that has at most limit bytes and splits no character.
func Prefix[T ~string | ~[]byte](text T, limit int) string {
	if len(text) <= limit {
		return string(text)
	}

	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return string(text[:limit])
}

// Plural returns the form of a regular noun that follows the count n.
func Plural(n int, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}

// Count returns n with its regular noun, such as "1 path" or "2 paths".
func Count(n int, noun string) string { return strconv.Itoa(n) + " " + Plural(n, noun) }
