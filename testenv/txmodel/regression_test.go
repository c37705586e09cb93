package txmodel_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// These tests fix the timing of races that few seeds reach.

// The first message finishes its run after the others have opened the circuit breaker.
func TestEngine_TakesOverAfterRollingBackForAnOutage(t *testing.T) {
	s := &scenario{
		features:  features{replicas: 1, concurrency: 8, claims: true, partition: byKey},
		incidents: []incident{{kind: refuse, at: time.Second, lasts: 10 * time.Second}},
	}
	for i, at := range []time.Duration{0, 2 * time.Second, 2 * time.Second, 2 * time.Second} {
		s.messages = append(s.messages, &message{number: int64(i + 1), at: at, key: fmt.Sprint("k", i), content: &content{
			account: fmt.Sprint("a", i), amount: 1, work: opens, call: directCall, thinks: 4 * time.Second, final: accepts,
		}})
	}

	synctest.Test(t, func(t *testing.T) { playAndCheck(t, s) })
}

// lateStore reports a conflict for a commit whose first write lands just afterwards.
type lateStore struct{ *store }

type lateTx struct{ *transaction }

func (s lateStore) Begin(ctx context.Context, c worker.Commit) worker.Tx {
	return lateTx{s.store.Begin(ctx, c).(*transaction)}
}

func (t lateTx) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	_, _ = t.transaction.Commit(ctx, c)
	return worker.Outcome{Unanswered: true}, errSerialization
}

func TestEngine_FindsALateCommitBeforeLeavingAClaimInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := lateStore{newStore(newDatabase(), &weather{}, nil)}
		handle := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			return worker.Effects{}, worker.TxOf(ctx, m).(lateTx).queue(entry{account: "a", amount: 1})
		}

		c := worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute}}
		p, err := worker.NewPipeline(c, s, worker.HandlerFunc(handle))
		require.NoError(t, err)

		r := p.Process(t.Context(), &azservicebus.ReceivedMessage{MessageID: "m", Body: []byte(`{}`)})
		require.Equal(t, worker.Own, r.Judgement, r.Detail)
		require.Len(t, s.db.ledger, 1)
	})
}
