package app

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

type reconciling struct{ worker.Handler }

func (reconciling) Reconcile(context.Context, worker.Message) (worker.Reconciliation, error) {
	return worker.Unknown(), nil
}

func TestPreview_DescribesClaims(t *testing.T) {
	t.Parallel()
	takeOver := worker.ClaimConfig{Lease: time.Minute}
	intervene := worker.ClaimConfig{Lease: time.Minute, OnExpired: worker.Intervene}
	for _, tt := range []struct {
		name      string
		program   Program
		judgement worker.Judgement
		want      string
	}{
		{"claim in progress", Program{Claim: intervene}, worker.InProgress, "wait"},
		{"expired with takeover", Program{Claim: takeOver}, worker.ClaimExpired, "take over"},
		{
			"expired with reconciler", Program{Claim: intervene, Handler: reconciling{}}, worker.ClaimExpired,
			"reconcile",
		},
		{
			"expired with manual resolution", Program{Claim: intervene}, worker.ClaimExpired,
			"dead-letter as ClaimExpired",
		},
		{"expired with claims disabled", Program{}, worker.ClaimExpired, "dead-letter as ClaimExpired"},
	} {
		what, _ := tt.program.decision(worker.Result{Judgement: tt.judgement, Reason: "ClaimExpired", Detail: "..."})
		require.Equal(t, tt.want, what, tt.name)
	}
}
