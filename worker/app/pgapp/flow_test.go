package pgapp_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// bookingFlow has two sources with different keys and partitions, which both come from the body.
func bookingFlow(onPostgres bool) app.Program {
	type charge struct{ Invoice, Account string }

	booking := func(context.Context, worker.Message) (worker.Effects, error) {
		deposit := worker.JSONMessage("payments", "Deposit", charge{"i 1", "Zürich 7"})
		rest := worker.JSONMessage("payments", "Rest", charge{"i 2", "Zürich 7"})
		reminder := worker.JSONMessage("payments", "Reminder", charge{"i 3", "Zürich 7"})
		reminder.ScheduledAt = time.Now().Add(time.Hour)
		return worker.Effects{}.Send(deposit, rest, reminder), nil
	}
	payment := func(_ context.Context, m worker.Message) (worker.Effects, error) {
		if m.Subject == "Rest" {
			return worker.Effects{}, worker.Reject("CardDeclined", errors.New("the card was declined"))
		}
		return worker.Effects{}.Send(worker.JSONMessage("mail", "Receipt", struct{}{})), nil
	}

	p := app.Program{Name: "hotel", Sources: []app.Program{
		{Name: "bookings", Changes: true, Destinations: []string{"payments"}, Handler: worker.HandlerFunc(booking)},
		{
			Name:         "payments",
			Changes:      true,
			Key:          admission.FromBody("/Invoice"),
			Partition:    admission.MustParsePartitionSource("body:/Account"),
			Destinations: []string{"mail"},
			Handler:      worker.HandlerFunc(payment),
		},
	}}
	for i := range p.Sources {
		if onPostgres {
			p.Sources[i].Store = pgapp.Driver{}
			p.Sources[i].Changes = false
		}
	}
	return p
}

func TestGet_FollowsFlowAcrossSourcesInEachStore(t *testing.T) {
	t.Parallel()

	for name, onPostgres := range map[string]bool{"Cosmos DB": false, "PostgreSQL": true} {
		t.Run(name, func(t *testing.T) {
			settings := []string{
				"PAYMENTS_SERVICEBUS_QUEUE=payments", "PAYMENTS_WORKER_CONSUMER=payments",
			}
			if onPostgres {
				settings = append(settings, pgtest.Setting(t, ""))
			}
			apptest.Test(t, bookingFlow(onPostgres), followsBooking, settings...)
		})
	}
}

func followsBooking(t *testing.T, s *apptest.Service) {
	s.Advance(2 * time.Second) // the sources learn of each other
	s.WhenMessage(apptest.Message{ID: "b1", SessionID: "east", Body: `{}`})
	s.Source("payments").ThenDeadLettered("CardDeclined")

	get := func(args ...string) timeline.Flow {
		var output struct{ Flow timeline.Flow }
		require.NoError(t, json.Unmarshal([]byte(s.Run(append(args, "-o", "json")...)), &output))
		return output.Flow
	}

	sent := get("get", "b1").Record.Sent
	require.Len(t, sent, 3)
	require.Equal(t,
		[]timeline.Stage{timeline.StageCommitted, timeline.StageDeadLettered, timeline.StageScheduled},
		[]timeline.Stage{sent[0].State, sent[1].State, sent[2].State})
	require.Equal(t, timeline.StageSent, sent[0].Sent[0].State)

	text := s.Run("get", "b1")
	require.NotContains(t, text, "~", "no ID is encoded")
	require.Contains(t, s.Run("get", "b1", "-o=json"), `"sessionId": "east"`)
	require.Contains(t, text, "--source payments deadletter show 2")
	require.Regexp(t, `(?i)sent by +b1`, s.Run("--source=payments", "deadletter", "show", "2"))

	// The first source has no partitions, and its commit is not a plain success.
	require.Regexp(t, `status +committed, follow-up-failed`, text)
	listed := s.Run("get", "Zürich 7")
	require.Regexp(t, `i 1 .* committed\n`, listed)
	require.Regexp(t, `i 2 .* rejected\n.*CardDeclined.*\n.*--source payments deadletter show 2`, listed)

	// An effect leads back to its cause.
	args := []string{"--source=payments", "get", sent[0].DocumentID}
	if sent[0].Partition != "" {
		args = append(args, "--partition-value="+sent[0].Partition)
	}

	cause := get(args...).Causes[0]
	require.Equal(t, []any{"b1", "bookings", timeline.StageCommitted}, []any{cause.Name, cause.Source, cause.State})

	s.Run("--source=payments", "deadletter", "discard", "2", "--reason=paid in cash", "--accept-warning",
		"--no-archive")
	require.Equal(t, timeline.StageDiscarded, get("get", "b1").Record.Sent[1].State)
}
