//go:build compat

package compat

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	plain     = `{"amount":40}`
	withLines = `{"amount":40,"lines":[{"sku":"a"},{"sku":"b"}]}`
	// audit holds the flags that every review action needs.
	audit = " --actor operator --reason upgrade"
	// raisedBodyLimit overrides the 5-byte limit that the review would inherit from the manifest.
	raisedBodyLimit = "WORKER_BODY_MAX_BYTES=1000"
)

// separateRecords names the setting as every release spells it.
var separateRecords = []string{"WORKER_MARKERS=true", "WORKER_INBOX_RECORD=true"}

// setups are the ways in which a release stores orders. The baselines hold their results, so a
// change here requires recording every release again.
var setups = []struct {
	queue    string
	settings []string
	messages string
}{
	{"plain", nil, messages(withLines, "l1") +
		messages(plain, "p1", `a/b?c#d\e`, "Müller 東京", "~x", "end.", "a%20b+c", strings.Repeat("é", 120)) +
		messages(`{"amount":40,"large":12345678901234567890}`, "n1") +
		`{"message_id_amqp":{"ulong":42},"body":{"amount":40}}
		{"message_id_amqp":{"uuid":"00112233-4455-6677-8899-aabbccddeeff"},"body":{"amount":40}}
		{"message_id_amqp":{"binary_hex":"00ff"},"body":{"amount":40}}` + "\n"},
	{"records", separateRecords, messages(withLines, "m1")},
	{"ttl", slices.Concat(separateRecords, []string{"WORKER_MARKER_TTL=2160h", "WORKER_INBOX_RECORD_TTL=2160h"}),
		messages(plain, "t1")},
	{"consumer", []string{"WORKER_CONSUMER=billing"}, messages(plain, "c1")},
	{"ignore", []string{"WORKER_HASH_IGNORE=/sentAt"}, messages(`{"amount":40,"sentAt":0}`, "i1")},
	{"only", []string{"WORKER_HASH_ONLY=/amount"}, messages(`{"amount":40,"sentAt":0}`, "o1")},
	{"bytes", []string{"WORKER_HASH_FORM=bytes"}, messages(`{"amount": 40}`, "y1")},
	{"property", []string{"WORKER_KEY=property:no"},
		`{"message_id":"x","application_properties":{"no":"k1"},"body":{"amount":40}}` + "\n"},
	{"body", []string{"WORKER_KEY=body:/no"}, messages(`{"amount":40,"no":77}`, "x")},
	{"event", []string{"WORKER_KEY=cloudevents"},
		messages(`{"specversion":"1.0","id":"e1","source":"/s","type":"t","data":{"amount":40}}`, "x")},
}

func messages(body string, ids ...string) string {
	var lines strings.Builder
	for _, id := range ids {
		fmt.Fprintf(&lines, `{"message_id":%q,"body":%s}`+"\n", id, body)
	}
	return lines.String()
}

// playScenario stores the orders of every setup and reviews some dead letters. It writes the files
// of a baseline into dir, and returns the JSON output of each command.
func playScenario(d deployment, dir string) map[string]string {
	for _, s := range setups {
		d.on(s.queue, s.settings...).process(s.messages)
	}

	// Dead letters 2 to 7: a conflict, a malformed body, a repeat and three unprocessed orders.
	d.process(messages(plain, "d1"))
	log := d.process(messages(`{"amount":41}`, "d1") + messages(`"text"`, "d3"))
	d.on(d.queue, "WORKER_BODY_MAX_BYTES=5").process(messages(plain, "d1", "d5", "d6", "d7"))

	d = d.on(d.queue, raisedBodyLimit)
	d.run("", "deadletter reprocess 6"+audit)
	d.run("", "deadletter discard 7 --accept-warning"+audit+" --archive", filepath.Join(dir, "archive.jsonl"))
	d.run("", "deadletter import --as resubmit --execute"+audit, filepath.Join(dir, "archive.jsonl"))
	d.run("", "deadletter export --file", filepath.Join(dir, "export.jsonl"))
	d.run("", "deadletter plan --actor operator --file", filepath.Join(dir, "plan.jsonl"))
	saveDocuments(d, filepath.Join(dir, "documents.jsonl"))

	outputs := map[string]string{"run": log}
	for _, command := range []string{
		"check --peek 1", "get l1", "capacity --rate 100", "deadletter list", "deadletter list --group reason",
		"deadletter show 2", "deadletter diff 2", "deadletter log",
	} {
		if name := strings.Fields(command)[0]; d.version.help(d.t, "orderworker "+name) != "" {
			outputs[command] = d.run("", command+" -o json")
		}
	}

	return outputs
}

