// Command accounts debits accounts, and rejects a debit that exceeds the balance. Run it with
// WORKER_PARTITION=property:accountId.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() { app.Main(program(worker.HandlerFunc(debit))) }

func program(h worker.Handler) app.Program {
	return app.Program{Name: "accounts", Summary: "Debit accounts", Handler: h, Changes: true}
}

// account is the stored document, and order the message body. Amounts are in cents.
type account struct {
	Balance int64 `json:"balance"`
	Debits  int   `json:"debits"`
}

type order struct {
	Amount int64 `json:"amount"`
}

// debit runs as a transaction: if the account changes before the commit, nothing is stored and
// debit runs again on the new balance.
func debit(ctx context.Context, m worker.Message) (worker.Effects, error) {
	var o order
	if err := json.Unmarshal(m.Body, &o); err != nil || o.Amount <= 0 {
		return worker.Effects{}, worker.Reject("InvalidDebit", errors.New("a debit has a positive amount in cents"))
	}

	state, err := m.Read(ctx, m.Partition)
	if errors.Is(err, worker.ErrNotFound) {
		return worker.Effects{}, worker.Reject("UnknownAccount", errors.New("the account is not stored"))
	}
	if err != nil {
		return worker.Effects{}, err // a store outage does not count against the message
	}

	var a account
	if err := json.Unmarshal(state.Content, &a); err != nil {
		return worker.Effects{}, fmt.Errorf("the account: %w", err)
	}
	if a.Balance < o.Amount {
		return worker.Effects{}, worker.Reject("InsufficientFunds",
			fmt.Errorf("the balance is %d and the debit %d cents", a.Balance, o.Amount))
	}

	content, err := json.Marshal(account{Balance: a.Balance - o.Amount, Debits: a.Debits + 1})
	return worker.Apply(worker.Upsert(m.Partition, content)), err
}
