package deadletter_test

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/deadletter"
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
			f    deadletter.Filter
			want string
		}{
			"part of the body in any case": {deadletter.Filter{Text: "zÜRI"}, "1"},
			"compressed body":              {deadletter.Filter{Text: "basel"}, "2"},
			"subject":                      {deadletter.Filter{Text: "invoice"}, "1"},
			"correlation id":               {deadletter.Filter{Text: "corr-9"}, "1"},
			"session":                      {deadletter.Filter{Text: "desk-7"}, "1"},
			"property":                     {deadletter.Filter{Text: "NORTH"}, "2"},
			"sequence number":              {deadletter.Filter{Text: "3"}, "3"},
			"text and a verdict": {deadletter.Filter{
				Text:  "a",
				Kinds: []deadletter.Kind{deadletter.Unreadable},
			}, "3"},
			"no match":                         {deadletter.Filter{Text: "nosuch"}, ""},
			"Go map syntax is not searched":    {deadletter.Filter{Text: "map"}, ""},
			"key includes unreadable messages": {deadletter.Filter{Key: "a"}, "1 3"},
			"no reason":                        {deadletter.Filter{Reasons: []string{deadletter.NoReason}}, "2"},
			"sequence numbers":                 {deadletter.Filter{Sequences: map[int64]bool{3: true, 1: true}}, "1 3"},
			"sequence numbers and reason": {deadletter.Filter{
				Sequences: map[int64]bool{3: true, 1: true},
				Reasons:   []string{"Two"},
			}, "3"},
			"empty sequence set": {deadletter.Filter{Sequences: map[int64]bool{}}, ""},
		} {
			var got []string
			for _, item := range w.list(tt.f) {
				got = append(got, deadletter.Value(item.DeadLetter.Sequence))
			}
			require.Equal(t, tt.want, strings.Join(got, " "), name)
		}
	})
}

func TestExamine_UnreadableShowsStoredDocument(t *testing.T) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.apply("a", `{"n":1}`)
		for _, m := range []*amqp.Message{message("a", "n=1"), message("b", "n=2"), message(" ", "n=3")} {
			w.deadLetter("NotJSON", m)
		}

		items := w.list(deadletter.Filter{})
		require.JSONEq(t, `{"n":1}`, string(items[0].Stored))
		require.Empty(t, items[0].Absence)
		require.Contains(t, items[0].Verdict.Detail, "with this key was committed")
		require.Contains(t, items[1].Absence, "Nothing is stored under its key")
		require.Contains(t, items[1].Verdict.Detail, items[1].Absence, "the web UI and the CLI agree")
		require.Contains(t, items[2].Absence, "no key")

		w.deadLetter("ContentConflict", message("a", `{"n":2}`))
		require.Empty(t, w.list(deadletter.Filter{})[3].Absence, "the stored document is shown")
	})
}

func TestBodyOf_DumpFitsPhone(t *testing.T) {
	m := message("a", "\xff\x00{\"key\":\"v\"}")
	require.Equal(t, "0000  ff 00 7b 22 6b 65 79 22  ..{\"key\"\n0008  3a 22 76 22 7d           :\"v\"}",
		deadletter.BodyOf(m, 100).Text)
}
