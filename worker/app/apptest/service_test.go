package apptest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
)

const day = 24 * time.Hour

type command struct {
	Store string `json:"store"`
	Wait  string `json:"wait,omitempty"`
}

// counter counts by subject in the document "count", and acts as the subject says.
func counter(ctx context.Context, m worker.Message, c command) (worker.Effects, error) {
	count, err := worker.Load[map[string]any](ctx, m, "count")
	if err != nil {
		return worker.Effects{}, err
	}
	if count.Value == nil {
		count.Value = map[string]any{}
	}
	n, _ := count.Value[m.Subject].(float64)
	count.Value[m.Subject] = n + 1

	effects := worker.Apply(count.Save())
	effects.Outcome = fmt.Appendf(nil, `{"n":%v}`, n+1)
	wait, _ := time.ParseDuration(c.Wait)

	switch m.Subject {
	case "Remind":
		reminder := worker.JSONMessage("tickets", "Reminder", c)
		reminder.ScheduledAt = time.Now().Add(wait)
		reminder.SessionID = m.SessionID
		reminder.Properties = map[string]any{"cause": m.MessageID}
		return effects.Send(reminder, worker.JSONMessage("mail", "Promised", c)), nil
	case "Fan":
		for i := range 8 {
			out := worker.JSONMessage("tickets", "Leaf", c)
			out.Name = fmt.Sprint(i)
			effects = effects.Send(out)
		}
	case "Slow":
		time.Sleep(wait)
	case "Ignore":
		return worker.Ignore("NotWanted"), nil
	case "Reject":
		return worker.Effects{}, worker.Reject("SoldOut", errors.New("no seat is left"))
	case "Fail":
		return worker.Effects{}, errors.New("the printer is on fire")
	case "Panic":
		panic("out of paper")
	case "Empty":
		return worker.Effects{}, nil
	case "Big":
		count.Value["big"] = int64(1<<53 + 1)
		effects = worker.Apply(count.Save()).Send(worker.JSONMessage("mail", "Big", count.Value))
		effects.Outcome = []byte(`{"big":9007199254740993}`)
	case "Forward":
		return effects.Send(worker.JSONMessage("tickets", c.Wait, command{Store: c.Store})), nil
	}
	return effects, nil
}

func tickets() app.Program {
	return app.Program{
		Name:         "tickets",
		Handler:      worker.Typed(counter),
		Changes:      true,
		Partition:    admission.MustParsePartitionSource("string:body:/store"),
		Destinations: []string{"tickets", "mail"},
		Defaults:     map[string]string{"SERVICEBUS_QUEUE": "tickets"},
	}
}

const berlin = `{"store":"berlin"}`

func TestService_ReportsEachResult(t *testing.T) {
	t.Parallel()
	Test(t, tickets(), func(t *testing.T, s *Service) {
		s.Given(`{"id":"count","pk":"berlin","Add":4}`)

		first := s.When("m1", "Add", berlin).ThenCommitted().ThenOutcome(`{"n":5}`)
		s.When("m1", "Add", berlin).ThenDuplicate().ThenOutcome(`{"n":5}`)
		first.ThenCommitted()
		s.When("m1", "Add", `{"store":"berlin","wait":"1s"}`).ThenDeadLettered("ContentConflict")
		s.When("m2", "Ignore", berlin).ThenIgnored("NotWanted")
		s.When("m3", "Reject", berlin).ThenDeadLettered("SoldOut")
		s.When("m4", "Slow", `{"store":"berlin","wait":"90s"}`).ThenCommitted()

		s.ThenDocument("count", `{"Add":5,"Slow":1}`)
		s.ThenNoDocument("other")
		s.ThenNothingElseSent()
		require.Contains(t, s.Run("deadletter", "list"), "SoldOut")
		require.Contains(t, s.Run("get", "m1", "--partition-value", "berlin"), "m1")
		s.Run("check")
	})
}

func TestService_AdvanceDeliversOnTime(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"queue":        nil,
		"sessions":     {"SERVICEBUS_SESSIONS=true"},
		"deferral":     {"WORKER_RETRY_DEFER=true"},
		"subscription": {"SERVICEBUS_QUEUE=orders", "SERVICEBUS_TOPIC=tickets", "SERVICEBUS_SUBSCRIPTION=desk"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			Test(t, tickets(), func(t *testing.T, s *Service) {
				s.WhenMessage(Message{ID: "m1", Subject: "Remind", SessionID: "a", Body: `{"store":"b","wait":"720h"}`})
				s.ThenSent("mail", "Promised", `{"store":"b"}`)
				reminder := s.ThenSent("tickets", "Reminder", `{}`)
				require.WithinDuration(t, time.Now().Add(30*day), reminder.ScheduledAt, time.Second)
				require.Equal(t, "m1", reminder.Properties["cause"])

				s.Advance(30*day - time.Second)
				require.Equal(t, notReceived, s.Result(reminder).status().state)

				s.Advance(time.Second)
				s.Result(reminder).ThenCommitted().ThenOutcome(`{"n":1}`)
				s.ThenNothingElseSent()
				require.Equal(t, []Message{reminder}, s.Sent("tickets"))
				require.Less(t, s.Services.History.Position(), 5000, "the idle days were skipped")
			}, settings...)
		})
	}
}

