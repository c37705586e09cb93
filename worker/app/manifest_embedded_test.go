package app_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

const orderEvent = `{"specversion":"1.0","id":"e1","source":"/shop","type":"placed","data":` + orderBody + `}`

func (d deployment) embeddedStore(c worker.Config) *cosmosstore.Store {
	d.t.Helper()
	o := d.StoreOptions("event")
	o.Partition = c.Admission.Partition
	o.InboxRecords = true
	for _, s := range d.Services.Settings() { // dead letters name the endpoint
		if s.Name == "COSMOS_ENDPOINT" {
			o.Endpoint = s.Value
			o.Transport = nil
		}
	}

	store, err := cosmosstore.Open(d.t.Context(), o)
	require.NoError(d.t, err)
	d.t.Cleanup(func() { store.Close() })
	return store
}

// embed runs the handler of p in a worker made with [worker.New], until one message is settled.
func (d deployment) embed(p app.Program, c worker.Config, id, body string) {
	d.t.Helper()
	c.Program = p.Name
	w, err := worker.New(c, d.Broker(), d.embeddedStore(c), p.Handler)
	require.NoError(d.t, err)

	ctx, stop := context.WithCancel(d.t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()

	d.Send(id, body)
	d.WaitUntilSettled(time.Minute)
	stop()
	require.NoError(d.t, <-ended)
}

// commitRequest commits a request through a committer that has only the source's identity.
func (d deployment) commitRequest() {
	d.t.Helper()
	bare := worker.Config{Program: "subscriber", Manifest: worker.ManifestConfig{Source: "orders"}}
	committer, err := worker.NewCommitter(bare, d.embeddedStore(bare))
	require.NoError(d.t, err)
	defer committer.Close()

	request := worker.Request{Caller: "web", Key: "k1", Body: []byte(orderBody)}
	_, err = committer.Commit(d.t.Context(), request, subscriber().Handler)
	require.NoError(d.t, err)
}

func (d deployment) manifestLog() manifest.Log {
	d.t.Helper()
	log, err := manifest.Read(d.t.Context(), d.embeddedStore(worker.Config{}), nil)
	require.NoError(d.t, err)
	return log
}

// recording returns a program that notes the body which its handler receives.
func recording(body *string) app.Program {
	p := subscriber()
	store := p.Handler
	p.Handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		*body = string(m.Body)
		m.Body = []byte(orderBody)
		return store.Handle(ctx, m)
	})
	return p
}

func TestEmbeddedWorker_CommandsApplyAMessageAlike(t *testing.T) {
	t.Parallel()
	const massTransit = `{"messageType":["urn:message:Shop:Placed"],"message":` + orderBody + `}`

	for name, tt := range map[string]struct {
		admission         admission.Config
		defaults          map[string]string // of the command's program
		sent, again, want string
	}{
		"CloudEventData": {admission: admission.Config{CloudEventData: true}, sent: orderEvent, want: orderBody},
		"Envelope": {
			admission: admission.Config{Envelope: admission.MassTransit}, sent: massTransit, want: orderBody,
		},
		"UnwrapJSONString": {
			admission: admission.Config{UnwrapJSONString: true}, sent: `"{\"orderId\":\"A-1\"}"`, want: orderBody,
		},
		"Content": {admission: admission.Config{Content: admission.Bytes}, sent: "text", want: "text"},
		"values that no variable takes": {
			admission: admission.Config{Ignore: []string{"/a,b"}, Body: admission.BodyOptions{MaxBytes: 5 << 20}},
			sent:      `{"n":0,"a,b":1}`, again: `{"n":0,"a,b":2}`, want: `{"n":0,"a,b":1}`,
		},
		"defaults of the command": {
			defaults: map[string]string{"WORKER_CLOUDEVENT_DATA": "true"}, sent: orderEvent, want: orderBody,
		},
		"a setting against a default of the command": {
			admission: admission.Config{CloudEventData: true},
			defaults:  map[string]string{"WORKER_CLOUDEVENT_DATA": "false"}, sent: orderEvent, want: orderBody,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, c := newDeployment(t), worker.Config{Admission: tt.admission}
			d.embed(rejecting(), c, "m1", tt.sent)

			var received string
			p := recording(&received)
			p.Defaults = tt.defaults
			d.Run(p, "deadletter", "reprocess", "1", "--reason=test")
			require.Equal(t, tt.want, received)

			if tt.again != "" {
				d.embed(p, c, "m1", tt.again)
			}
			require.Empty(t, d.DeadLetters())
		})
	}
}

