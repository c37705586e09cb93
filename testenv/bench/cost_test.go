package bench_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

const (
	opCreate     = history.CreateDocument
	opRead       = history.ReadDocument
	opBatch      = history.ExecuteBatch
	opComplete   = history.Complete
	opDeadLetter = history.DeadLetter
)

// lastCost returns the round trips and request units from the last delivery to its settlement.
func (e *env) lastCost() (ops []string, charge float64) {
	inFlight := false
	for _, event := range e.History.Events() {
		settles := event.Op == opComplete || event.Op == opDeadLetter
		switch {
		case event.Op == history.Lock:
			ops = nil
			charge = 0
			inFlight = true
		case inFlight && (settles || isStoreRequest(event) || event.Op == history.Renew || event.Op == history.Abandon):
			ops = append(ops, event.Op)
			charge += event.Charge
			inFlight = !settles
		}
	}
	return ops, charge
}

// createWithLines creates one document for an order and one for each of its lines.
func createWithLines(_ context.Context, m worker.Message) (worker.Effects, error) {
	var order struct{ Lines []json.RawMessage }
	if err := json.Unmarshal(m.Body, &order); err != nil {
		return worker.Effects{}, err
	}

	documents := []worker.Document{{Type: "order", Content: m.Body}}
	for i, line := range order.Lines {
		documents = append(documents, worker.Document{Name: fmt.Sprint("line-", i+1), Type: "line", Content: line})
	}
	return worker.Create(documents...), nil
}

func TestCost_PerOutcome(t *testing.T) {
	const (
		order = `{"amount":40}`
		lines = `{"lines":[{"n":1},{"n":2},{"n":3}]}`
	)

	for _, tt := range []struct {
		outcome   string
		bodies    []string // sent with one MessageId; the last is measured
		ops       []string
		maxCharge float64
	}{
		{"new", []string{order}, []string{opCreate, opComplete}, 6},
		{"new with 3 lines", []string{lines}, []string{opBatch, opComplete}, 24},
		{"duplicate", []string{order, `{ "amount": 40.0 }`}, []string{opCreate, opRead, opComplete}, 3},
		{"duplicate with 3 lines", []string{lines, lines}, []string{opBatch, opRead, opBatch, opComplete}, 6},
		{"conflict", []string{order, `{"amount":41}`}, []string{opCreate, opRead, opDeadLetter}, 3},
		{"malformed", []string{`{`}, []string{opDeadLetter}, 0},
	} {
		t.Run(tt.outcome, func(t *testing.T) {
			simulateEnv(t, noLatency, func(t *testing.T, e *env) {
				stop := e.startWorker(worker.Config{}, false, createWithLines)
				defer stop()

				for _, body := range tt.bodies {
					e.send(newMessage("1", body))
					e.awaitEmpty()
				}

				ops, charge := e.lastCost()
				t.Logf("%d round trips, %.1f RU", len(ops), charge)
				require.Equal(t, tt.ops, ops)
				require.LessOrEqual(t, charge, tt.maxCharge)
				require.Equal(t, tt.maxCharge > 0, charge > 0)
			})
		})
	}
}

func TestCost_NoHigherThanLoop(t *testing.T) {
	for _, tt := range []struct {
		workload string
		ops      []string
	}{
		{"create", []string{opCreate, opComplete}},
		{"claim", []string{opCreate, opBatch, opComplete}},
		{"change-patch", []string{opBatch, opComplete}},
		{"change-replace", []string{opBatch, opBatch, opComplete}},
		{"change-upsert", []string{opBatch, opComplete}},
		{"change-stale", []string{opBatch, opCreate, opComplete}},
		{"ignore", []string{opComplete}},
	} {
		t.Run(tt.workload, func(t *testing.T) {
			w := workloadNamed(t, tt.workload)
			ops, charge := singleMessageCost(t, w, workerSide)
			loopOps, loopCharge := singleMessageCost(t, w, loopSide)

			t.Logf("worker: %d round trips, %.1f RU; loop: %d, %.1f RU", len(ops), charge, len(loopOps), loopCharge)
			require.Equal(t, tt.ops, ops)
			require.Len(t, loopOps, len(ops))
			require.LessOrEqual(t, charge, loopCharge)
		})
	}
}

func singleMessageCost(t *testing.T, w workload, s side) (ops []string, charge float64) {
	t.Helper()

	w.messages = 1
	simulateEnv(t, noLatency, func(_ *testing.T, e *env) {
		r := &trial{env: e, workload: w}
		r.fill()

		stop := r.start(s)
		e.awaitEmpty()
		stop()

		r.verify()
		ops, charge = e.lastCost()
	})
	return ops, charge
}
