package app_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/reason"
)

const byShipment = "body:/orderId,body:/shipment"

func shipment(n int) string { return fmt.Sprintf(`{"orderId":"A","shipment":%d}`, n) }

func passDuplicates(o *testenv.Options) {
	o.Adjust = func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false }
}

// shipping runs f against a program whose key is the order.
func shipping(t *testing.T, p app.Program, f func(*testing.T, *apptest.Service)) {
	t.Helper()
	apptest.TestWith(t, p, passDuplicates, f, "WORKER_KEY=body:/orderId", "WORKER_DUPLICATE_DETECTION_WINDOW=0s")
}

// forgetful returns a program whose documents do not show the shipment. It rejects shipment 0.
func forgetful() app.Program {
	p := subscriber()
	p.Handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		if string(m.Body) == shipment(0) {
			return worker.Effects{}, worker.Reject("NoSuchShipment", errors.New("shipments begin at 1"))
		}
		return worker.Create(worker.Document{Type: "event", Content: []byte(`{"shipped":true}`)}), nil
	})
	return p
}

// migrateKey changes the key of an idle program.
func migrateKey(s *apptest.Service, key string, flags ...string) {
	s.Run(append([]string{"manifest", "migrate", "--key=" + key, "--execute", "--reason=test"}, flags...)...)
	s.Restart("WORKER_KEY=" + key)
}

func TestFinerKey_EndsTheConflicts(t *testing.T) {
	t.Parallel()

	timings := []struct{ overlap, wait time.Duration }{{time.Hour, 0}, {time.Minute, 2 * time.Minute}, {0, 0}}
	for _, key := range []string{byShipment, "message-id"} {
		for _, records := range []string{"embedded", "separate"} {
			for _, tt := range timings {
				t.Run(fmt.Sprint(key, " ", records, " ", tt), func(t *testing.T) {
					t.Parallel()
					p := subscriber()
					p.Changes = records == "separate"

					shipping(t, p, func(t *testing.T, s *apptest.Service) {
						s.When("m1", "", shipment(1)).ThenCommitted()
						for n := 2; n <= 4; n++ {
							s.When(fmt.Sprint("m", n), "", shipment(n)).ThenDeadLettered(reason.ContentConflict)
						}

						migrateKey(s, key, "--overlap="+tt.overlap.String())
						s.Advance(tt.wait + time.Second)
						s.When("m5", "", shipment(5)).ThenCommitted()
						if tt.wait < tt.overlap {
							s.When("again", "", shipment(1)).ThenDuplicate()
						}

						require.Contains(t, s.Run("deadletter", "show", "2"), "under its former key A")
						s.Run("deadletter", "reprocess", "2", "--reason=test")
						s.Run("deadletter", "resubmit", "3", "--reason=test")
						s.Run("deadletter", "edit", "4", "--message-id=edited", "--reason=test", "--accept-warning")

						s.When("m2", "", shipment(2)).ThenDuplicate()
						s.When("m3", "", shipment(3)).ThenDuplicate()
						s.When("edited", "", shipment(4)).ThenDuplicate()
						s.When("m5", "", shipment(5)).ThenDuplicate()
					})
				})
			}
		}
	}
}

func TestFinerKey_LeavesEarlierConflictsToTheOperator(t *testing.T) {
	t.Parallel()

	shipping(t, subscriber(), func(t *testing.T, s *apptest.Service) {
		s.When("m1", "", shipment(1)).ThenCommitted()
		s.When("m2", "", shipment(2)).ThenDeadLettered(reason.ContentConflict)
		s.When("m3", "", shipment(3)).ThenDeadLettered(reason.ContentConflict)
		migrateKey(s, byShipment)

		shown := s.Run("deadletter", "show", "3")
		require.Contains(t, shown, "changed copy")
		require.NotContains(t, shown, "become conflicts")

		planned := func(flags ...string) int {
			file := filepath.Join(t.TempDir(), "plan.jsonl")
			s.Run(append([]string{"deadletter", "plan", "--file", file}, flags...)...)
			plan, _ := os.ReadFile(file) // there may be none
			return bytes.Count(plan, []byte(`"sequence"`))
		}
		require.Zero(t, planned())
		require.Equal(t, 2, planned("--reason", reason.ContentConflict))

		s.Run("deadletter", "reprocess", "3", "--reason=test")
		s.When("m3", "", shipment(3)).ThenDuplicate()
	})
}

func TestFinerKey_ReusedMessageIDCanBeReprocessed(t *testing.T) {
	t.Parallel()

	apptest.TestWith(t, forgetful(), passDuplicates, func(t *testing.T, s *apptest.Service) {
		s.When("A", "", shipment(1)).ThenCommitted()
		s.When("A", "", shipment(2)).ThenDeadLettered(reason.ContentConflict)
		migrateKey(s, "message-id,body:/shipment")
		s.When("A", "", shipment(3)).ThenDeadLettered(reason.ContentConflict)

		require.Contains(t, s.Run("deadletter", "show", "3"), "changed copy")
		s.Run("deadletter", "reprocess", "2", "--reason=test", "--accept-warning")
		s.Run("deadletter", "resubmit", "3", "--reason=test", "--accept-warning")
		for n := 1; n <= 3; n++ {
			s.When("A", "", shipment(n)).ThenDuplicate()
		}
	}, "WORKER_DUPLICATE_DETECTION_WINDOW=0s")
}

