package app

import (
	"encoding/csv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func TestDeadletter_ShowsPartitionsSubjectsAndWaitingSessions(t *testing.T) {
	t.Parallel()
	env, settings := serve(t, testenv.Options{Adjust: func(q *servicebus.Queue) {
		q.DeadLetteringOnMessageExpiration = true
	}})
	settings["WORKER_PARTITION"] = "body:/order"
	d := &cliFixture{t: t, env: env, settings: settings}
	d.deadLetterWith(servicebus.Properties{MessageID: "a", GroupID: new("s")}, "no JSON")
	d.deadLetterWith(servicebus.Properties{MessageID: "b", GroupID: new("s"), Subject: new("=1+1")}, `{"order":"A 7"}`)

	require.Regexp(t, `(?s)SUBJECT +PARTITION +NOTES.* b +=1\+1 +A 7 `, d.ok("list"))
	require.Contains(t, d.ok("list", "-o", "json"), `"partition":"A 7"`)

	rows, err := csv.NewReader(strings.NewReader(d.ok("list", "-o", "csv"))).ReadAll()
	require.NoError(t, err)
	require.Equal(t, []string{"description", "subject", "overtaken", "difference", "partition", "attempt"}, rows[0][5:])
	require.Equal(t, "'=1+1", rows[2][6])

	code, stdout, stderr := d.run("reprocess", "2", "1", "--reason", "test")
	require.NotEqual(t, cli.ExitOK, code)
	require.Contains(t, stdout, `2  b  reprocess: waiting. Nothing was done, because message 1 comes earlier`)
	require.Contains(t, stderr, "2 of 2 not done, of which 1 must wait")
}