func TestService_StepWaitsForContendingMessages(t *testing.T) {
	t.Parallel()
	Test(t, tickets(), func(_ *testing.T, s *Service) {
		s.When("m1", "Fan", berlin).ThenCommitted()
		s.ThenDocument("count", `{"Leaf":8}`)
	})
}

func TestService_RetriesOnlyAsTimePasses(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"WORKER_RETRY_DEFER=false", "WORKER_RETRY_DEFER=true", "SERVICEBUS_SESSIONS=true"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			Test(t, tickets(), func(_ *testing.T, s *Service) {
				failing := s.WhenMessage(Message{ID: "m1", Subject: "Fail", SessionID: "a", Body: berlin}).ThenRetrying()
				behind := s.WhenMessage(Message{ID: "m2", Subject: "Add", SessionID: "a", Body: berlin})

				s.Advance(time.Minute)
				s.Restart()
				failing.ThenRetrying()

				s.Advance(day)
				failing.ThenDeadLettered("HandlerError")
				behind.ThenCommitted()
			}, setting, "WORKER_RETRY_SPREAD=10m")
		})
	}
}

func TestService_StoppedSessionIsIdle(t *testing.T) {
	t.Parallel()
	Test(t, tickets(), func(t *testing.T, s *Service) {
		s.WhenMessage(Message{ID: "m1", Subject: "Reject", SessionID: "a", Body: berlin}).ThenDeadLettered("SoldOut")
		behind := s.WhenMessage(Message{ID: "m2", Subject: "Add", SessionID: "a", Body: berlin})
		require.Equal(t, notReceived, behind.status().state)
		s.WhenMessage(Message{ID: "m3", Subject: "Add", SessionID: "b", Body: berlin}).ThenCommitted()
	}, "SERVICEBUS_SESSIONS=true", "WORKER_SESSION_ON_FAILURE=stop")
}

func TestService_SurvivesOutages(t *testing.T) {
	t.Parallel()
	Test(t, tickets(), func(t *testing.T, s *Service) {
		s.Services.Account.DenyData(5301)
		r := s.When("m1", "Remind", `{"store":"b","wait":"1h"}`).ThenRetrying()
		s.Advance(time.Minute)
		s.When("m2", "Add", berlin)

		s.Services.Account.AllowData()
		s.Services.Faults.Add(fault.On(history.Send).Always().Before(fault.Reject("amqp:unauthorized-access")))
		s.Advance(5 * time.Minute)
		r.ThenCommitted()
		require.Empty(t, s.Sent("mail"))

		s.Services.Faults.Clear()
		s.Advance(day)
		s.ThenSent("mail", "Promised", `{}`)
		s.ThenDocument("count", `{"pk":"b","Reminder":1}`)
	})
}

func TestService_ServesRoutesAndKeepsSetup(t *testing.T) {
	t.Parallel()
	var setups, ticks atomic.Int64

	p := tickets()
	p.Setup = func(ctx context.Context, env *app.Env) (worker.Handler, error) {
		setups.Add(1)
		go func() {
			for daily := time.Tick(day); ; ticks.Add(1) {
				select {
				case <-ctx.Done():
					return
				case <-daily:
				}
			}
		}()

		env.Handle("POST /stores/{store}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			request := worker.Request{Caller: "shop", Key: r.Header.Get("Idempotency-Key"), Operation: r.Pattern, Body: body}
			_, err := env.Committer.Commit(r.Context(), request,
				worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
					return worker.Effects{}.Send(worker.JSONMessage("tickets", "Add", command{Store: "berlin"})), nil
				}))
			if err != nil {
				http.Error(w, "refused", http.StatusBadRequest)
				return
			}

			w.Header().Set("Location", r.PathValue("store"))
			fmt.Fprintf(w, `{"greeting":%q,"more":1}`, env.Getenv("GREETING"))
		}))
		return nil, nil
	}

	Test(t, p, func(t *testing.T, s *Service) {
		s.WhenRequest("POST /stores/b", berlin, "Idempotency-Key: k1").
			ThenStatus(200).ThenHeader("Location", "b").ThenBody(`{"greeting":"hello"}`)
		s.ThenDocument("count", `{"Add":1}`)
		s.WhenRequest("POST /stores/b", berlin).ThenStatus(400).ThenBody("refused")

		s.Advance(365*day + time.Hour)
		require.EqualValues(t, 1, setups.Load())
		require.EqualValues(t, 365, ticks.Load())
		s.WhenRequest("POST /stores/b", berlin, "Idempotency-Key: k2").ThenStatus(200)

		s.Restart("GREETING=hallo")
		s.WhenRequest("POST /stores/b", berlin, "Idempotency-Key: k2").ThenBody(`{"greeting":"hallo"}`)
		s.ThenDocument("count", `{"Add":2}`)
	}, "GREETING=hello")
}

