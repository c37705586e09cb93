package app

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// getOutput is the part of get's JSON output that the tests read.
type getOutput struct {
	driver.Cost
	timeline.Trace

	DocumentID, Program, ProgramVersion string
	Fingerprint                         *fingerprint.Fingerprint
	Missing                             []string
	Documents                           []driver.Document
	Flow                                *timeline.Flow
	Listing                             *timeline.History
}

func TestGet_ShowsStoredDocuments(t *testing.T) {
	t.Parallel()
	env, settings := serve(t, testenv.Options{})
	environ := environOf(settings)
	code, stdout, stderr := execute(t, environ, "", "get", "1042")
	require.Equal(t, cli.ExitAbsent, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "nothing is stored for this key: there is no document 1042 in orders/orders")

	code, _, stderr = execute(t, environ, `{"message_id":"1042","body":{"amount":40,"lines":[{"sku":"a"}]}}`,
		"deadletter", "import", "-", "--execute", "--reason", "set up")
	require.Equal(t, cli.ExitOK, code, stderr)
	for name := range settings {
		if name == "SERVICEBUS_CONNECTION_STRING" || name == "SERVICEBUS_QUEUE" {
			delete(settings, name) // the store is enough
		}
	}

	environ = environOf(settings)
	code, stdout, stderr = execute(t, environ, "", "get", "1042")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.Regexp(t, `^message +1042\ntype +order\nstatus +committed\n`, stdout)
	require.Regexp(t, `\nprogram +orderworker \S+\ndocument name +line-1: { "sku": "a" }\n\n`, stdout)
	require.NotRegexp(t, `[0-9a-f]{64}|_etag|amount`, stdout)

	code, stdout, stderr = execute(t, environ, "", "get", "1042", "-o", "json")
	require.Equal(t, cli.ExitOK, code, stderr)
	var s getOutput
	require.NoError(t, json.Unmarshal([]byte(stdout), &s))
	require.Equal(t, []string{"1042", "orderworker"}, []string{s.DocumentID, s.Program})
	require.NotEmpty(t, s.ProgramVersion)
	require.Len(t, s.Fingerprint.Hash, 64)
	require.Len(t, s.Documents, 2)
	require.JSONEq(t, `{"amount":40,"lines":[{"sku":"a"}]}`, string(s.Documents[0].Content))
	require.Equal(t, []string{"order", "line"}, []string{s.Documents[0].Type, s.Documents[1].Type})
	require.Equal(t, "line-1", s.Documents[1].Name)
	require.JSONEq(t, `{"sku":"a"}`, string(s.Documents[1].Content))
	require.Positive(t, s.Charge)

	env.Account.DeleteDocument("orders", "orders", s.Documents[1].ID)
	_, stdout, _ = execute(t, environ, "", "get", "1042", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(stdout), &s))
	require.Equal(t, []string{"line-1"}, s.Missing)
}

func TestGet_UsesConsumerAndKind(t *testing.T) {
	t.Parallel()
	_, settings := serve(t, testenv.Options{})
	_, _, stderr := execute(t, environOf(settings), "", "get", "17", "--kind", "number", "--consumer", "billing")
	require.Contains(t, stderr, "there is no document ~for.billing.~number.17 in")

	code, _, stderr := execute(t, environOf(settings), "", "get", "17", "--kind", "colour")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, `"--kind" flag: "colour" is not one of string, ulong`)
	code, _, stderr = execute(t, nil, "", "get", "17")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "COSMOS_ENDPOINT: not set")
	require.NotContains(t, stderr, "SERVICEBUS")
}
