package app_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

const orderBody = `{"orderId":"A-1"}`

// A deployment is an environment whose queue passes duplicates and dead-letters expired messages.
type deployment struct {
	*apptest.Env
	t *testing.T
}

func newDeployment(t *testing.T) deployment {
	t.Helper()
	return deployment{t: t, Env: apptest.Start(t, func(o *testenv.Options) {
		o.Adjust = func(q *servicebus.Queue) {
			q.RequiresDuplicateDetection = false
			q.DeadLetteringOnMessageExpiration = true
		}
	})}
}

// consume runs a worker until one message is settled, and returns its counts.
func (d deployment) consume(p app.Program, id string, flags ...string) map[string]int {
	d.t.Helper()
	w := d.Work(p, flags...)
	d.Send(id, orderBody)
	d.WaitUntilSettled(20 * time.Second)
	return w.Stop()
}

// expire makes the broker dead-letter a message, which then has none of the worker's properties.
func (d deployment) expire(id, body string) {
	d.t.Helper()
	before := len(d.DeadLetters())
	_, err := d.Services.Broker.Send("orders", servicebus.Message{
		Header:     &servicebus.Header{TTL: new(uint32(1))},
		Properties: &servicebus.Properties{MessageID: id},
		BodyKind:   servicebus.BodyData,
		Data:       [][]byte{[]byte(body)},
	})
	require.NoError(d.t, err)
	require.Eventually(d.t, func() bool { return len(d.DeadLetters()) > before }, time.Minute, time.Millisecond)
}

// rejects asserts that a command fails with the given text and changes nothing.
func (d deployment) rejects(p app.Program, code int, text string, args ...string) {
	d.t.Helper()
	documents := d.Services.Account.Count(d.Services.Database, d.Services.Container)
	letters := d.DeadLetters()

	got, stdout, stderr := d.Command(p, "", args...)
	require.Equal(d.t, code, got, "%v: %s%s", args, stdout, stderr)
	require.Contains(d.t, stdout+stderr, text, args)
	require.Equal(d.t, documents, d.Services.Account.Count(d.Services.Database, d.Services.Container))
	require.Equal(d.t, letters, d.DeadLetters())
}

func renamed(name string) app.Program {
	p := subscriber()
	p.Name = name
	return p
}

func rejecting() app.Program {
	p := subscriber()
	p.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Reject("Bug", errors.New("not yet fixed"))
	})
	return p
}

func TestManifest_ChangedIdentityNeedsAMigration(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		"--key=body:/orderId":       `WORKER_KEY is "body:/orderId", but the manifest has "message-id"`,
		"--partition=body:/orderId": `WORKER_PARTITION is "body:/orderId", but the manifest has "key"`,
		"--consumer=eu":             `WORKER_CONSUMER is "eu", but the manifest has ""`,
	} {
		t.Run(change, func(t *testing.T) {
			t.Parallel()
			d, p := newDeployment(t), subscriber()
			d.consume(p, "m1")

			require.Contains(t, d.Run(p, "manifest", "migrate", change), "Nothing was changed")
			d.rejects(p, 2, want, "run", change)
			d.rejects(p, 3, want, "check", change)
			d.rejects(p, 2, want, "deadletter", "list", change)
			d.rejects(p, 2, want, "outbox", "list", change)
			d.rejects(p, 2, "--reason", "manifest", "migrate", change, "--execute")

			d.Run(p, "manifest", "migrate", change, "--execute", "--reason", "ticket 7")
			require.Contains(t, d.Run(p, "manifest", "show"), "ticket 7")
			require.Equal(t, 1, d.consume(p, "m1", change)["duplicate"])
			require.Equal(t, []string{"m1"}, d.Services.Stored())
			require.Contains(t, d.Run(p, "get", "m1", "-o=json"), "A-1")

			d.rejects(p, 2, "consumer manifest", "run")
		})
	}
}

func TestManifest_MigrateWarnsOfUnsetSettings(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m1", "--consumer=eu")

	require.Contains(t, d.Run(p, "manifest", "migrate", "--key=body:/orderId"), "warning: WORKER_CONSUMER is not set")
	require.NotContains(t, d.Run(p, "manifest", "migrate", "--key=body:/orderId", "--consumer=eu"), "warning")

	p.Key, _ = admission.ParseKeySource("body:/orderId")
	require.NotContains(t, d.Run(p, "manifest", "migrate", "--consumer=eu"), "warning")
}

