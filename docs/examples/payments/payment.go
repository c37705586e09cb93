package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orderworker/orderworker/worker"
)

// payments holds the handler's dependencies.
type payments struct {
	// accountOpen returns an error if the account cannot take entries now.
	accountOpen func(ctx context.Context, account string) error
}

// payment is the message body. Amount is in cents.
type payment struct {
	From, To, Currency string
	Amount             int64
}

// entry is one side of the ledger.
type entry struct {
	Account  string `json:"account"`
	Amount   int64  `json:"amount"`
	Currency string `json:"currency"`
}

// book returns a payment and its entries. A rejected message is dead-lettered immediately. Any
// other error is retried, and dead-lettered as HandlerError on the last delivery.
func (h payments) book(ctx context.Context, m worker.Message, p payment) (worker.Effects, error) {
	switch {
	case p.Amount <= 0 || p.From == "" || p.To == "":
		return worker.Effects{}, worker.Reject("InvalidPayment",
			errors.New("a payment needs a positive amount in cents, a from account and a to account"))
	case !slices.Contains([]string{"EUR", "USD"}, p.Currency):
		return worker.Effects{}, worker.Reject("CurrencyUnknown", errors.New("the currency must be EUR or USD"))
	}

	documents := []worker.Document{{Type: "payment", Content: m.Body}}
	for _, e := range []struct {
		name string
		entry
	}{{"debit", entry{p.From, -p.Amount, p.Currency}}, {"credit", entry{p.To, p.Amount, p.Currency}}} {
		if err := h.accountOpen(ctx, e.Account); err != nil {
			return worker.Effects{}, fmt.Errorf("the %s account: %w", e.name, err)
		}

		content, err := json.Marshal(e.entry)
		if err != nil {
			return worker.Effects{}, err
		}
		documents = append(documents, worker.Document{Name: e.name, Type: "entry", Content: content})
	}

	return worker.Create(documents...), nil
}

// accountOpen simulates a call to the account service.
func accountOpen(_ context.Context, account string) error {
	if account == "acc-closed" {
		return errors.New("it is closed")
	}
	return nil
}
