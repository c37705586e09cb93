package worker

import (
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
)

func TestDescribe_IncomparableRecord(t *testing.T) {
	newer := &fingerprint.Fingerprint{Hash: "aa", Parameters: fingerprint.Parameters{Version: 9, Algorithm: "blake3"}}
	damaged := &fingerprint.Fingerprint{
		Hash:       "aa",
		Parameters: fingerprint.Parameters{Version: 1, Algorithm: "sha256", Form: "JSON"},
	}

	for _, tt := range []struct {
		name   string
		record Record
		want   []string
	}{
		{
			"parameters of a newer version",
			Record{Key: "1", Attempt: "a", Fingerprint: newer},
			[]string{"version 9", "blake3", "with that release"},
		},
		{
			"corrupt parameters",
			Record{Key: "1", Attempt: "a", Fingerprint: damaged},
			[]string{`form "JSON"`, "was edited", "manually"},
		},
		{"foreign document", Record{}, []string{"another application", "discard"}},
		{"missing key", Record{Attempt: "a", Fingerprint: newer}, []string{"its key is missing", "manually"}},
		{"missing hash", Record{Key: "1", Attempt: "a"}, []string{"missing or damaged", "manually"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			text := describe(Result{
				Judgement: HashMissing,
				Commit:    Commit{Key: identity.Text("1"), DocumentID: "1"},
				Outcome:   Outcome{Existing: &tt.record},
			}, false)

			for _, want := range tt.want {
				require.Contains(t, text, want)
			}
		})
	}
}

func TestDescribe_ConflictPaths(t *testing.T) {
	f := fingerprint.Fingerprint{Hash: "aa"}
	r := Result{
		Admitted:  true,
		Cause:     CauseConflict,
		Judgement: Conflict,
		Commit:    Commit{Key: identity.Text("1"), DocumentID: "1"},
		Outcome:   Outcome{Existing: &Record{Key: "1", Fingerprint: &f}},
	}

	for _, tt := range []struct {
		name        string
		differences []fingerprint.Difference
		want, lines string
	}{
		{"a value that changed", []fingerprint.Difference{{Path: "/a", Kind: fingerprint.Changed}}, "at /a.", "/a"},
		{
			"removed and added members",
			[]fingerprint.Difference{{Path: "/a", Kind: fingerprint.Removed}, {Path: "/b", Kind: fingerprint.Added}},
			"at /a (only in the stored document), /b (only in this message).",
			"/a\n/b",
		},
		{
			"two names that look alike",
			[]fingerprint.Difference{
				{Path: "/cafe\u0301", Kind: fingerprint.Removed},
				{Path: "/caf\u00e9", Kind: fingerprint.Added},
			},
			`at "/cafe\u0301" (only in the stored document), "/caf\u00e9" (only in this message).`,
			"/cafe\u0301\n/caf\u00e9",
		},
		{
			"a name with a line feed in it",
			[]fingerprint.Difference{
				{Path: "/a\n/b", Kind: fingerprint.Changed},
				{Path: "/c", Kind: fingerprint.Changed},
			},
			`at "/a\n/b", /c.`,
			`"/a\n/b"` + "\n/c",
		},
		{
			"bodies that differ as a whole",
			[]fingerprint.Difference{{Kind: fingerprint.Changed}},
			"at the whole body.",
			"the whole body",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := r
			r.Differences = tt.differences
			require.Contains(t, describe(r, false), tt.want)
			require.Equal(t, tt.lines, noteOf(r, "", "").Properties[PropertyPaths])
		})
	}
}

func TestDescribe_NoIncomingHash(t *testing.T) {
	f := fingerprint.Fingerprint{
		Hash:       "aa",
		Parameters: fingerprint.Parameters{Version: 1, Algorithm: "sha256", Form: "json", Only: []string{"/order"}},
	}

	r := Result{
		Judgement: Conflict,
		Commit:    Commit{Key: identity.Text("1")},
		Outcome:   Outcome{Existing: &Record{Key: "1", Fingerprint: &f}},
	}
	require.Contains(t, describe(r, false), "Stored hash aa; this message has none of the values that the hash covers")

	r.ArrivedHash = "bb"
	require.Contains(t, describe(r, false), "Stored hash aa, incoming hash bb.")
}

func TestNote_SizeIsBounded(t *testing.T) {
	long := strings.Repeat("日", 100_000)
	r := Result{
		Cause:       CauseConflict,
		Reason:      long,
		Detail:      long,
		Admitted:    true,
		Commit:      Commit{DocumentID: long},
		Outcome:     Outcome{Existing: &Record{Fingerprint: &fingerprint.Fingerprint{Hash: long}}},
		ArrivedHash: long,
	}

	for range maxDifferences {
		r.Differences = append(r.Differences, fingerprint.Difference{Path: long})
	}

	n := noteOf(r, "", long)
	total := len(n.Reason) + len(n.Description)
	for name, value := range n.Properties {
		total += len(name) + len(value.(string))
	}

	require.LessOrEqual(t, total, 12_000, "the 64 KiB property limit is shared with the sender")
	require.Len(t, n.Properties, 6)
	require.Empty(t, n.Bare().Properties)
	require.Empty(t, n.Bare().Description)
	require.Equal(t, n.Reason, n.Bare().Reason)
}

func TestDescribe_CoversEveryFailure(t *testing.T) {
	r := Result{
		Admitted: true,
		Commit:   Commit{Key: identity.Text("1042"), DocumentID: "1042"},
		Outcome: Outcome{
			Blocking: "line-7",
			Existing: &Record{
				Key:          "77",
				Unknown:      "version 2",
				MissingParts: []string{"line-3"},
				Fingerprint:  &fingerprint.Fingerprint{Hash: "aa"},
			},
		},
	}

	for j, want := range map[Judgement]string{
		Conflict:      "aa",
		HashMissing:   "no usable content hash",
		OtherKey:      "77",
		Blocked:       "line-7",
		Incomplete:    "line-3",
		UnknownRecord: "version 2",
	} {
		r.Judgement = j
		text := describe(r, false)
		require.Contains(t, text, want)
		require.Contains(t, text, "1042")
		require.NotEmpty(t, reasonOf(j))
	}
}

func TestDifferences_RequireOriginalContent(t *testing.T) {
	t.Parallel()

	a, err := admission.New(admission.Config{})
	require.NoError(t, err)
	p := &Pipeline{admitter: a}
	arrived, refusal := a.Admit(&azservicebus.ReceivedMessage{MessageID: "1", Body: []byte(`{"a":1,"b":2}`)})
	require.Nil(t, refusal)

	for _, tt := range []struct {
		name, committed, content string
		want                     []fingerprint.Difference
	}{
		{
			"unchanged",
			`{"a":1,"b":3}`,
			`{"b":3,"a":1}`,
			[]fingerprint.Difference{{Path: "/b", Kind: fingerprint.Changed}},
		},
		{"modified after the commit", `{"a":1,"b":3}`, `{"a":1,"b":3,"shipped":true}`, nil},
		{"transformed by the handler", `{"a":1,"b":3}`, `{"total":4}`, nil},
	} {
		f, err := fingerprint.Compute([]byte(tt.committed), arrived.Fingerprint.Parameters)
		require.NoError(t, err)
		require.Equal(t, tt.want, p.differences(arrived, Record{Fingerprint: &f, Content: []byte(tt.content)}), tt.name)
	}
}
