package review

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// A Change is one difference between a stored document and a message.
type Change struct {
	Path string `json:"path"`
	// Kind is "added", "removed" or "changed", relative to the stored document.
	Kind string `json:"kind"`
	// Stored and Arrived are the JSON values, truncated and escaped for display. An absent value is
	// empty.
	Stored  string `json:"stored,omitempty"`
	Arrived string `json:"arrived,omitempty"`
}

// Display limits for a diff.
const (
	maxChanges    = 200
	maxChangeText = 400
)

// Changes returns the differences between the stored document and the message, ordered by path. It
// uses the stored fingerprint parameters if there are any. The result is empty if the two are equal
// or cannot be compared.
func (i Item) Changes() []Change {
	if i.Stored == nil || i.Content == nil || processed(i.Verdict.Kind) || i.Verdict.SameBody() {
		return nil
	}

	return jsonChanges(i.Stored, i.Content, i.parameters)
}

func jsonChanges(before, after []byte, parameters fingerprint.Parameters) []Change {
	var out []Change
	for _, d := range fingerprint.Compare(before, after, parameters, maxChanges) {
		c := Change{Path: textfmt.Visible(escapeConfusable(d.Path, false)), Kind: d.Kind}
		stored, _ := fingerprint.Extract(before, d.Path)
		arrived, _ := fingerprint.Extract(after, d.Path)
		switch d.Kind {
		case fingerprint.Added:
			c.Arrived = displayValue(arrived)
		case fingerprint.Removed:
			c.Stored = displayValue(stored)
		default:
			c.Stored, c.Arrived = displayPair(stored, arrived)
		}

		if d.Path == "" && (parameters.Form != fingerprint.FormJSON || !json.Valid(before) || !json.Valid(after)) {
			c.Stored, c.Arrived = displayBodies(before, after)
		}
		out = append(out, c)
	}

	return out
}

// onlyReformatted reports whether the stored content and the message are the same JSON value, under
// parameters that compare bytes.
func (i Item) onlyReformatted() bool {
	if i.parameters.Form == fingerprint.FormJSON || bytes.Equal(i.Stored, i.Content) {
		return false
	}

	stored, storedErr := fingerprint.Canonical(i.Stored, wholeJSON())
	arrived, arrivedErr := fingerprint.Canonical(i.Content, wholeJSON())
	return storedErr == nil && arrivedErr == nil && bytes.Equal(stored, arrived)
}

// Incomparable returns why a diff cannot show whether the message was applied, or "".
func (i Item) Incomparable() string {
	switch i.Verdict.Kind {
	case HashMissing, OtherKey, Incomplete, OtherProgram, OtherSettings, Unreadable:
		return i.Verdict.Meaning()
	}
	return ""
}

// displayValue truncates and escapes a value.
func displayValue(text []byte) string {
	return textfmt.Truncate(textfmt.Visible(string(text[:min(len(text), 4*maxChangeText)])), maxChangeText)
}

// displayPair formats two different values so that the difference is visible. It shows the
// differing part of long values, and escapes look-alike characters there.
func displayPair(stored, arrived []byte) (string, string) {
	a, b := []rune(string(stored)), []rune(string(arrived))
	if max(len(a), len(b)) > maxChangeText {
		a, b = []rune(canonicalText(stored)), []rune(canonicalText(arrived))
	}

	start, end := 0, 0
	for start < min(len(a), len(b)) && a[start] == b[start] {
		start++
	}

	for end < min(len(a), len(b))-start && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}

	odd := homoglyph(a[start:len(a)-end], b[start:len(b)-end]) ||
		homoglyph(b[start:len(b)-end], a[start:len(a)-end])
	show := func(text []rune) string {
		from, before := 0, ""
		if len(text) > maxChangeText && start > maxChangeText/4 {
			from, before = start-maxChangeText/4, "…"
		}
		differing := escapeConfusable(string(text[start:len(text)-end]), odd)
		shown := before + string(text[from:start]) + differing + string(text[len(text)-end:])
		return textfmt.Truncate(textfmt.Visible(textfmt.Truncate(shown, 2*maxChangeText)), maxChangeText)
	}

	return show(a), show(b)
}

// canonicalText returns a value's canonical JSON, so equivalent escapes do not count as a
// difference.
func canonicalText(text []byte) string {
	if p, err := fingerprint.NewParameters(fingerprint.FormJSON, nil, nil); err == nil {
		if canonical, err := fingerprint.Canonical(text, p); err == nil {
			return string(canonical)
		}
	}
	return string(text)
}

// escapeConfusable escapes combining characters and unusual spaces. If all is true, it escapes
// everything outside ASCII.
func escapeConfusable(text string, all bool) string {
	var b strings.Builder
	for _, r := range text {
		if combining(r) || unicode.Is(unicode.Zs, r) && r != ' ' || all && r >= utf8.RuneSelf {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// combining reports whether r may have a precomposed form with the preceding character: accents,
// Hangul jamo and Kana voicing marks.
func combining(r rune) bool {
	return r >= 0x300 && r <= 0x36f || r >= 0x1100 && r <= 0x11ff || r == 0x3099 || r == 0x309a
}

// homoglyph reports whether an ASCII character was replaced by a possible look-alike, such as a
// Cyrillic letter or a dash. Accented Latin letters are distinguishable as they are.
func homoglyph(plain, other []rune) bool {
	return len(plain) == 1 && plain[0] < utf8.RuneSelf && len(other) == 1 && other[0] > unicode.MaxLatin1
}
