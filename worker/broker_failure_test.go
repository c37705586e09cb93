package worker_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

func TestReceiver_ReplacedAfterUnrecoverableDetach(t *testing.T) {
	t.Parallel()

	for _, condition := range []string{
		"com.microsoft:server-busy", "com.microsoft:timeout", "com.microsoft:operation-cancelled",
	} {
		t.Run(condition, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				w := e.start(worker.Config{})
				e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
				n, err := e.broker.Detach("orders", servicebus.Receivers, condition)
				require.NoError(e, err)
				require.Equal(e, 1, n)

				start := time.Now()
				e.sendOrders("o-", 10)
				e.await(30*time.Second, "drained", e.drained)

				require.Less(e, time.Since(start), 30*time.Second, "throughput is back")
				require.Len(e, e.logs.lines("receiver_replaced"), 1)
				require.Equal(e, 1, e.broker.Connections(), "the old connection is closed")
				e.stop(w)
			})
		})
	}
}

func TestReceiver_BacksOffWhenAttachFails(t *testing.T) {
	t.Parallel()

	tests := []struct {
		name  string
		fault fault.Action
		part  string
	}{
		{"link detached", fault.DetachLink("amqp:link:detach-forced"), "broker"},
		{"connection closed", fault.Action{Kind: fault.CloseConnection, Condition: "amqp:connection:forced"}, "broker"},
		{"server busy", fault.Reject("com.microsoft:server-busy"), "broker"},
		{"connection dropped", fault.DropReply(), "broker"},
		{"no response", fault.Action{Kind: fault.Silence}, "broker"},
		{"the queue needs sessions", fault.Reject("amqp:not-allowed"), "broker"},
		{"the entity has too many receivers", fault.Reject("amqp:resource-limit-exceeded"), "broker"},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.faults.Add(fault.On(history.Attach).Always().Before(tt.fault))
				e.enqueueOrders(10)
				w := e.start(worker.Config{})
				time.Sleep(time.Hour)

				require.Contains(e, unreadyParts(w.Health()), tt.part)
				require.Equal(e, 200, probeStatus(w, "/livez"))
				require.Len(e, e.logs.lines("not_ready"), 1, "one log line per incident")
				require.LessOrEqual(e, len(e.logs.lines("receiver_replaced")), 1)

				attaches := e.history.Count(func(ev history.Event) bool {
					return ev.Op == history.Attach || ev.Op == history.Connect
				})
				require.Less(e, attaches, 5000, "reconnects must back off")

				e.faults.Clear()
				e.await(3*time.Minute, "drained", e.drained)
				e.await(3*time.Minute, "ready", func() bool { return w.Health().Ready })

				require.Equal(e, 10, e.mem.Len())
				require.Equal(e, 1, e.maxDeliveries())
				e.stop(w)
			})
		})
	}
}

func TestReceiver_WaitsForUnavailableQueue(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	tests := []struct {
		name    string
		off, on func(e *env) error
		advice  string
	}{
		{"disabled", func(e *env) error { return e.broker.SetStatus("orders", servicebus.Disabled) },
			func(e *env) error { return e.broker.SetStatus("orders", servicebus.Active) }, "disabled"},
		{
			"disabled for receiving",
			func(e *env) error { return e.broker.SetStatus("orders", servicebus.ReceiveDisabled) },
			func(e *env) error { return e.broker.SetStatus("orders", servicebus.Active) },
			"disabled",
		},
		{
			"no Listen permission",
			func(e *env) error { return e.broker.SetRights("orders", servicebus.Send) },
			func(e *env) error { return e.broker.SetRights("orders", servicebus.Manage) },
			"Azure Service Bus Data Receiver",
		},
		{"token rejected", func(e *env) error {
			e.faults.Add(fault.On(history.PutToken).Always().Before(fault.Action{Kind: fault.Refuse, Status: 401}))
			e.broker.DropConnections()
			return nil
		}, func(e *env) error { e.faults.Clear(); return nil }, "Azure Service Bus Data Receiver"},
		{"queue not found", func(e *env) error {
			e.faults.Add(fault.On(history.PutToken).Always().Before(fault.Action{Kind: fault.Refuse, Status: 404}))
			e.broker.DropConnections()
			return nil
		}, func(e *env) error { e.faults.Clear(); return nil }, "no such queue"},
	}

	for _, tt := range tests {
		for _, from := range []string{"from the start", "while running"} {
			t.Run(tt.name+" "+from, func(t *testing.T) {
				bubble(t, servicebus.Queue{}, func(e *env) {
					e.enqueueOrders(5)
					var w *running
					if from == "from the start" {
						require.NoError(e, tt.off(e))
						w = e.start(worker.Config{})
					} else {
						w = e.start(worker.Config{})
						e.await(time.Minute, "drained", e.drained)
						require.NoError(e, tt.off(e))
					}

					time.Sleep(time.Hour)
					require.Equal(e, 503, probeStatus(w, "/readyz"))
					require.Equal(e, 200, probeStatus(w, "/livez"))

					lines := e.logs.lines("not_ready")
					require.Len(e, lines, 1)
					require.Contains(e, w.Health().Problems[0].Detail, tt.advice)

					tries := e.history.Count(func(ev history.Event) bool {
						return ev.Op == history.Attach || ev.Op == history.PutToken
					})
					require.Less(e, tries, 5000)

					require.NoError(e, tt.on(e))
					e.await(3*time.Minute, "ready", func() bool { return w.Health().Ready })
					e.sendOrders("later-", 5)
					e.await(time.Minute, "drained", e.drained)

					require.Equal(e, 10, e.mem.Len())
					require.Equal(e, 1, e.maxDeliveries())
					e.stop(w)
				})
			})
		}
	}
}

