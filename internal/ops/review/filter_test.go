package review_test

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
)

func TestFilter_TextKeyNumberAndNoReason(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		subject, session, encoding := "Invoice", "desk-7", "gzip"
		plain := message("a", `{"city":"Zürich"}`)
		plain.Properties.Subject = &subject
		plain.Properties.GroupID = &session
		plain.Properties.CorrelationID = "corr-9"
		w.deadLetter("One", plain)
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, err := z.Write([]byte(`{"city":"Basel"}`))
		require.NoError(t, err)
		require.NoError(t, z.Close())
		packed := message("b", b.String())
		packed.Properties.ContentEncoding = &encoding
		packed.ApplicationProperties = map[string]any{"tenant": "north"}
		w.deadLetter("", packed)
		w.deadLetter("Two", message("a", "not readable"))
		for name, tt := range map[string]struct {
			f    review.Filter
			want string
		}{
			"part of the body in any case": {review.Filter{Text: "zÜRI"}, "1"},
			"compressed body":              {review.Filter{Text: "basel"}, "2"},
			"subject":                      {review.Filter{Text: "invoice"}, "1"},
			"correlation id":               {review.Filter{Text: "corr-9"}, "1"},
			"session":                      {review.Filter{Text: "desk-7"}, "1"},
			"property":                     {review.Filter{Text: "NORTH"}, "2"},
			"sequence number":              {review.Filter{Text: "3"}, "3"},
			"text and a verdict": {review.Filter{
				Text:   "a",
				States: []review.State{review.State(review.Unreadable)},
			}, "3"},
			"no match":                         {review.Filter{Text: "nosuch"}, ""},
			"Go map syntax is not searched":    {review.Filter{Text: "map"}, ""},
			"key includes unreadable messages": {review.Filter{Key: "a"}, "1 3"},
			"no reason":                        {review.Filter{Reasons: []string{queue.NoReason}}, "2"},
			"sequence numbers":                 {review.Filter{Sequences: map[int64]bool{3: true, 1: true}}, "1 3"},
			"sequence numbers and reason": {review.Filter{
				Sequences: map[int64]bool{3: true, 1: true},
				Reasons:   []string{"Two"},
			}, "3"},
			"empty sequence set": {review.Filter{Sequences: map[int64]bool{}}, ""},
		} {
			var got []string
			for _, item := range w.list(tt.f) {
				got = append(got, queue.Value(item.DeadLetter.Sequence))
			}
			require.Equal(t, tt.want, strings.Join(got, " "), name)
		}
	})
}

func TestFilter_TextFindsWhatPeopleRead(t *testing.T) {
	t.Parallel()

	const escaped = `{"name":"M\u00fcller"}`
	in := func(charset encoding.Encoding, text string) string {
		encoded, err := charset.NewEncoder().String(text)
		require.NoError(t, err)
		return encoded
	}
	body := func(text string) *amqp.Message { return message("a", text) }
	property := func(value any) *amqp.Message {
		m := body(`{}`)
		m.ApplicationProperties = map[string]any{"customer": value}
		return m
	}
	gzipped := func(text string) *amqp.Message {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, err := z.Write([]byte(text))
		require.NoError(t, errors.Join(err, z.Close()))

		m := body(b.String())
		m.Properties.ContentEncoding = new("gzip")
		return m
	}

	const dotNet = "@\x06string\x083http://schemas.microsoft.com/2003/10/Serialization/\xb7\x0c"
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	event := `{"data_base64":"` + base64.StdEncoding.EncodeToString([]byte(escaped)) + `"}`

	for name, tt := range map[string]struct {
		message *amqp.Message
		text    string
	}{
		"lower-case escape":   {body(escaped), "MÜLLER"},
		"upper-case escape":   {body(`{"name":"M\u00FCller"}`), "müller"},
		"the escape itself":   {body(escaped), `M\u00fcller`},
		"surrogate pair":      {body(`{"note":"a\uD83D\uDE00b"}`), "a😀b"},
		"lone surrogate":      {body(`{"name":"\ud83d\u00fcber"}`), "über"},
		".NET escapes":        {body(`{"a":"\u002B49 \u003C\u0026\u003E \u0027\u0022"}`), `+49 <&> '"`},
		"short escapes":       {body(`{"a":"2026\/17 \"C:\\new\""}`), `2026/17 "C:\new"`},
		"JSON within JSON":    {body(`"{\"name\":\"M\\u00fcller\"}"`), "Müller"},
		"truncated JSON":      {body(`{"name":"M\u00fcller \u00`), "Müller"},
		"XML":                 {body(`<a>M&#252;ller &amp; Co</a>`), "Müller & Co"},
		"byte order mark":     {body("\ufeff" + escaped), "Müller"},
		"UTF-16":              {body(in(utf16, escaped)), "Müller"},
		"UTF-16 with a mark":  {body(in(unicode.UTF16(unicode.BigEndian, unicode.UseBOM), "東京")), "東京"},
		"UTF-32":              {body(in(utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), escaped)), "Müller"},
		"Windows-1252":        {body(in(charmap.Windows1252, `{"a":"Müller 5€"}`)), "Müller 5€"},
		"UTF-8 within binary": {body("\x0a\xffMüller"), "Müller"},
		"gzip":                {gzipped(escaped), "Müller"},
		"gzip of UTF-16":      {gzipped(in(utf16, "Müller")), "Müller"},
		".NET envelope":       {body(dotNet + in(utf16, "Müller")), "Müller"},
		"CloudEvent data":     {body(event), "Müller"},
		"AMQP map":            {&amqp.Message{Value: map[string]any{"name": "Müller"}}, "Müller"},
		"property":            {property(escaped), "Müller"},
		"binary property":     {property([]byte("Müller")), "Müller"},
		"decomposed body":     {body(`{"name":"Mu\u0308ller"}`), "Müller"},
		"decomposed text":     {body(escaped), "Mu\u0308ller"},
		"before an accent":    {body("{\"name\":\"Rene\u0301\"}"), "rene"},
		"final sigma":         {body(`{"name":"Νίκος"}`), "ΝΊΚΟΣ"},
		"sharp s":             {body(`{"street":"Stra\u00dfe"}`), "STRASSE"},
	} {
		item := review.Item{DeadLetter: queue.Parse(encode(t, tt.message))}
		assert.True(t, review.Filter{Text: tt.text}.Matches(item), name)
		assert.False(t, review.Filter{Text: "Möller"}.Matches(item), name)
		assert.False(t, review.Filter{Text: "Muller"}.Matches(item), name)
	}
}

func TestExamine_UnreadableShowsStoredDocument(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.apply("a", `{"n":1}`)
		for _, m := range []*amqp.Message{message("a", "n=1"), message("b", "n=2"), message(" ", "n=3")} {
			w.deadLetter("NotJSON", m)
		}

		items := w.list(review.Filter{})
		require.JSONEq(t, `{"n":1}`, string(items[0].Stored))
		require.Empty(t, items[0].Absence)
		require.Contains(t, items[0].Verdict.Detail, "with this key was committed")
		require.Contains(t, items[1].Absence, "Nothing is stored under its key")
		require.Contains(t, items[1].Verdict.Detail, items[1].Absence, "the web UI and the CLI agree")
		require.Contains(t, items[2].Absence, "no key")

		w.deadLetter("ContentConflict", message("a", `{"n":2}`))
		require.Empty(t, w.list(review.Filter{})[3].Absence, "the stored document is shown")
	})
}
