package erasure_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/erasure"
)

func (f *fixture) replies() int {
	f.t.Helper()
	counts, err := f.Services.Broker.Counts("replies")
	require.NoError(f.t, err)
	return counts.Total()
}

func TestErase_LeavesNoContentOfAPartitionInTheStore(t *testing.T) {
	onEachStore(t, func(t *testing.T, f *fixture) {
		const first = `{"name":"ERASED1","note":"ERASED1-body"}`
		f.deliver("other", "c2", `{"name":"SPARED1"}`)
		f.deliver("rejected-other", "c2", `{"name":"SPARED2","reject":"early"}`)
		f.deliver("m1", "c1", first)
		f.deliver("m1", "c1", `{"name":"ERASED2-conflict"}`)
		f.deliver("m3", "c1", `{"name":"ERASED3-rejected","reject":"early"}`)
		f.deliver("m4", "c1", `ERASED4-unreadable`)
		f.deliver("m5", "c1", `{"name":"ERASED5","to":"missing"}`)
		f.deliver("m6", "c1", `{"name":"ERASED6-edited","reject":"early"}`)
		f.request("k1", "c1", `{"name":"ERASED7"}`)

		edited := filepath.Join(t.TempDir(), "edited.json")
		require.NoError(t, os.WriteFile(edited, []byte(`{"name":"ERASED8"}`), 0o600))
		f.run(0, "deadletter", "edit", "8", "--body-file", edited, "--reason", "test")
		f.run(0, "outbox", "discard", "m5", "--execute", "--reason", "test")
		f.discardAll()

		before := f.dump()
		for _, marker := range []string{
			"ERASED1-outcome", "ERASED1-step", "ERASED1-body", "ERASED1-reply", "ERASED2-conflict", "ERASED3-rejected",
			"ERASED4-unreadable", "ERASED5-reply", "ERASED6-edited", "ERASED7-outcome", "ERASED8-outcome",
			"ERASED7-path", "ERASED1-subject",
		} {
			require.Contains(t, before, marker)
		}

		preview := f.run(0, "erase", "--partition-value", "c1")
		require.Regexp(t, `m1 +outcome, 1 step result, kept body, subject, messages kept for replay`, preview)
		require.Regexp(t, `request k1 from web +outcome.*operation`, preview)
		require.Regexp(t, `m5 +archived outbox`, preview)
		require.Contains(t, preview, "Nothing was done.")
		require.Equal(t, before, f.dump())

		require.Contains(t, f.erase(0, "--partition-value", "c1"), "Erased the content of")
		after := f.dump()
		require.NotContains(t, after, "ERASED")
		require.NotContains(t, after, "erasedStatus", "a subject does not make a message a request")
		require.Equal(t, strings.Count(before, "SPARED"), strings.Count(after, "SPARED"))
		require.Positive(t, strings.Count(before, ".placement-"))
		require.Equal(t, strings.Count(before, ".placement-"), strings.Count(after, ".placement-"))

		require.Contains(t, f.erase(0, "--partition-value", "c1"), "Nothing is left to erase")
		require.Equal(t, after, f.dump(), "a repeat writes nothing")
		require.Regexp(t, `erase +done.*partition c1 .*ticket 1`, f.run(0, "deadletter", "log"))
		require.Contains(t, f.run(4, "deadletter", "restore", "5", "--reason", "test"), "was erased")
		require.Contains(t, f.run(0, "get", "m1", "--partition-value", "c1"), "An operator has erased")

		calls, replies := f.calls.Load(), f.replies()
		f.deliver("m1", "c1", first)
		require.Empty(t, f.DeadLetters(), "a repeat is a duplicate")
		require.True(t, f.request("k1", "c1", `{"name":"ERASED7"}`).Erased)
		require.Equal(t, calls, f.calls.Load())
		require.Equal(t, replies, f.replies())
		require.NotContains(t, f.dump(), "ERASED")

		f.deliver("m1", "c1", `{"name":"changed"}`)
		require.Contains(t, f.DeadLetters()[0].Description, "an operator has erased")
		require.Contains(t, f.run(4, "deadletter", "diff", "10"), "an operator has erased")
	})
}

func TestErase_OfAKeySparesTheRestOfItsPartition(t *testing.T) {
	onEachStore(t, func(t *testing.T, f *fixture) {
		f.deliver("m 1", "c1", `{"name":"ERASED1"}`)
		f.deliver("m 1", "c1", `{"name":"ERASED2"}`)
		f.deliver("m2", "c1", `{"name":"SPARED1"}`)
		f.deliver("m3", "", `{"name":"ERASED3 has no partition"}`)
		f.request("k1", "c1", `{"name":"ERASED4"}`)
		f.request("k2", "c1", `{"name":"ERASED5"}`)
		f.deliver("k1", "c1", `{"name":"SPARED2"}`)
		f.discardAll()
		spared := strings.Count(f.dump(), "SPARED")

		var plan erasure.Plan
		output := f.Run(f.program, "erase", "k2", "--caller", "web", "--partition-value", "c1", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(output), &plan))
		require.Contains(t, f.run(0, "erase", "--partition-value", "c1"), "1 message whose key or partition cannot be")

		for _, key := range [][]string{{"m 1"}, {"m3"}, {"k1", "--caller", "web"}, {plan.Records[0].DocumentID}} {
			f.erase(0, append(key, "--partition-value", "c1")...)
		}

		require.NotContains(t, f.dump(), "ERASED")
		require.Equal(t, spared, strings.Count(f.dump(), "SPARED"))

		require.Contains(t, f.erase(4, "absent", "--partition-value", "c1"), "nothing is stored")
		require.Contains(t, f.erase(2, "", "--partition-value", "c1"), "KEY is missing or empty")
		require.Contains(t, f.erase(2, "--caller", "web", "--partition-value", "c1"), "give a key")
		require.Contains(t, f.run(2, "erase", "m2", "--partition-value", "c1", "--execute"), "--reason is missing")
		if f.url == "" {
			require.Contains(t, f.erase(2, "m2"), "only with its partition value")
		}
	})
}

func TestErase_RefusesWhileSomethingIsPending(t *testing.T) {
	onEachStore(t, func(t *testing.T, f *fixture) {
		const declined = `{"name":"ERASED3","reject":"late"}`
		f.deliver("m1", "c1", `{"name":"ERASED1"}`)
		f.freezeReplicas()
		f.deliver("m2", "c1", `{"name":"ERASED2","to":"missing"}`)
		f.deliver("m3", "c1", declined)
		stored := strings.Count(f.dump(), "ERASED")

		refusal := f.erase(1, "--partition-value", "c1", "--abandon-claims")
		require.Regexp(t, `m2 +Its outgoing messages are not sent`, refusal)
		require.Regexp(t, `m3 +Its attempt has ended without a commit, and the steps \["verify"\] are done`, refusal)
		require.Equal(t, stored, strings.Count(f.dump(), "ERASED"))
		require.NotContains(t, f.dump(), "ticket 1")

		f.run(0, "outbox", "discard", "m2", "--partition-value", "c1", "--execute", "--reason", "test")
		f.discardAll()
		require.Contains(t, f.erase(1, "--partition-value", "c1"), "add --abandon-claims")
		require.Contains(t, f.dump(), "ERASED1-outcome")

		f.erase(0, "--partition-value", "c1", "--abandon-claims")
		require.NotContains(t, f.dump(), "ERASED")

		calls := f.calls.Load()
		f.deliver("m3", "c1", declined)
		require.Empty(t, f.DeadLetters())
		require.Equal(t, calls, f.calls.Load(), "an abandoned claim's call is not repeated")
	})
}
