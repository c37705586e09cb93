package app

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func TestDeadletterShow_JSONIsComplete(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	subject := "payment"
	d.deadLetterWith(servicebus.Properties{MessageID: "m1", Subject: &subject, CorrelationID: "c-1"}, `{"amount":41}`)
	var one struct {
		Body       string
		Properties map[string]string
		Facts      []struct{ Name, Value string }
		Stored     json.RawMessage
	}

	require.NoError(t, json.Unmarshal([]byte(d.ok("show", "5", "-o", "json")), &one))
	require.Equal(t, `{"amount":41}`, one.Body)
	require.Equal(t, "TTLExpiredException", one.Properties["DeadLetterReason"])
	require.JSONEq(t, `{"amount":40}`, string(one.Stored))
	require.Contains(t, one.Facts, struct{ Name, Value string }{"Subject", "payment"})

	text := d.ok("show", "5")
	for _, want := range []string{
		"subject", "payment", "correlation id", "c-1", "time to live", "1 other dead letter with this key",
	} {
		require.Contains(t, text, want)
	}
}

func TestDeadletterList_MatchesExactReason(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	require.Equal(t, "none of 4 dead letters match\n", d.ok("list", "--reason", "TTLExpiredException,Nothing"),
		"a comma is part of a reason")
	require.Contains(t, d.ok("list", "--reason", "Nothing", "--reason", "TTLExpiredException"), "4 dead letters")
	require.Contains(t, d.ok("list", "--reason", `he said "no"`), "none of 4")
	require.Contains(t, d.ok("list", "--reason", "Nothing", "--group", "reason"), "none of 4")

	code, _, stderr := d.run("list", "--reason", "")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, `"--reason" flag: the value is empty`)
}

func TestDeadletterDiff_FailsIfIncomparable(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	d.deadLetterFor("shop-payments", "m1", `{"amount":40}`)
	code, stdout, _ := d.run("diff", "5")
	require.NotEqual(t, cli.ExitOK, code)
	require.NotContains(t, stdout, "the same")
}

func TestArchiveFile_OmitsKeptMessages(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	file := d.file("kept.jsonl")
	code, _, _ := d.run("discard", "1", "2", "--reason", "x", "--archive", file)
	require.Equal(t, cli.ExitFailure, code, "the second was never applied")

	kept, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(kept), `"m1"`)
	require.NotContains(t, string(kept), `"m2"`)
}

func TestDeadletterImport_AcceptsNewKey(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	l := servicebus.Message{Properties: &servicebus.Properties{MessageID: "m1"}, ApplicationProperties: servicebus.Map{
		{Key: worker.PropertyDocumentID, Value: "m1"}, {Key: worker.PropertyStoredHash, Value: "a"},
		{Key: worker.PropertyProgram, Value: "orderworker"},
	}}
	d.deadLetterMessage(l, `{"amount":41}`)
	line := strings.Replace(d.ok("export", "5"), `"message_id":"m1"`, `"message_id":"m1-b"`, 1)
	args := []string{"import", "-", "--execute", "--reason", "corrected"}
	code, stdout, _ := d.runWith(line, args...)
	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stdout, "--new-key")

	code, stdout, stderr := d.runWith(line, append(args, "--new-key")...)
	require.Equal(t, cli.ExitOK, code, stdout+stderr)
	require.Contains(t, d.env.Stored(), "m1-b")
	other := strings.Replace(line, `"orderworker-program":"orderworker"`, `"orderworker-program":"other"`, 1)
	code, stdout, _ = d.runWith(other, append(args, "--new-key")...)
	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stdout, "belongs to the program other")
}

func TestDeadletterList_ReportsLimit(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	require.Contains(t, d.ok("list", "--limit", "2"), "\nthe first 2 dead letters: ")
	require.Contains(t, d.ok("list", "--limit", "5"), "\n4 dead letters: ")
	require.Contains(t, d.ok("log", "--limit", "1"), "--limit 0 shows all")
	require.NotContains(t, d.ok("log"), "--limit")
}

func TestDeadletterPlan_ReportsEmptyPlan(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	plan := d.file("plan.jsonl")
	d.ok("plan", "--message-id", "nosuch", "--file", plan)
	require.Equal(t, "The plan is empty.\nDry run: 0 of 0 would be processed.\n", d.ok("apply", plan))
	require.Equal(t, "The plan is empty.\n", d.ok("apply", plan, "--execute", "--reason", "x"))

	_, _, stderr := d.run("plan", "--reason", "ticket 4711")
	require.Contains(t, stderr, "Pass the reason for the action to apply")
}

func TestDeadletter_DryRunNeedsNoReason(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	require.Contains(t, d.ok("reprocess", "2", "--dry-run"), "would-act")
	require.Equal(t, 4, countDeadLetters(t, d.env))
}

func TestDeadletterList_FindsForwarded(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	d.ok("discard", "1", "2", "3", "4", "--reason", "x", "--accept-warning")
	_, err := d.env.Broker.Send("orders", servicebus.Message{
		Properties:            &servicebus.Properties{MessageID: "f-1"},
		BodyKind:              servicebus.BodyData,
		Data:                  [][]byte{[]byte(`{"a":1}`)},
		ApplicationProperties: servicebus.Map{{Key: "DeadLetterReason", Value: "TooLarge"}},
	})
	require.NoError(t, err)
	require.Contains(t, d.ok("list"), "--forwarded")
	require.Contains(t, d.ok("list", "--forwarded"), "f-1")
}

func TestDeadletterExport_RequiresAllNumbers(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	require.Equal(t, 2, strings.Count(d.ok("export", "3", "1"), "\n"))
	for _, args := range [][]string{{"export", "1", "99"}, {"export", "1", "--verdict", "conflict"}} {
		code, _, stderr := d.run(args...)
		require.Equal(t, cli.ExitAbsent, code, args)
		require.Contains(t, stderr, "dead letters were not found or do not match")
	}
}

func TestDeadletterPlan_KeepsNewTTL(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	plan := d.file("plan.jsonl")
	d.ok("plan", "--action", "resubmit", "--message-id", "m2", "--ttl", "P1D", "--file", plan)
	require.Contains(t, d.ok("apply", plan, "--execute", "--reason", "x"), "resubmitted")
}
