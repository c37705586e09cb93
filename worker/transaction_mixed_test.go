package worker_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func TestWithoutRecord_WarnsOfRecordBesideEmbeddedOnes(t *testing.T) {
	t.Parallel()

	for _, inboxRecords := range []bool{false, true} {
		withBank(t, func(b *bank) {
			var logs bytes.Buffer
			b.config = worker.Config{}
			b.options.InboxRecords = inboxRecords
			b.options.Types = []string{"order"}
			b.options.Logger = slog.New(slog.NewTextHandler(&logs, nil))

			result := b.process("1", func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				effects, err := booking(10)(ctx, m)
				return effects.WithoutRecord(), err
			})

			require.Equal(b, worker.Created, result.Judgement, result.Detail)
			require.Equal(b, !inboxRecords, strings.Contains(logs.String(), "in different places"))
		})
	}
}
