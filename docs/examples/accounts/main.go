// Command accounts debits accounts, and rejects a debit that exceeds the balance.
package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
)

var program = app.Program{
	Name:      "accounts",
	Handler:   worker.Typed(debit),
	Changes:   true,
	Partition: admission.MustParsePartitionSource("property:accountId"),
}

func main() { app.Main(program) }

// account is the stored document, and order the message body. Amounts are in cents.
type account struct {
	Balance int64 `json:"balance"`
	Debits  int   `json:"debits"`
}

type order struct {
	Amount int64 `json:"amount"`
}

func debit(ctx context.Context, m worker.Message, o order) (worker.Effects, error) {
	a, err := worker.Load[account](ctx, m, m.Partition)

	switch {
	case err != nil:
		return worker.Effects{}, err // a store outage does not count against the message
	case o.Amount <= 0:
		return worker.Effects{}, worker.Reject("InvalidDebit", errors.New("a debit has a positive amount in cents"))
	case !a.Exists:
		return worker.Effects{}, worker.Reject("UnknownAccount", errors.New("the account is not stored"))
	case a.Value.Balance < o.Amount:
		return worker.Effects{}, worker.Reject("InsufficientFunds",
			fmt.Errorf("the balance is %d and the debit %d cents", a.Value.Balance, o.Amount))
	}

	a.Value.Balance -= o.Amount
	a.Value.Debits++
	return worker.Apply(a.Save()), nil
}
