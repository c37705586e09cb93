package pgapp_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestClaims_ResolvesACommitInDoubtWithoutTheIndex(t *testing.T) {
	t.Parallel()
	f := migrated(t)
	f.exec(`DROP INDEX orderworker.inbox_in_doubt; DELETE FROM orderworker.migration WHERE version > 3`)
	f.program.Claim = worker.ClaimConfig{Lease: time.Minute, OnExpired: worker.Intervene}

	store, err := pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(f.url)})
	require.NoError(t, err)
	defer store.Close()

	config := worker.Config{Claim: f.program.Claim, Admission: admission.Config{Consumer: "billing"}}
	p, err := worker.NewPipeline(config, store, worker.HandlerFunc(
		func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			_, err := worker.Once(ctx, m, "charge", func(context.Context) (int, error) {
				return 0, worker.InDoubt(errors.New("no response"))
			})
			if m.MessageID == "stuck" {
				return worker.Effects{}, err
			}

			tx, err := pgstore.Tx(ctx, m)
			require.NoError(t, err)
			_, err = tx.Exec(ctx, `INSERT INTO invoices VALUES ('payment failed', 0)`)
			return worker.Effects{}, err
		}))
	require.NoError(t, err)

	process := func(id string) worker.Result {
		return p.Process(t.Context(), &azservicebus.ReceivedMessage{MessageID: id, Body: []byte(`{}`)})
	}
	first := process("went-on")
	require.True(t, first.Committed(), first.Detail)
	process("stuck")
	require.Regexp(t, `(?s)stuck.*went-on.*committed`, f.ok("claims", "list"))

	f.exec(`INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
		SELECT n, '', n, now(), false, '{"format":1}' FROM generate_series(1, 10000) AS n`)
	list := f.ok("claims", "list")
	require.Contains(t, list, "stuck")
	require.Regexp(t, `warning: committed keys .* migrate`, list)

	f.ok("claims", "resolve", "went-on", "--as", "done", "--reason", "refunded")
	f.ok("migrate")
	require.NotRegexp(t, `went-on|warning`, f.ok("claims", "list"))
	require.Equal(t, worker.Duplicate, process("went-on").Judgement)
}