func TestService_CallsRealServer(t *testing.T) {
	t.Parallel()
	url := Server(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"seat":7}`) }))

	p := app.Program{Name: "seats", Types: []string{"seat"}, Claim: worker.ClaimConfig{Lease: time.Minute}}
	p.Handler = worker.HandlerFunc(func(ctx context.Context, _ worker.Message) (worker.Effects, error) {
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		response, err := (&http.Client{Timeout: time.Second}).Do(r)
		if err != nil {
			return worker.Effects{}, err
		}
		defer response.Body.Close()

		body, err := io.ReadAll(response.Body)
		effects := worker.Create(worker.Document{Type: "seat", Content: body})
		effects.Outcome = body
		return effects, err
	})

	Test(t, p, func(_ *testing.T, s *Service) {
		s.When("m1", "", `{}`).ThenCommitted().ThenOutcome(`{"seat":7}`)
		s.Advance(day)
		s.When("m2", "", `{}`).ThenCommitted()
	})
}

func TestService_RunsSources(t *testing.T) {
	t.Parallel()
	archive := tickets()
	archive.Name = "archive"
	archive.Destinations = nil
	archive.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "mail", Content: []byte(`{}`)}), nil
	})
	archive.Types = []string{"mail"}
	archive.Defaults = map[string]string{"SERVICEBUS_QUEUE": "mail", "COSMOS_CONTAINER": "archive"}

	Test(t, app.Program{Name: "desk", Sources: []app.Program{tickets(), archive}}, func(t *testing.T, s *Service) {
		s.When("m1", "Remind", berlin).ThenCommitted()

		other := s.Source("archive")
		other.Result(s.ThenSent("mail", "Promised", berlin)).ThenCommitted()
		other.When("m1", "", berlin).ThenCommitted()
		other.ThenNoDocument("count")
		require.Contains(t, other.Run("get", "m1", "--partition-value", "berlin"), "mail")
		s.Advance(day)
	})
}

func TestTestWith_ChangesContainer(t *testing.T) {
	t.Parallel()
	adjust := func(o *testenv.Options) {
		o.PartitionKey = "/store"
		o.DefaultTTL = 30 * 24 * 60 * 60
	}

	TestWith(t, tickets(), adjust, func(_ *testing.T, s *Service) {
		s.When("m1", "Add", berlin).ThenCommitted()
		s.ThenDocument("count", `{"store":"berlin"}`)
		s.Advance(31 * day)
		s.ThenNoDocument("count")
	})
}

func TestService_UsesHierarchicalKey(t *testing.T) {
	t.Parallel()
	p := tickets()
	p.Partition = admission.MustParsePartitionSource("number:property:tenant,string:body:/store")

	Test(t, p, func(_ *testing.T, s *Service) {
		s.Given(`{"id":"count","tenant":7,"store":"berlin","Add":1}`, `{"id":"count","tenant":8,"store":"berlin"}`)
		s.WhenMessage(Message{ID: "m1", Subject: "Add", Body: berlin, Properties: map[string]any{"tenant": 7}}).
			ThenOutcome(`{"n":2}`)
		s.ThenDocument("count", `{"tenant":7,"Add":2}`)
	})
}

func TestService_ReprocessesWithProgramFlags(t *testing.T) {
	t.Parallel()
	var open bool

	p := tickets()
	p.Flags = func(flags *flag.FlagSet) { flags.BoolVar(&open, "open", false, "sell tickets") }
	p.Setup = func(context.Context, *app.Env) (worker.Handler, error) {
		if open {
			return nil, nil
		}
		return worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{}, worker.Reject("Closed", errors.New("sales have not begun"))
		}), nil
	}

	Test(t, p, func(_ *testing.T, s *Service) {
		s.When("m1", "Remind", berlin).ThenDeadLettered("Closed")

		s.Restart("--open")
		s.Run("deadletter", "reprocess", "1", "--reason", "sales have begun")
		s.ThenSent("mail", "Promised", berlin)
		s.ThenDocument("count", `{"Remind":1,"Reminder":1}`)
	})
}

func TestPartitionKeyPaths_FollowTheLevels(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"key":              "/pk",
		"string:body:/sku": "/pk",
		"string:body:/a/tenantId,number:property:store":      "/tenantId /store",
		"string:body:/a/x,string:body:/b/x,string:body:/id":  "/x /pk2 /pk3",
		"string:session-id,string:property:Tenant-Or-Region": "/pk1 /pk2",
	} {
		paths := partitionKeyPaths(admission.MustParsePartitionSource(source))
		require.Equal(t, want, strings.Join(paths, " "), source)
	}

	level := func(admission.Message) (any, error) { return "a", nil }
	require.Equal(t, []string{"/pk1", "/pk2"}, partitionKeyPaths(admission.PartitionFunc("f", level, level)))
}

// A failureRecorder keeps the message of Fatalf instead of failing the test.
type failureRecorder struct {
	reporter

	message string
}

func (r *failureRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func failureOf(s *Service, step func()) string {
	r := &failureRecorder{reporter: s.deployment.t}
	s.deployment.t = r
	defer func() { s.deployment.t = r.reporter }()

	done := make(chan struct{})
	go func() {
		defer close(done)
		step()
	}()
	<-done
	return r.message
}

func TestService_FailuresSayWhatHappened(t *testing.T) {
	t.Parallel()
	p := tickets()
	p.Setup = func(_ context.Context, env *app.Env) (worker.Handler, error) {
		if env.Getenv("BROKEN") != "" {
			return nil, errors.New("the token is missing")
		}
		env.Handle("GET /", http.NotFoundHandler())
		return nil, nil
	}

	Test(t, p, func(t *testing.T, s *Service) {
		added := s.When("m0", "Remind", `{"store":"b","wait":"1h"}`)
		for _, tt := range []struct {
			step func()
			want string
		}{
			{func() { s.When("m1", "Reject", berlin).ThenCommitted() }, "dead-lettered as SoldOut: .*no seat is left"},
			{func() { s.When("m2", "Fail", berlin).ThenCommitted() }, "retrying: .*the printer is on fire"},
			{func() { s.When("m3", "Ignore", berlin).ThenIgnored("Other") }, "but it is ignored as NotWanted"},
			{func() { added.ThenDuplicate() }, "but it is committed"},
			{func() { added.ThenOutcome(`{"n":2}`) }, `got {"n":1}`},
			{func() { s.ThenSent("mail", "Promised", `{"store":"c"}`) }, `"Promised" to mail with {"store":"b"`},
			{func() { s.ThenSent("mail", "Promised", `{}`); s.ThenSent("mail", "Promised", `{}`) }, "want"},
			{s.ThenNothingElseSent, `"Reminder" to tickets .* scheduled for 2000-01-01 01:00`},
			{func() { s.Result(s.Sent("tickets")[0]).ThenCommitted() }, "not received.*receives from tickets"},
			{func() { s.ThenDocument("count", `{"Remind":2}`) }, `"Remind":1`},
			{func() { s.ThenDocument("other", `{}`) }, `has only .*"count"`},
			{func() { s.ThenNoDocument("count") }, `"Remind":1`},
			{func() { s.Given(`{"id":"a","store":"b"}`) }, "lacks the partition key /pk"},
			{func() { s.WhenRequest("GET /", "").ThenStatus(200) }, "(?s)got 404.*page not found"},
			{func() { s.WhenRequest("/", "") }, "needs a method and a path"},
			{func() { s.WhenRequest("GET /", "", "secret") }, "needs a name and a value"},
			{func() { s.Run("get", "m9", "--partition-value", "b") }, "exited with 4"},
			{func() { s.Source("other") }, `no source "other"`},
			{func() { s.Advance(-time.Second) }, "only moves forward"},
			{func() { s.Restart("BROKEN=1") }, "the token is missing"},
		} {
			require.Regexp(t, tt.want, failureOf(s, tt.step))
		}

		require.Regexp(t, `(?s)receives from tickets.*m1 dead_lettered SoldOut.*m2 retried.*on fire`, s.deployment.report())
		s.ThenDeadLettered("SoldOut")
		s.Result(Message{ID: "m2"}).ThenRetrying()
	})
}

func TestSocketReader_FindsOnlyItsBubble(t *testing.T) {
	t.Parallel()
	const dump = "goroutine 5 [IO wait]:\noutside\n\n" +
		"goroutine 6 [select (durable), synctest bubble 2]:\nidle\n\n" +
		"goroutine 7 [IO wait, 2 minutes, synctest bubble 21]:\nreader"

	require.Contains(t, socketReader(dump, "21"), "reader")
	require.Empty(t, socketReader(dump, "2"))
	require.Empty(t, currentBubble())
	Test(t, tickets(), func(t *testing.T, _ *Service) { require.NotEmpty(t, currentBubble()) })
}
