package workertest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/workertest"
)

func TestEnv_InSynctestBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := workertest.Start(t)
		env.Services.Faults.Add(fault.On(history.ExecuteBatch).Times(3).Before(fault.Reply(503, 0)))
		env.Work(worker.Config{}, worker.HandlerFunc(payment), "payment", "ledgerEntry")
		env.Send("pay-1", `{"amount":40,"currency":"EUR"}`)
		env.Send("pay-1", `{"amount":41,"currency":"EUR"}`)
		env.WaitUntilSettled(time.Hour)

		dead := env.DeadLetters()
		require.Len(t, dead, 1)
		require.Equal(t, reason.ContentConflict, dead[0].Reason)
		require.Equal(t, "pay-1", dead[0].MessageID)

		record, err := env.Store().Find(t.Context(), "", "pay-1")
		require.NoError(t, err)
		require.Equal(t, []string{"debit", "credit"}, record.Parts)
	})
}

func TestStart_ListsLagOnlyOnRequest(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		env := workertest.Start(t)
		store := env.Store()
		require.NoError(t, env.Services.Account.Seed(env.Services.Database, env.Services.Container, `{"id":"a","pk":"p"}`))

		listed, err := store.QueryAll(t.Context(), "true", nil)
		require.NoError(t, err)
		require.Len(t, listed.Documents, 1)

		env.Services.Account.SetLag(cosmosdb.Lag{By: time.Second})
		listed, err = store.QueryAll(t.Context(), "true", nil)
		require.NoError(t, err)
		require.Empty(t, listed.Documents, "as in Azure, any replica may serve a list")
	})
}

func TestEnv_InRealTime(t *testing.T) {
	env := workertest.Start(t)
	env.Work(worker.Config{}, worker.HandlerFunc(payment), "payment", "ledgerEntry")
	env.Work(worker.Config{}, worker.HandlerFunc(payment), "payment", "ledgerEntry")

	for n := range 20 {
		env.Send(fmt.Sprintf("pay-%d", n%10), `{"amount":40,"currency":"EUR"}`)
	}

	env.WaitUntilSettled(time.Minute)
	require.Len(t, env.Services.Stored(), 30)
	require.Empty(t, env.DeadLetters())
}

// fatalRecorder records Fatalf calls without stopping the test.
type fatalRecorder struct {
	*testing.T
	messages []string
}

func (f *fatalRecorder) Fatalf(format string, args ...any) {
	f.messages = append(f.messages, fmt.Sprintf(format, args...))
}

func TestWaitUntilSettled_FailsOnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fatalRecorder{T: t}
		env := workertest.Start(f)
		hangs := worker.HandlerFunc(func(ctx context.Context, _ worker.Message) (worker.Effects, error) {
			<-ctx.Done()
			return worker.Effects{}, ctx.Err()
		})

		env.Work(worker.Config{}, hangs, "payment")
		env.Send("pay-1", `{}`)
		env.WaitUntilSettled(time.Minute)
		require.Contains(t, strings.Join(f.messages, "\n"), "after 1m0s, 1 messages are still on the queue")
	})
}