func TestEmbeddedWorker_CommandsReadTypedKeysAndEncodingsAlike(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	c := worker.Config{Admission: admission.Config{KeySource: admission.FromProperty("id"), Content: admission.Bytes}}

	d.SendMessages(&azservicebus.Message{
		Body:                  []byte("\x78\x9c\xff"),
		ApplicationProperties: map[string]any{"id": int32(42), "Content-Encoding": "deflate"},
	})
	d.embed(rejecting(), c, "without a key", orderBody)

	var received worker.Message
	p := subscriber()
	p.Handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		received = m
		return worker.Create(worker.Document{Type: "event", Content: []byte(orderBody)}), nil
	})
	d.Run(p, "deadletter", "reprocess", "1", "--reason=test")

	require.Equal(t, "number(42)", received.Key.String())
	require.Equal(t, "deflate", received.BodyEncoding)
	require.Equal(t, "\x78\x9c\xff", string(received.Body))
}

func TestWorker_PassesItsSettingsOnThroughARequestWithoutThem(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	settings := settingsOf(d.Env)
	settings["WORKER_CLOUDEVENT_DATA"] = "true"
	stop := runUntilReady(t, app.NewWorker(quietly(rejecting()), settings))
	d.Send("m1", orderEvent)
	d.WaitUntilSettled(time.Minute)
	require.NoError(t, stop())
	d.commitRequest()

	var received string
	code, stdout, stderr := d.Command(recording(&received), "", "deadletter", "reprocess", "1", "--reason=test")
	require.Zero(t, code, stdout+stderr)
	require.NotContains(t, stderr, "warning")
	require.Equal(t, orderBody, received)

	_, _, stderr = d.Command(subscriber(), "", "deadletter", "list", "--cloudevent-data=false")
	require.Contains(t, stderr, "uses WORKER_CLOUDEVENT_DATA=false, from a flag")
}

func TestProgramDefaults_ReachTheCommandsOfAnotherBuild(t *testing.T) {
	t.Parallel()
	d, deployed := newDeployment(t), rejecting()
	deployed.Defaults = map[string]string{"WORKER_CLOUDEVENT_DATA": "true"}
	w := d.Work(deployed)
	d.Send("m1", orderEvent)
	d.WaitUntilSettled(time.Minute)
	w.Stop()

	var received string
	d.Run(recording(&received), "deadletter", "reprocess", "1", "--reason=test")

	require.Equal(t, orderBody, received)
}

func TestProgramDefaults_CorrectTheWorkersButNotTheDeployment(t *testing.T) {
	t.Parallel()
	const variable = "WORKER_CLOUDEVENT_DATA"
	bodies := map[string]string{"true": orderBody, "false": orderEvent}

	for name, tt := range map[string]struct{ bad, deployed, corrected, want string }{
		"an added default":                  {corrected: "true", want: "true"},
		"a changed default":                 {bad: "true", corrected: "false", want: "false"},
		"a deployment over the default":     {bad: "true", deployed: "false", corrected: "true", want: "false"},
		"a deployment with the old default": {deployed: "false", corrected: "true", want: "false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, bad := newDeployment(t), rejecting()
			if tt.bad != "" {
				bad.Defaults = map[string]string{variable: tt.bad}
			}

			var flags []string
			if tt.deployed != "" {
				flags = []string{"--cloudevent-data=" + tt.deployed}
			}

			w := d.Work(bad, flags...)
			d.Send("m1", orderEvent)
			d.WaitUntilSettled(time.Minute)
			w.Stop()

			var received string
			corrected := recording(&received)
			corrected.Defaults = map[string]string{variable: tt.corrected}
			code, stdout, stderr := d.Command(corrected, "", "deadletter", "reprocess", "1", "--reason=test")

			require.Zero(t, code, stdout+stderr)
			require.Equal(t, bodies[tt.want], received)
			require.Contains(t, stderr, "this command uses "+variable+"="+tt.want)
		})
	}
}

func TestPlan_WaitsOnlyWhereTheWorkerHasSessions(t *testing.T) {
	t.Parallel()

	for sessions, remaining := range map[bool]int{false: 1, true: 3} {
		env := apptest.Start(t, func(o *testenv.Options) {
			o.Adjust = func(q *servicebus.Queue) { q.RequiresSession = sessions }
		}, "SERVICEBUS_SESSIONS=")

		w := env.Work(rejecting(), fmt.Sprint("--sessions=", sessions))
		for i, body := range []string{"no JSON", orderBody, orderBody} {
			sendInSession(env, "s", fmt.Sprint("m", i), body)
			env.WaitUntilSettled(time.Minute)
		}
		w.Stop()

		plan := filepath.Join(t.TempDir(), "plan.jsonl")
		env.Run(subscriber(), "deadletter", "plan", "--action=reprocess", "--file", plan)
		_, stdout, stderr := env.Command(subscriber(), "", "deadletter", "apply", plan, "--execute", "--reason=test")
		require.Len(t, env.DeadLetters(), remaining, stdout+stderr)
	}
}

