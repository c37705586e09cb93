package supportcmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

func TestGet_ShowsSteps(t *testing.T) {
	t.Parallel()
	s := newGetOutput("1", driver.Inspection{Record: worker.Record{
		Ignored: "Moved",
		Steps:   []worker.Step{{Name: "charge", Result: []byte(`"ch_1"`)}, {Name: "ship"}},
	}})

	encoded, err := json.Marshal(s)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"steps":[{"name":"charge","result":"ch_1"},{"name":"ship"}]`)
}

// textOf returns the text of get for a record whose message has the given type.
func textOf(t *testing.T, messageType string, i driver.Inspection) string {
	found := newGetOutput("m1", i)
	found.Trace = timeline.Trace{Readable: "m1", Type: messageType}

	var out strings.Builder
	require.NoError(t, new(Source).writeFound(cli.Console{Stdout: &out}, getFlags{}, timeline.Tracer{}, found, false))
	return out.String()
}

func TestGet_ShowsProgramAndOutcome(t *testing.T) {
	t.Parallel()
	text := textOf(t, "payment", driver.Inspection{
		Record: worker.Record{Program: "shop", ProgramVersion: "v2", Outcome: []byte(`{"status":"PAID"}`)},
		Body:   []byte(`{"card":"6001"}`),
	})

	require.Regexp(t, `^message +m1\ntype +payment\nprogram +shop v2\noutcome +{"status":"PAID"}\n$`, text)
}

func TestGet_ShowsClaim(t *testing.T) {
	t.Parallel()
	claim := &worker.ClaimRecord{Number: 2, Since: time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC), Lease: time.Minute}
	text := textOf(t, "", driver.Inspection{Record: worker.Record{Claim: claim}})

	require.Regexp(t, `^message +m1\nclaim +attempt 2, since 2026-03-01T10:00:00Z, in progress, .* 1m0s\n$`, text)
}

func TestGet_ShowsOnlyTheFirstNamedDocuments(t *testing.T) {
	t.Parallel()
	content := []byte(`{"amount":-40,"note":"a:b"}`)
	documents := []driver.Document{
		{Type: "payment", Content: content},
		{Name: storable.PartInboxRecord, Type: storable.TypeInboxRecord},
		{Name: storable.PartOutbox, Type: storable.TypeOutbox, Content: content},
	}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		documents = append(documents, driver.Document{Name: name, Type: "entry", Content: content})
	}

	require.Equal(t, `message           m1
document name     a: { "amount": -40, "note": "a:b" }
document name     b: { "amount": -40, "note": "a:b" }
document name     c: { "amount": -40, "note": "a:b" }
more documents    2, shown by -o json
`, textOf(t, "", driver.Inspection{Documents: documents}))
}

func TestGet_EscapesAndClipsStoredText(t *testing.T) {
	t.Parallel()
	stored := "\x1b[2J\nstatus\u202e" + strings.Repeat("é", 1000)
	text := textOf(t, "", driver.Inspection{
		Record:    worker.Record{Program: stored, Outcome: []byte(stored)},
		Documents: []driver.Document{{Name: "line\n1", Type: "line", Content: []byte(stored)}},
	})

	require.Equal(t, 4, strings.Count(text, "\n"))
	require.Equal(t, 3, strings.Count(text, "é…\n"))
	require.NotContains(t, text, "\x1b")
	require.NotContains(t, text, "\u202e")
	require.NotContains(t, text, strings.Repeat("é", maxShownCharacters))
}
