package main

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

const (
	valid     = `{"orderId":"A1","totalCents":4000}`
	different = `{"orderId":"A1","totalCents":4100}`

	firstID  = "3f2504e0-4f89-41d3-9a0c-0305e82c3301"
	secondID = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
)

func TestHandle_StoresValidOrderOnce(t *testing.T) {
	t.Parallel()

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		s.When("m1", "", valid).ThenCommitted()
		s.When("m1", "", valid).ThenDuplicate()
		s.When("m1", "", different).ThenDeadLettered("ContentConflict")
		s.When("m2", "", `{"orderId":"A2"}`).ThenDeadLettered("InvalidOrder")
		s.When("m3", "", `{"totalCents":4000}`).ThenDeadLettered("MissingPartition")

		s.ThenDocument("A1", valid)
		require.Contains(t, s.Run("deadletter", "show", "3"), "/totalCents")
	})
}

func TestHandle_SecondOrderWithTheNumberChangesNothing(t *testing.T) {
	t.Parallel()

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		s.When(firstID, "", valid).ThenCommitted()
		s.When(secondID, "", different).ThenCommitted().ThenOutcome(`{"result":"OrderExists"}`)
		s.ThenDocument("A1", valid)

		messages := s.Run("get", "A1")
		require.Contains(t, messages, firstID)
		require.Contains(t, messages, secondID)
		require.Contains(t, s.Run("get", secondID), "OrderExists")
	})
}

func TestGet_OrderNumberShowsTheOrder(t *testing.T) {
	t.Parallel()

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		for _, c := range []struct{ number, firstID, secondID string }{
			{"A1", firstID, secondID},
			{"A2", "A2", secondID},
			{"A3", firstID, "A3"},
			{"PO/2026/4", "PO/2026/4", secondID},
			{"#5", firstID, "#5"},
		} {
			body := fmt.Sprintf(`{"orderId":%q,"totalCents":4000}`, c.number)
			s.When(c.firstID, "", body).ThenCommitted()
			require.Contains(t, s.Run("get", c.number), `"totalCents":4000`)

			s.When(c.secondID, "", body).ThenCommitted().ThenOutcome(`{"result":"OrderExists"}`)
			s.When(c.firstID, "", body).ThenDuplicate()
			s.When(c.secondID, "", body).ThenDuplicate()
			require.Contains(t, s.Run("get", c.number), `"totalCents":4000`)
		}
	})
}

func TestHandle_OrderIsNotTakenForAMessageWithItsNumber(t *testing.T) {
	t.Parallel()

	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		s.WhenMessage(apptest.Message{ID: firstID, SessionID: "a", Body: valid}).ThenCommitted()
		s.WhenMessage(apptest.Message{ID: "A1", SessionID: "b", Body: `{"orderId":"A1"}`}).
			ThenDeadLettered("InvalidOrder")
		require.Contains(t, s.Run("deadletter", "list"), "1 rejected")

		s.WhenMessage(apptest.Message{ID: "A1", SessionID: "c", Body: different}).ThenCommitted()
		s.ThenDocument("A1", valid)
	}, "SERVICEBUS_SESSIONS=true")
}

// ship is a handler that a later release might add.
func ship(ctx context.Context, m worker.Message, o order) (worker.Effects, error) {
	doc, err := worker.Load[struct {
		order
		Status string `json:"status"`
	}](ctx, m, o.documentID())
	if err != nil {
		return worker.Effects{}, err
	}
	if doc.Value.OrderID == "" {
		return worker.Effects{}, worker.Reject("UnknownOrder", errors.New("the order is not stored"))
	}

	doc.Value.Status = "Shipped"
	return worker.Apply(doc.Save()), nil
}

func TestProgram_GainsAStatusUpdateWithoutAMigration(t *testing.T) {
	t.Parallel()

	release := program.Handler
	deployed := program
	deployed.Setup = func(context.Context, *app.Env) (worker.Handler, error) { return release, nil }

	apptest.Test(t, deployed, func(_ *testing.T, s *apptest.Service) {
		s.When(firstID, "OrderPlaced", valid).ThenCommitted()

		release = worker.Route(worker.BySubject, map[string]worker.Handler{
			"OrderPlaced":  program.Handler,
			"OrderShipped": worker.Typed(ship),
		}, worker.RejectUnknown)
		s.Restart()

		s.When("m2", "OrderShipped", `{"orderId":"A1"}`).ThenCommitted()
		s.When("m3", "OrderShipped", `{"orderId":"A2"}`).ThenDeadLettered("UnknownOrder")
		s.When(firstID, "OrderPlaced", valid).ThenDuplicate()
		s.When(secondID, "OrderPlaced", valid).ThenCommitted()

		s.ThenDocument("A1", `{"orderId":"A1","totalCents":4000,"status":"Shipped"}`)
	})
}