func TestEmbeddedWorker_ChangesItsSettingsWithoutAMigration(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	changed := worker.Config{Admission: admission.Config{CloudEventData: true}, LockDuration: 2 * time.Second}
	d.embed(rejecting(), worker.Config{}, "m1", orderEvent)
	d.embed(rejecting(), changed, "m2", orderEvent)
	d.embed(rejecting(), changed, "m3", orderEvent)

	var received string
	d.Run(recording(&received), "deadletter", "reprocess", "1", "--reason=test")

	require.Equal(t, orderBody, received)
	require.Len(t, d.manifestLog(), 2)
}

func TestEmbeddedWorker_KeepsItsSettingsThroughRequestsAndMigrations(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.embed(rejecting(), worker.Config{Admission: admission.Config{CloudEventData: true}}, "m1", orderEvent)
	recorded := d.manifestLog().Last().Settings

	d.commitRequest()
	require.Len(t, d.manifestLog(), 1)

	d.Run(subscriber(), "manifest", "migrate", "--consumer=eu", "--execute", "--reason=test")
	require.Equal(t, recorded[manifest.ProcessingSetting],
		d.manifestLog().LastProcessing().Settings[manifest.ProcessingSetting])
}

func TestReview_StopsWhenTheWorkerChangesItsBodySettings(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.embed(rejecting(), worker.Config{}, "m1", orderEvent)

	// Setup runs after the command has inherited its settings.
	var received string
	p := recording(&received)
	p.Setup = func(context.Context, *app.Env) (worker.Handler, error) {
		d.embed(rejecting(), worker.Config{Admission: admission.Config{CloudEventData: true}}, "m2", orderEvent)
		return nil, nil
	}
	code, stdout, stderr := d.Command(p, "", "deadletter", "reprocess", "1", "--reason=test")

	require.NotZero(t, code)
	require.Contains(t, stdout+stderr, "Start the command again")
	require.Empty(t, received)
}

func TestPartitionFunc_OnlyItsProgramAppliesMessages(t *testing.T) {
	t.Parallel()
	const sentence = `computes the partition in code, with the function "store", which this program does not have. ` +
		"Use the commands of subscriber"

	d := newDeployment(t)
	partition := admission.PartitionFunc("store", func(admission.Message) (any, error) { return "main", nil })
	c := worker.Config{Admission: admission.Config{Partition: partition}}
	d.embed(rejecting(), c, "m1", orderBody)
	d.embed(subscriber(), c, "m2", orderBody)

	for _, p := range []app.Program{renamed("orderworker"), subscriber()} {
		for command, want := range map[string]string{
			"deadletter list":               "Bug",
			"deadletter show 1":             "m1",
			"get m2 --partition-value main": "committed",
		} {
			code, stdout, stderr := d.Command(p, "", strings.Fields(command)...)
			require.Zero(t, code, "%s: %s%s", command, stdout, stderr)
			require.Contains(t, stdout, want)
			require.Contains(t, stderr, sentence)
		}

		for _, action := range []string{"reprocess", "resubmit", "discard"} {
			d.rejects(p, 1, sentence, "deadletter", action, "1", "--reason=test")
		}

		file := filepath.Join(t.TempDir(), "export.jsonl")
		d.Run(p, "deadletter", "export", "1", "--file", file)
		d.rejects(p, 1, sentence, "deadletter", "import", file, "--execute", "--reason=test")
		d.rejects(p, 2, sentence, "erase", "m2", "--partition-value=main", "--execute", "--reason=test")
	}

	owner := subscriber()
	owner.Partition = partition
	code, stdout, stderr := d.Command(owner, "", "deadletter", "reprocess", "1", "--reason=test")
	require.Zero(t, code, stdout+stderr)
	require.NotContains(t, stderr, "warning")
	require.Empty(t, d.DeadLetters())
}

func TestPartitionFunc_OfSeveralLevelsIsLookedUpWithoutIt(t *testing.T) {
	t.Parallel()
	d := deployment{t: t, Env: apptest.Start(t, func(o *testenv.Options) {
		o.ContainerSpec = &cosmosdb.ContainerSpec{ID: "orders", PartitionKey: []string{"/tenant", "/shop"}}
	})}
	level := func(admission.Message) (any, error) { return "main", nil }
	c := worker.Config{Admission: admission.Config{Partition: admission.PartitionFunc("store", level, level)}}
	other := renamed("orderworker")

	// Like an earlier release, a migration does not record the number of levels.
	c.Program = "subscriber"
	c.Manifest.Source = "orders"
	require.NoError(t, worker.MigrateManifest(t.Context(), c, d.embeddedStore(c), worker.Migration{Reason: "test"}))
	d.Run(other, "deadletter", "list")

	d.embed(subscriber(), c, "m1", orderBody)
	require.Contains(t, d.Run(other, "get", "m1", `--partition-value=["main","main"]`), "committed")
}