func TestManifest_MigrateAcceptsProgramDefaults(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m1")

	for name, value := range map[string]string{
		"WORKER_PARTITION": "body:/orderId", "WORKER_KEY": "body:/orderId", "WORKER_CONSUMER": "eu",
	} {
		p.Defaults = map[string]string{name: value}
		out := d.Run(p, "manifest", "migrate")
		require.Contains(t, out, "change:", name)
		require.NotContains(t, out, "warning", name)
	}
}

func TestManifest_GetNamesTheFormerKey(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m1")
	d.Run(p, "manifest", "migrate", "--key=body:/orderId", "--execute", "--reason=t")

	d.rejects(p, 4, "WORKER_KEY was message-id", "get", "A-1")
	require.NotContains(t, d.Run(p, "get", "m1"), "incomplete")
}

func TestManifest_OtherSettingsMayChange(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m1")

	require.Equal(t, 1, d.consume(p, "m1", "--inbox-record", "--hash-ignore=/at")["duplicate"])
	p.Claim.Lease = time.Minute
	require.Equal(t, 1, d.consume(p, "m1")["duplicate"])
}

func TestManifest_RenamedProgramKeepsRecordsAndDeadLetters(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), renamed("successor")
	d.consume(subscriber(), "m1")
	d.consume(rejecting(), "m2")
	d.rejects(p, 2, `the program is "successor", but the manifest has "subscriber"`, "run")

	d.Run(p, "manifest", "migrate", "--consumer=eu", "--execute", "--reason", "renamed")
	require.Equal(t, 1, d.consume(p, "m1", "--consumer=eu")["duplicate"])
	d.Run(p, "deadletter", "reprocess", "2", "--reason", "fixed", "--accept-warning")
	require.Contains(t, d.Services.Stored(), "~for.eu.m2")
}

func TestManifest_SubscriptionKeepsItsFirstSpelling(t *testing.T) {
	t.Parallel()
	d, p := deployment{newTopic(t), t}, subscriber()
	d.consume(p, "pay-1", "--subscription=Billing")

	require.Equal(t, 1, d.consume(p, "pay-1", "--subscription=billing")["duplicate"])
	require.Equal(t, []string{"~for.Billing.pay-1"}, d.Services.Stored())
	require.Contains(t, d.Run(p, "get", "pay-1", "--subscription=BILLING", "-o=json"), "~for.Billing.pay-1")
}