func saveDocuments(d deployment, path string) {
	var lines []byte
	for _, doc := range d.Account.Documents(d.Database, d.Container) {
		members := decode[map[string]json.RawMessage](d.t, doc.Body)
		maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "_") })

		line, err := json.Marshal(members)
		require.NoError(d.t, err)
		lines = append(append(lines, line...), '\n')
	}
	require.NoError(d.t, os.WriteFile(path, lines, 0o644))
}

var record = flag.String("record", "", "git revision of a release whose baseline TestRecord writes")

func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("run by make compat-record")
	}

	dir, err := filepath.Abs(filepath.Join("testdata", *record))
	require.NoError(t, err)

	if !slices.Contains(releases(t), *record) {
		recordInterface(t, checkOut(t, *record), dir)
	}
	t.Run("examples", func(t *testing.T) { recordExamples(t, *record, filepath.Join(dir, examplesName)) })
	t.Run("behaviour", func(t *testing.T) { recordBehaviour(t, *record, filepath.Join(dir, "behaviour")) })
}

// recordBehaviour runs the programs of a release and of its predecessors in that release's source.
func recordBehaviour(t *testing.T, release, dir string) {
	target := filepath.Join(string(extract(t, release)), "programs")
	require.NoError(t, os.CopyFS(target, os.DirFS("programs")))

	paths, err := filepath.Glob(filepath.Join(target, "release_*_test.go"))
	require.NoError(t, err)

	for _, path := range paths {
		since := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "release_"), "_test.go")
		if exec.CommandContext(t.Context(), "git", "merge-base", "--is-ancestor", since, release).Run() != nil {
			require.NoError(t, os.Remove(path))
		}
	}

	t.Setenv("GOWORK", "off")
	tool(t, "go", "-C", target, "test", "-tags", "compat", "-vet=off", "-run", "^TestRecord$", ".", "-record", dir)
}

func recordInterface(t *testing.T, v version, dir string) {
	require.NoError(t, os.Mkdir(dir, 0o755))

	lines := slices.Sorted(maps.Keys(surfaceOf(t, v, dir)))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "surface.txt"), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	recordAPI(t, v, dir)

	// No program in cmd links pgstore, so the release's own test writes the database.
	t.Setenv("POSTGRES_REQUIRED", "1")
	tool(t, "go", "-C", filepath.Join(string(v), "tests", "compat"), "test", "-tags", "compat", "-count=1",
		"-run", "^TestDumpPostgres$", ".", "-dump", filepath.Join(dir, dumpName))
	require.FileExists(t, filepath.Join(dir, dumpName))
}

// recordAPI replaces the archive of the Go API. One is enough, because a release that is compatible
// with the previous archive has every name in it.
func recordAPI(t *testing.T, v version, dir string) {
	previous, err := filepath.Glob(filepath.Join(filepath.Dir(dir), "*", "api.zip"))
	require.NoError(t, err)
	require.Len(t, previous, 1)

	tool(t, "go", "-C", "../../tools", "run", "./apicheck", "check", string(v), previous[0])
	tool(t, "go", "-C", "../../tools", "run", "./apicheck", "record", string(v), filepath.Join(dir, "api.zip"))
	require.NoError(t, os.Remove(previous[0]))
}
