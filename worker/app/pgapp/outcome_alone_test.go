package pgapp_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

const tooLate = `{"result":"TooLate"}`

// A canceller returns an outcome alone, after an external call if the message is claimed.
type canceller struct {
	claims bool
	broken atomic.Bool
	calls  atomic.Int64
}

func (c *canceller) Handle(ctx context.Context, m worker.Message) (effects worker.Effects, err error) {
	if c.claims {
		_, err = worker.Once(ctx, m, "recall", func(context.Context) (int64, error) { return c.calls.Add(1), nil })
	}

	switch {
	case err != nil, m.Subject == "Nothing":
		return worker.Effects{}, err
	case c.broken.Load():
		return worker.Effects{}, worker.Reject("BadRelease", errors.New("the release is broken"))
	}
	return worker.Effects{Outcome: []byte(tooLate)}, nil
}

func TestOutcome_AloneCommitsInEachLayout(t *testing.T) {
	t.Parallel()
	const shared = "WORKER_PARTITION=body:/id"

	for name, c := range map[string]struct {
		program  app.Program
		settings []string
	}{
		"embedded records":   {program: app.Program{Types: []string{"order"}}},
		"separate records":   {program: app.Program{Changes: true}},
		"shared partition":   {app.Program{Changes: true}, []string{shared}},
		"group commit":       {app.Program{Changes: true}, []string{shared, "WORKER_GROUP_COMMIT=true"}},
		"claims":             {program: app.Program{Changes: true, Claim: worker.AtMostOnce()}},
		"PostgreSQL":         {program: app.Program{Store: pgapp.Driver{}}},
		"PostgreSQL, claims": {program: app.Program{Store: pgapp.Driver{}, Claim: worker.AtMostOnce()}},
	} {
		t.Run(name, func(t *testing.T) {
			h := &canceller{claims: c.program.Claim.Lease > 0}
			c.program.Name = "billing"
			c.program.Handler = h
			if c.program.Store != nil {
				c.settings = append(c.settings, pgtest.Setting(t, ""))
			}

			apptest.Test(t, c.program, func(t *testing.T, s *apptest.Service) {
				const body = `{"id":"a"}`
				h.broken.Store(true)
				s.When("m1", "", body).ThenDeadLettered("BadRelease")
				h.broken.Store(false)
				s.Run("deadletter", "reprocess", "1", "--reason=test")
				require.Contains(t, s.Run("get", "m1"), tooLate)
				s.When("m1", "", body).ThenDuplicate()

				s.When("m2", "", body).ThenCommitted().ThenOutcome(tooLate)
				s.When("m2", "", body).ThenDuplicate()
				if h.claims {
					require.EqualValues(t, 2, h.calls.Load())
					require.NotContains(t, s.Run("claims", "list"), "m2")
				}

				erase := []string{"erase", "m2", "--execute", "--reason=test"}
				if slices.Contains(c.settings, shared) {
					erase = append(erase, "--partition-value=a")
				}
				s.Run(erase...)
				require.NotContains(t, s.Run("get", "m2", "-o=json"), "TooLate")

				s.When("m2", "", `{"id":"a","more":1}`).ThenDeadLettered("ContentConflict")
				s.When("m3", "Nothing", body).ThenDeadLettered("InvalidEffects")
			}, c.settings...)
		})
	}
}