func TestReceiver_IsolatesSDKPanic(t *testing.T) {
	t.Parallel()

	poison := map[string]servicebus.Map{
		"an integer as dead-letter reason": {{Key: "DeadLetterReason", Value: int32(1)}},
		"a boolean as description":         {{Key: "DeadLetterErrorDescription", Value: true}},
		"null as dead-letter reason":       {{Key: "DeadLetterReason", Value: nil}},
	}

	for name, properties := range poison {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{MaxDeliveryCount: 4, LockDuration: 30 * time.Second}, func(e *env) {
				e.enqueueOrders(3)
				_, err := e.broker.Send("orders", servicebus.Message{
					Properties:            &servicebus.Properties{MessageID: "poison"},
					ApplicationProperties: properties,
					BodyKind:              servicebus.BodyData,
					Data:                  [][]byte{[]byte(`{}`)},
				})

				require.NoError(e, err)
				w := e.start(worker.Config{MaxDeliveryCount: 4, LockDuration: 30 * time.Second})
				time.Sleep(5 * time.Second)
				e.sendOrders("later-", 3)
				e.await(10*time.Minute, "drained", e.drained)
				require.Equal(e, 6, e.mem.Len())

				dead := e.deadLetters()
				require.Len(e, dead, 1)
				require.Equal(e, reason.MaxDeliveryCountExceeded, dead[0].DeadLetterReason,
					"the broker dead-letters undecodable messages")
				require.Positive(e, e.count(worker.EventReceivePanicked))

				for id, n := range e.deliveries() {
					if id != "poison" {
						require.LessOrEqual(e, n, 2, "%s may lose at most one delivery to the poison message", id)
					}
				}

				e.await(3*time.Minute, "ready", func() bool { return w.Health().Ready })
				e.stop(w)
			})
		})
	}
}

func TestReceiver_RecoversFromIdleDetach(t *testing.T) {
	t.Parallel()

	o := servicebus.Options{
		IdleLinkTimeout: 10 * time.Minute,
		Config:          servicebus.Config{Queues: []servicebus.Queue{{}}},
	}

	bubbleWith(t, o, func(e *env) {
		w := e.start(worker.Config{})
		for i := range 10 {
			time.Sleep(time.Duration(i) * 7 * time.Minute)
			e.send(fmt.Sprintf("m-%d", i), `{"n":1}`)
			e.await(10*time.Second, "drained", e.drained)
		}

		require.Equal(e, 1, e.maxDeliveries())
		require.Equal(e, 10, e.mem.Len())
		require.Empty(e, e.logs.lines("not_ready"))
		e.stop(w)
	})
}

func TestReceiver_RefreshesTokens(t *testing.T) {
	simulation.Long(t)
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		w := e.start(worker.Config{})
		for range 8 {
			time.Sleep(6 * time.Hour)
			require.True(e, w.Health().Ready)
			e.sendOrders(fmt.Sprintf("o-%d-", time.Now().Unix()), 3)
			e.await(10*time.Second, "drained", e.drained)
		}

		require.Equal(e, 1, e.maxDeliveries())
		require.LessOrEqual(e, e.broker.Connections(), 1)
		e.stop(w)
	})
}

