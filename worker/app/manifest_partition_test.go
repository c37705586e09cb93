package app_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/reason"
)

type wallet struct {
	Balance int `json:"balance"`
}

// A topUpService charges for an amount and adds it to a wallet.
type topUpService struct {
	charged int
	// down makes charges lose their response.
	down bool
}

func (u *topUpService) handle(ctx context.Context, m worker.Message, t struct{ Amount int }) (worker.Effects, error) {
	w, err := worker.Load[wallet](ctx, m, "wallet")
	if err != nil {
		return worker.Effects{}, err
	}

	amount, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
		u.charged += t.Amount
		if u.down {
			return 0, worker.InDoubt(errors.New("no response"))
		}
		return t.Amount, nil
	})
	if err != nil {
		return worker.Effects{}, err
	}

	w.Value.Balance += amount
	return worker.Apply(w.Save()), nil
}

// walletIn returns the stored wallet of a partition.
func walletIn(t *testing.T, s *apptest.Service, partition string) (w wallet, document string) {
	t.Helper()
	for _, d := range s.Services.Account.Documents(s.Services.Database, s.Services.Container) {
		if d.ID == "wallet" && d.Partition == fmt.Sprintf("%q", partition) {
			require.NoError(t, json.Unmarshal([]byte(d.Body), &w))
			return w, d.Body
		}
	}

	require.Fail(t, "no wallet", partition)
	return w, ""
}

func TestPartitionMigration_OfStatefulHandlerIsRolledBack(t *testing.T) {
	t.Parallel()

	u := &topUpService{}
	p := app.Program{
		Name:    "wallets",
		Changes: true,
		Claim:   worker.ClaimConfig{Lease: time.Minute, OnceOnly: true, OnExpired: worker.Intervene},
		Handler: worker.Typed(u.handle),
	}

	apptest.TestWith(t, p, passDuplicates, func(t *testing.T, s *apptest.Service) {
		topUp := func(amount int) *apptest.Result {
			return s.When(fmt.Sprint("m", amount), "",
				fmt.Sprintf(`{"customer":"customer-1","account":"account-1","amount":%d}`, amount))
		}
		inDoubt := func(amount int) {
			u.down = true
			topUp(amount).ThenDeadLettered(reason.ClaimExpired)
			u.down = false
		}
		move := func(from, to string) {
			shown := s.Run("manifest", "migrate", "--partition=body:/"+to, "--execute", "--reason=test")
			require.Contains(t, shown, "no documents are moved")

			_, document := walletIn(t, s, from+"-1")
			s.Given(strings.ReplaceAll(document, from+"-1", to+"-1"))
			s.Restart("WORKER_PARTITION=body:/" + to)
		}

		topUp(1).ThenCommitted()
		inDoubt(20)
		inDoubt(300)

		move("customer", "account")
		topUp(1).ThenDuplicate()
		s.Run("deadletter", "resolve", "2", "--as=done", "--outcome=20", "--reason=test")
		topUp(300).ThenDeadLettered(reason.ClaimExpired) // which moves its claim
		inDoubt(4000)
		topUp(50000).ThenCommitted()

		move("account", "customer")
		s.Run("deadletter", "resolve", "3", "--as=done", "--outcome=300", "--reason=test")
		s.Run("deadletter", "reprocess", "5", "--reason=test")
		s.Run("deadletter", "resolve", "6", "--as=done", "--outcome=4000", "--reason=test")
		for _, amount := range []int{1, 20, 300, 4000, 50000} {
			topUp(amount).ThenDuplicate()
		}

		w, _ := walletIn(t, s, "customer-1")
		require.Equal(t, 54321, w.Balance)
		require.Equal(t, 54321, u.charged)
		require.Equal(t, "[]\n", s.Run("claims", "list", "--all", "-o", "json"))
	}, "WORKER_PARTITION=body:/customer")
}