func TestManifest_SubscriptionNameIsReservedForOneTopic(t *testing.T) {
	t.Parallel()
	const topics = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Topics":[
		{"Name":"placed","Subscriptions":[{"Name":"billing"}]},
		{"Name":"cancelled","Subscriptions":[{"Name":"billing"}]}]}]}}`
	d := deployment{t: t, Env: apptest.Start(t, func(o *testenv.Options) {
		o.Config = strings.NewReader(topics)
		o.Queue = "placed/Subscriptions/billing"
	})}
	d.consume(subscriber(), "1042")

	const reserved = "reserved for placed/subscriptions/billing"
	second := renamed("refunds")
	migrate := []string{"manifest", "migrate", "--topic=cancelled", "--execute", "--reason=keys are unique"}
	d.rejects(second, 2, reserved, "run", "--topic=cancelled")
	d.rejects(second, 3, reserved, "check", "--topic=cancelled")
	d.rejects(second, 2, reserved, migrate...)

	d.Run(second, "check", "--topic=cancelled", "--consumer=refunds")
	d.Run(second, append(migrate, "--share-consumer")...)
	d.Run(second, "check", "--topic=cancelled")
	d.Run(subscriber(), "check")
}

func TestManifest_ReviewInheritsUnsetSettings(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m9", "--consumer=eu", "--key=body:/orderId", "--partition=verbatim:body:/orderId",
		"--hash-ignore=/at")
	d.expire("copy", orderBody)
	d.expire("new", `{"orderId":"B-2","at":1}`)

	d.rejects(p, 2, "WORKER_CONSUMER", "deadletter", "reprocess", "2", "--reason=t", "--consumer=")
	d.rejects(p, 2, "WORKER_KEY", "deadletter", "reprocess", "2", "--reason=t", "--key=message-id")
	d.rejects(p, 2, "WORKER_CONSUMER", "get", "A-1", "--consumer=us")
	require.Contains(t, d.Run(p, "deadletter", "reprocess", "2", "--reason=t"), "already-applied")

	d.Run(p, "deadletter", "reprocess", "3", "--reason=t")
	require.Contains(t, d.Run(p, "get", "B-2", "--partition-value=B-2", "-o=json"), `"/at"`)
}

func TestManifest_ReviewLeavesAnotherProgramsQueueAlone(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.consume(renamed("payments"), "pay-10")
	d.expire("pay-11", orderBody)

	d.rejects(subscriber(), 1, "program payments", "deadletter", "reprocess", "2", "--reason=t",
		"--accept-unknown-program")

	code, _, _ := d.Command(subscriber(), `{"message_id":"x","body":{}}`, "deadletter", "import", "-", "--execute",
		"--reason=t")
	require.Equal(t, 1, code)
	require.Equal(t, []string{"pay-10"}, d.Services.Stored())
}

func TestManifest_AnotherProgramsRecordIsNotADuplicate(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.expire("pay-11", orderBody)

	code, _, stderr := d.Command(subscriber(), "", "deadletter", "reprocess", "1", "--reason=t")
	require.Zero(t, code, stderr)
	require.Contains(t, stderr, "no consumer manifest")

	d.consume(renamed("payments"), "pay-11")
	require.Len(t, d.DeadLetters(), 1)
	require.Equal(t, "KeyCollision", d.DeadLetters()[0].Reason)
}

func TestManifest_ReviewRejectsAnotherContainer(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	account := d.Services.Account
	require.NoError(t,
		account.CreateContainer("orders", cosmosdb.ContainerSpec{ID: "staging", PartitionKey: []string{"/pk"}}))
	d.consume(rejecting(), "m1")
	d.expire("m2", orderBody)

	common := []string{"--container=staging", "--reason=t", "--accept-warning"}
	for _, action := range []string{"reprocess 1", "reprocess 2", "resubmit 1", "discard 2 --no-archive"} {
		d.rejects(p, 1, "COSMOS_CONTAINER", append(strings.Fields("deadletter "+action), common...)...)
	}

	require.Zero(t, account.Count("orders", "staging"))

	_, advice, _ := strings.Cut(d.Run(p, "deadletter", "show", "1", "--container=staging"), "--moved-from ")
	location := strings.Trim(strings.Fields(advice)[0], "'.")
	d.Run(p, append([]string{"deadletter", "reprocess", "1", "--moved-from", location}, common...)...)
	_, stored := account.Document("orders", "staging", "m1")
	require.True(t, stored)
}

func TestManifest_NeighboursStandInWhenItIsMissing(t *testing.T) {
	t.Parallel()
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m9", "--consumer=eu")
	d.consume(rejecting(), "m10", "--consumer=eu")
	d.expire("m9", orderBody)
	d.Services.Account.SetLag(cosmosdb.Lag{})
	require.Equal(t, 1, d.Services.Account.DeleteDocument("orders", "orders", "~manifest.1"))

	d.rejects(p, 1, "WORKER_CONSUMER", "deadletter", "reprocess", "3", "--reason=t")
	require.Contains(t, d.Run(p, "deadletter", "reprocess", "3", "--reason=t", "--consumer=eu"), "already-applied")
}

func TestManifest_UnreadableEntryStopsEveryCommand(t *testing.T) {
	t.Parallel()
	for _, content := range []string{`"consumerManifest":{"version":2,"source":"orders"}`, `"edited":true`} {
		d := newDeployment(t)
		d.Put(`{"id":"~manifest.1","pk":"~manifest.1",` + content + `}`)

		d.rejects(subscriber(), 1, "~manifest.1", "run")
		d.rejects(subscriber(), 1, "~manifest.1", "deadletter", "list")
		d.rejects(subscriber(), 3, "~manifest.1", "check")
	}
}