func TestReceiver_DoesNotWaitForFullBatch(t *testing.T) {
	t.Parallel()

	bubble(t, servicebus.Queue{}, func(e *env) {
		w := e.start(worker.Config{})
		e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
		for i := range 60 {
			e.send(fmt.Sprintf("m-%d", i), `{"n":1}`)
			time.Sleep(time.Second)
		}

		for _, ev := range e.seen(worker.EventReceived) {
			require.Less(e, ev.Lag, 2*time.Second)
		}

		require.Equal(e, 60, e.mem.Len())
		require.Equal(e, 1, e.maxDeliveries())
		e.stop(w)
	})
}

// azidentity includes the whole identity endpoint response in its error. The test sets environment
// variables, so it cannot run in parallel.
func TestBroker_RedactsIdentityResponse(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "line one\nplanted-s3cr3t\nline three")
	}))
	defer endpoint.Close()

	t.Setenv("IDENTITY_ENDPOINT", endpoint.URL)
	t.Setenv("IDENTITY_HEADER", "header")
	credential, err := azidentity.NewManagedIdentityCredential(&azidentity.ManagedIdentityCredentialOptions{
		ClientOptions: azcore.ClientOptions{Retry: policy.RetryOptions{MaxRetries: -1}},
	})
	require.NoError(t, err)

	env, err := testenv.New(testenv.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, env.Close()) }()

	dial := func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) { return env.Dial(ctx) }
	broker := worker.NewBroker(func() (*azservicebus.Client, error) {
		return azservicebus.NewClient("embedded.example", credential, &azservicebus.ClientOptions{
			NewWebSocketConn: dial, RetryOptions: azservicebus.RetryOptions{MaxRetries: -1},
		})
	}, "orders")

	logs := &logBuffer{}
	w, err := worker.New(worker.Config{Logger: slog.New(slog.NewJSONHandler(logs, nil))}, broker, storetest.NewMem(),
		worker.HandlerFunc(order))
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()

	detail := func() string {
		for _, p := range w.Health().Problems {
			if p.Part == "broker" {
				return p.Detail
			}
		}
		return ""
	}

	require.Eventually(t, func() bool { return detail() != "" && detail() != "the broker has not responded yet" },
		time.Minute, 10*time.Millisecond)
	problem := detail()
	rec := httptest.NewRecorder()
	w.HealthHandler().ServeHTTP(rec, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	stop()
	require.NoError(t, <-done)
	require.Contains(t, problem, "cannot acquire a token")
	require.Contains(t, problem, "503")
	require.NotContains(t, problem, "Data Receiver", "a role is not the cause")

	for _, text := range []string{problem, rec.Body.String(), logs.String()} {
		require.NotContains(t, text, "s3cr3t")
		require.NotContains(t, text, "line one")
	}

	require.Contains(t, logs.String(), "cannot acquire a token")
}

func TestHealth_ReportsRefusedConnections(t *testing.T) {
	t.Parallel()

	tests := []struct {
		name    string
		atStart bool
		handle  worker.HandlerFunc
	}{
		{"from the start", true, nil},
		{"while idle", false, nil},
		{"with messages in flight", false, pausing(3 * time.Minute)},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				g := &gate{e: e}
				if tt.handle != nil {
					e.handler = tt.handle
				}

				g.shut.Store(tt.atStart)
				start := e.startWithBroker
				if !tt.atStart {
					start = e.startWarmWithBroker
				}

				w := start(worker.Config{HandlerTimeout: 5 * time.Minute}, worker.NewBroker(g.client, "orders"))
				if !tt.atStart {
					e.await(time.Minute, "ready", func() bool { return w.Health().Ready })
					e.sendOrders("o-", 5)
					time.Sleep(11 * time.Second)
					g.shut.Store(true)
					e.broker.DropConnections()
				}

				time.Sleep(10 * time.Second)
				require.Equal(e, 503, probeStatus(w, "/readyz"))
				require.Equal(e, []string{"broker"}, unreadyParts(w.Health()))

				lines := e.logs.lines("not_ready")
				require.Len(e, lines, 1)
				require.Contains(e, lines[0]["detail"], "cannot be reached")
				require.NotContains(e, lines[0]["detail"], "lost")

				time.Sleep(20 * time.Minute)
				require.Equal(e, []string{"broker"}, unreadyParts(w.Health()), "still not ready")
				require.Len(e, e.logs.lines("not_ready"), 1, "one log line per incident")

				g.shut.Store(false)
				e.await(time.Minute, "ready again", func() bool { return w.Health().Ready })
				e.await(10*time.Minute, "drained", e.drained)
				require.Len(e, e.logs.lines("not_ready"), 1)
				e.stop(w)
			})
		})
	}
}
