package pgapp_test

import (
	"encoding/csv"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
)

// listLost runs the commands of the manual, and returns their rows by message ID.
func listLost(t *testing.T, former, restored string) map[string][]string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operations/recovery.md")
	require.NoError(t, err)

	_, script, _ := strings.Cut(string(page), "## PostgreSQL is restored from a backup")
	_, script, _ = strings.Cut(script, "```sh\n")
	script, _, _ = strings.Cut(script, "```")

	dir := t.TempDir()
	shell(t, dir, script, "FORMER_URL="+former, "RESTORED_URL="+restored)
	text, err := os.ReadFile(filepath.Join(dir, "lost.csv"))
	require.NoError(t, err)
	rows, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	require.NoError(t, err)

	lost := map[string][]string{}
	for _, row := range rows[1:] {
		lost[row[1]] = row
	}
	return lost
}

func shell(t *testing.T, dir, script string, environ ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "sh", "-ec", script)
	c.Dir = dir
	c.Env = append(os.Environ(), environ...)

	out, err := c.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestRestore_ManualListsWhatWasLost(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"sh", "psql", "pg_dump", "pg_restore"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}

	f := migrated(t)
	c := f.committer()
	request := func(caller, key string, failure error) {
		_, err := c.Commit(t.Context(), worker.Request{Caller: caller, Key: key}, charging(failure))
		require.Equal(t, failure == nil, err == nil, err)
	}

	f.deliver("kept", `{"id":"a"}`, "erased", `{"id":"b"}`)
	request("web", "kept request", nil)
	request("web", "resolved", errNoResponse)
	request("web", "released", errNoResponse)

	// This record is older than the backup, but its transaction commits later.
	spanning := f.connect()
	defer spanning.Close(t.Context())
	_, err := spanning.Exec(t.Context(), `BEGIN; INSERT INTO orderworker.inbox
		SELECT 'spanning', consumer, 'spanning', written_at, NULL, NULL, false, record
		FROM orderworker.inbox WHERE message_id = 'kept'`)
	require.NoError(t, err)

	restored := pgtest.URL(t)
	shell(t, t.TempDir(), `pg_dump -Fc -f backup "$FROM"; pg_restore -d "$TO" backup`, "FROM="+f.url, "TO="+restored)
	require.Empty(t, listLost(t, f.url, restored))

	_, err = spanning.Exec(t.Context(), "COMMIT")
	require.NoError(t, err)
	f.deliver("lost", `{"id":"c"}`)
	request("web", "paid", nil)
	request("a webhook", "event\x00", nil)
	request("web", "doubt", errNoResponse)
	f.ok("claims", "resolve", "resolved", "--caller", "web", "--as", "done", "--outcome", `"ch_2"`, "--reason", "seen")
	request("web", "resolved", nil)
	f.ok("claims", "resolve", "released", "--caller", "web", "--as", "not-done", "--reason", "not seen")
	f.ok("erase", "erased", "--execute", "--reason", "asked")

	lost := listLost(t, f.url+"&options=-cdefault_transaction_read_only%3Don", restored)
	kinds := map[string]string{}
	for id, row := range lost {
		kinds[id] = row[0]
	}
	require.Equal(t, map[string]string{
		"spanning": "message", "lost": "message", "paid": "request", "event\uFFFD": "request", "resolved": "request",
		"doubt": "claim", "erased": "changed", "released": "released",
	}, kinds)
	require.Regexp(t, `web.*charge.*ch_1.*paid`, strings.Join(lost["paid"], " "))

	const calls = 4
	require.Contains(t, lost["doubt"][calls], "charge")
	require.Contains(t, lost["resolved"][calls], "ch_2", "the backup has this step in doubt")

	after := startAt(t, restored)
	after.ok("check")
	after.deliver("kept", `{"id":"a"}`, "lost", `{"id":"c"}`)
	require.Equal(t, 3, after.count("SELECT count(*) FROM invoices"))
}
