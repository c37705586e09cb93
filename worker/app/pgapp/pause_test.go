package pgapp_test

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

func TestPause_OutageIsRecoveredInBulk(t *testing.T) {
	t.Parallel()

	const orders = 160 // every second one is free
	var up atomic.Bool
	var charged sync.Map

	f := migrated(t)
	f.program.Claim = worker.AtMostOnce()
	f.program.Handler = pgstore.Handler(
		func(ctx context.Context, tx pgx.Tx, m worker.Message, o order) (worker.Effects, error) {
			effects, err := f.invoice(ctx, tx, m, o) // a paused run must not keep its row
			if err != nil || o.Cents == 0 {
				return effects, err
			}

			_, err = worker.Once(ctx, m, "charge", func(context.Context) (bool, error) {
				if !up.Load() {
					return false, errors.New("status 503")
				}
				if _, again := charged.LoadOrStore(o.ID, true); again {
					t.Errorf("order %s is charged twice", o.ID)
				}
				return true, nil
			})
			return effects, err
		})

	for n := range orders {
		f.Send(fmt.Sprint(n), fmt.Sprintf(`{"id":"%d","cents":%d}`, n, n%2))
	}

	w := f.Work(f.program)
	invoices := func() int { return f.count("SELECT count(*) FROM invoices") }
	require.Eventually(t, func() bool { return invoices() == orders/2 }, patience, 100*time.Millisecond)
	require.Contains(t, f.ok("retries", "now", "--all"), "no probe was started")

	up.Store(true)
	f.WaitUntilSettled(patience)
	w.Stop()

	_, list, _ := f.Command(f.program, "", "deadletter", "list", "--verdict", "claim-in-doubt", "-o", "csv")
	rows, err := csv.NewReader(strings.NewReader(list)).ReadAll()
	require.NoError(t, err)
	require.Less(t, len(rows), 30)
	require.Equal(t, orders, invoices()+len(rows)-1)

	attempt := slices.Index(rows[0], "attempt")
	byAttempt := map[string][]string{}
	for _, row := range rows[1:] {
		byAttempt[row[attempt]] = append(byAttempt[row[attempt]], row[0])
	}

	resolve := []string{"deadletter", "resolve", "--reason", "checked"}
	done := slices.Concat(resolve, []string{"--dry-run", "--as", "done", "--outcome", "true", rows[1][0]})
	require.NotContains(t, f.ok(done...), "same outcome")
	require.Contains(t, f.ok(append(done, rows[2][0])...), "same outcome in all 2")

	for n, sequences := range byAttempt {
		f.ok(slices.Concat(resolve, []string{"--attempt", n, "--as", "not-done"}, sequences)...)
	}

	plan := filepath.Join(t.TempDir(), "plan.jsonl")
	f.ok("deadletter", "plan", "--verdict", "never-applied", "--file", plan)
	f.ok("deadletter", "apply", plan, "--execute", "--reason", "provider outage")
	require.Equal(t, orders, invoices())
	require.Equal(t, orders, f.count("SELECT count(DISTINCT order_id) FROM invoices"))
}
