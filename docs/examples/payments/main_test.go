package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestPayments_BookOnlyValidOnes(t *testing.T) {
	t.Parallel()

	apptest.Test(t, program(payments{accountOpen: accountOpen}), func(t *testing.T, s *apptest.Service) {
		s.When("1", "", `{"from":"a","to":"b","currency":"USD","amount":1}`).ThenCommitted()
		s.When("2", "", `{"from":"a","to":"b","currency":"GBP","amount":1}`).ThenDeadLettered("CurrencyUnknown")
		s.When("3", "", `{"from":"a","to":"b","currency":"USD"}`).ThenDeadLettered("InvalidPayment")
		s.When("4", "", `{"from":"a","currency":"USD","amount":1}`).ThenDeadLettered("InvalidPayment")
		s.When("5", "", `{"from":"a","to":"b","currency":"USD","amount":"one"}`).ThenDeadLettered("InvalidBody")

		require.ElementsMatch(t, []string{"1", "1~part.debit", "1~part.credit"}, s.Services.Stored())
	})
}

// newShop processes pay-1 (valid, sent twice), pay-2 (rejected) and pay-4 (fails on every
// delivery).
func newShop(t *testing.T, p app.Program) *apptest.Env {
	t.Helper()
	env := apptest.Start(t, func(o *testenv.Options) {
		o.Adjust = func(q *servicebus.Queue) {
			q.MaxDeliveryCount = 2
			q.RequiresDuplicateDetection = false
		}
	}, "WORKER_RETRY_ATTEMPTS=1", "WORKER_RETRY_BASE=1ms")

	env.Run(p, "check")
	const good = `{"message_id":"pay-1","body":{"from":"acc-1","to":"acc-2","currency":"EUR","amount":4000}}` + "\n"
	code, _, stderr := env.Command(p, good+good+
		`{"message_id":"pay-2","body":{"from":"acc-1","to":"acc-2","currency":"XXX","amount":4000}}`+"\n"+
		`{"message_id":"pay-4","body":{"from":"acc-1","to":"acc-closed","currency":"EUR","amount":700}}`, "send")
	require.Zero(t, code, stderr)

	worker := env.Work(p)
	env.WaitUntilSettled(time.Minute)
	counts := worker.Stop()
	require.Equal(t, []int{1, 1, 2}, []int{counts["created"], counts["duplicate"], counts["dead_lettered"]})
	return env
}

// deadLetters returns the output of "deadletter list" by message ID.
func deadLetters(t *testing.T, env *apptest.Env, p app.Program) map[string]map[string]any {
	t.Helper()
	var listed []map[string]any
	text := env.Run(p, "deadletter", "list", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(text), &listed), text)

	byID := map[string]map[string]any{}
	for _, l := range listed {
		byID[l["messageId"].(string)] = l
	}
	return byID
}

func TestPayments_ReprocessAndDiscard(t *testing.T) {
	t.Parallel()

	p := program(payments{accountOpen: accountOpen})
	env := newShop(t, p)
	shown := env.Run(p, "get", "pay-1", "-o=json")
	for _, want := range []string{
		`"program": "shop-payments"`, `"type": "payment"`, `"name": "debit"`, `"amount": -4000`, `"name": "credit"`,
	} {
		require.Regexp(t, want, shown)
	}

	dead := deadLetters(t, env, p)
	require.Len(t, dead, 2)
	require.Equal(t, "CurrencyUnknown", dead["pay-2"]["reason"])
	require.Equal(t, "HandlerError", dead["pay-4"]["reason"])

	open := program(payments{accountOpen: func(context.Context, string) error { return nil }})
	env.Run(open, "deadletter", "reprocess", sequenceArg(dead["pay-4"]), "--reason", "the account is open again")
	require.Regexp(t, `"name": "credit"`, env.Run(p, "get", "pay-4", "-o=json"))

	env.Run(p, "deadletter", "discard", sequenceArg(dead["pay-2"]), "--reason", "agreed with the sender",
		"--accept-warning",
		"--archive", filepath.Join(t.TempDir(), "discarded.jsonl"))

	require.Empty(t, deadLetters(t, env, p))
	stored := slices.DeleteFunc(env.Services.Stored(), func(id string) bool {
		return strings.HasPrefix(id, "~action.")
	})
	require.ElementsMatch(t,
		[]string{"pay-1", "pay-1~part.debit", "pay-1~part.credit", "pay-4", "pay-4~part.debit", "pay-4~part.credit"},
		stored,
		"two payments with two entries each")
}

// Another program would store the payment without its ledger entries and remove the dead letter,
// losing those entries permanently.
func TestPayments_OtherProgramCannotReprocess(t *testing.T) {
	t.Parallel()

	p := program(payments{accountOpen: accountOpen})
	env := newShop(t, p)
	orders := app.Program{Name: "orderworker", Types: []string{"order"}, Handler: worker.HandlerFunc(
		func(_ context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
		})}

	for _, d := range deadLetters(t, env, p) {
		code, stdout, stderr := env.Command(orders, "", "deadletter", "reprocess", sequenceArg(d), "--reason",
			"by mistake")
		require.NotZero(t, code)
		require.Contains(t, stdout+stderr,
			"It belongs to the program shop-payments, and this is orderworker. "+
				"Run:  shop-payments deadletter reprocess "+sequenceArg(d))
		require.NotContains(t, stderr, "client library", "this is not a broker error")
	}

	_, stdout, stderr := env.Command(orders, "", "deadletter", "plan", "--file",
		filepath.Join(t.TempDir(), "plan.jsonl"))
	require.Contains(t, stdout+stderr, "0 of 2 dead letters are in the plan")

	own := filepath.Join(t.TempDir(), "own.jsonl")
	env.Run(p, "deadletter", "plan", "--file", own)
	code, stdout, stderr := env.Command(orders, "", "deadletter", "apply", own, "--execute", "--reason", "by mistake")
	require.NotZero(t, code, stdout+stderr)
	require.Len(t, deadLetters(t, env, p), 2, "nothing was removed")

	for _, id := range []string{"pay-2", "pay-4"} {
		code, _, _ := env.Command(p, "", "get", id)
		require.Equal(t, 4, code, "nothing was stored")
	}
	require.Regexp(t, `"program": "shop-payments"`, env.Run(orders, "get", "pay-1", "-o=json"), "reading is allowed")
}

// sequenceArg formats a dead letter's sequence number for the command line.
func sequenceArg(letter map[string]any) string {
	text, _ := json.Marshal(letter["sequence"])
	return string(text)
}
