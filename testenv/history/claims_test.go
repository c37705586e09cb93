package history_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
)

// claims describes a consumer that claims each message.
var claims = history.Expect{
	Record:     isRecord,
	DocumentID: func(id string) string { return "r" + id },
	Stored:     []string{"r1"},
	InProgress: func(id string, body []byte) bool { return isRecord(id) && strings.Contains(string(body), "claimed") },
}

// record returns a write of the inbox record of message 1.
func record(op, body string, created bool) history.Event {
	e := store(op, "r1", 201)
	e.Effect = true
	e.Writes = []history.Write{{ID: "r1", Created: created, Body: json.RawMessage(body)}}
	return e
}

func TestCheck_ClaimIsNotACommit(t *testing.T) {
	sent := []history.Event{broker(history.Send, "1", 1, ""), broker(history.Lock, "1", 1, "L1")}
	claimed, done := record(history.CreateDocument, `"claimed"`, true), record(history.ReplaceDocument, `"done"`, false)
	again := record(history.ReplaceDocument, `"claimed"`, false)
	for _, tt := range []struct {
		name   string
		events []history.Event
		want   string
	}{
		{
			"completed after its claim was completed",
			[]history.Event{claimed, again, done, broker(history.Complete, "1", 1, "L1")},
			"",
		},
		{
			"completed under its claim",
			[]history.Event{claimed, broker(history.Complete, "1", 1, "L1")},
			"without writing or reading document r1",
		},
		{
			"completed after a read of a claim",
			[]history.Event{claimed, store(history.ReadDocument, "r1", 200), broker(history.Complete, "1", 1, "L1")},
			"without writing or reading",
		},
		{"not completed, and claimed to the end", []history.Event{claimed, again}, ""},
		{"claimed once more after it was completed", []history.Event{claimed, done, again, done}, "created twice"},
		{"changed after it was completed", []history.Event{claimed, done, done}, "was overwritten or changed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := history.Check(script(append(sent, tt.events...)...).Events(), claims)
			if tt.want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tt.want)
			}
		})
	}
}