// reuseAfterMigration sends bodies with one MessageId: the first under the default key, and the
// others under a new one. It returns a function that runs a deadletter command.
func reuseAfterMigration(t *testing.T, p app.Program, key string, bodies ...string) func(...string) (int, string) {
	t.Helper()
	env := apptest.Start(t, passDuplicates, "WORKER_DUPLICATE_DETECTION_WINDOW=0s")

	settle := func(key string, bodies []string) {
		w := env.Work(p, "--key="+key)
		for _, body := range bodies {
			env.Send("A", body)
			env.WaitUntilSettled(time.Minute)
		}
		w.Stop()
	}
	settle("message-id", bodies[:1])
	env.Run(p, "manifest", "migrate", "--key="+key, "--execute", "--reason=test")
	settle(key, bodies[1:])

	return func(args ...string) (int, string) {
		code, stdout, stderr := env.Command(p, "", append([]string{"deadletter"}, args...)...)
		return code, stdout + stderr
	}
}

func TestFinerKey_PossibleCopyIsNotRetriedUnawares(t *testing.T) {
	t.Parallel()

	const unnumbered = `{"orderId":"A"}`
	deadletter := reuseAfterMigration(t, forgetful(), byShipment, unnumbered, shipment(1), unnumbered)

	numbered := filepath.Join(t.TempDir(), "body.json")
	require.NoError(t, os.WriteFile(numbered, []byte(shipment(1)), 0o600))
	for _, action := range [][]string{{"reprocess", "2"}, {"resubmit", "2"}, {"edit", "3", "--body-file", numbered}} {
		code, output := deadletter(append(action, "--reason=test")...)
		require.NotZero(t, code, action)
		require.Contains(t, output, "changed copy", action)
	}

	planned := func(flags ...string) int {
		file := filepath.Join(t.TempDir(), "plan.jsonl")
		deadletter(append([]string{"plan", "--file", file}, flags...)...)
		plan, _ := os.ReadFile(file) // there may be none
		return bytes.Count(plan, []byte(`"sequence":2`))
	}
	require.Zero(t, planned("--action=reprocess"))
	require.Zero(t, planned("--action=resubmit"))
	require.Zero(t, planned("--reason=ContentConflict"))
	require.Equal(t, 1, planned("--reason=ContentConflict", "--accept-warning"))
}

func TestFinerKey_PossibleCopyIsComparedWithTheFormerRecord(t *testing.T) {
	t.Parallel()

	// The first body lacks the new part, so its record cannot show it.
	deadletter := reuseAfterMigration(t, subscriber(), byShipment, `{"orderId":"A"}`, shipment(2))

	code, output := deadletter("diff", "2")
	require.Equal(t, 3, code, output)
	require.Contains(t, output, "/shipment")
}

func TestFinerKey_RejectedCopyIsShownWithTheWarning(t *testing.T) {
	t.Parallel()

	apptest.TestWith(t, forgetful(), passDuplicates, func(t *testing.T, s *apptest.Service) {
		s.When("A", "", shipment(0)).ThenDeadLettered("NoSuchShipment")
		s.When("A", "", shipment(1)).ThenCommitted()
		migrateKey(s, byShipment)

		require.Contains(t, s.Run("deadletter", "show", "1"), "changed copy")
	}, "WORKER_DUPLICATE_DETECTION_WINDOW=0s")
}

func TestFinerKey_IsRolledBack(t *testing.T) {
	t.Parallel()

	shipping(t, subscriber(), func(_ *testing.T, s *apptest.Service) {
		s.When("m1", "", shipment(1)).ThenCommitted()
		migrateKey(s, byShipment)
		s.When("m2", "", shipment(2)).ThenCommitted()

		migrateKey(s, "body:/orderId")
		s.When("m2", "", shipment(2)).ThenDuplicate()
		s.When("m3", "", shipment(3)).ThenDeadLettered(reason.ContentConflict)

		migrateKey(s, byShipment)
		s.When("m1", "", shipment(1)).ThenDuplicate()
		s.When("m2", "", shipment(2)).ThenDuplicate()
		s.When("m3", "", shipment(3)).ThenCommitted()
	})
}

func TestFinerKey_OtherMessageGoesOnOnceTheClaimHasEnded(t *testing.T) {
	t.Parallel()

	for name, end := range map[string][]string{
		"dead letter resolved": {"deadletter", "resolve", "1", "--as=done", "--outcome=1"},
		"claim released":       {"claims", "resolve", "A", "--as=not-done"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			var charged []string
			p := subscriber()
			store := p.Handler
			p.Claim = worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene}
			p.Handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
					charged = append(charged, string(m.Body))
					if len(charged) == 1 {
						return 0, worker.InDoubt(errors.New("no response"))
					}
					return 1, nil
				})
				if err != nil {
					return worker.Effects{}, err
				}
				return store.Handle(ctx, m)
			})

			shipping(t, p, func(t *testing.T, s *apptest.Service) {
				s.When("m1", "", shipment(1)).ThenDeadLettered(reason.ClaimExpired)
				migrateKey(s, byShipment)

				s.When("m2", "", shipment(2)).ThenDeadLettered(reason.ContentConflict)
				s.When("m3", "", shipment(1)).ThenDeadLettered(reason.ClaimExpired)
				require.Contains(t, s.Run("deadletter", "show", "2"), "Resolve that claim first")

				s.Run(append(end, "--reason=test")...)
				s.Run("deadletter", "reprocess", "2", "--reason=test", "--accept-warning")
				require.Equal(t, []string{shipment(1), shipment(2)}, charged)
			})
		})
	}
}
