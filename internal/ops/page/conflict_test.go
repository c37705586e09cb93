package page_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/pagetest"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/worker"
)

func TestMessage_ConflictIsComparedWithTheHandlersDocument(t *testing.T) {
	t.Parallel()
	w := pagetest.Start(t, nil)

	place := func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: []byte(`{"total":40,"status":"Placed"}`)}), nil
	}

	var err error
	w.Pipeline, err = worker.NewPipeline(worker.Config{}, w.Mem, worker.HandlerFunc(place))
	require.NoError(t, err)
	w.Apply("A1", `{"total":40}`)
	w.Fail(w.Pipeline, "A1", `{"total":41}`)

	_, body := w.Visit().Get("/messages/1")
	require.Regexp(t, `(?s)own members\..*WORKER_KEEP_BODIES.*Differences.*/status.*/total`, body)
	require.NotRegexp(t, `edited|cannot be (shown|listed)|hash [0-9a-f]{64}|hash</dt>`, body)
}

func TestMessage_ConflictShowsBothSessions(t *testing.T) {
	w := pagetest.Start(t, nil)

	first := pagetest.Message("1", `{"seats":2}`, nil)
	first.Properties.GroupID = new("<east>")
	encoded, err := first.MarshalBinary()
	require.NoError(t, err)
	require.True(t, w.Pipeline.Process(t.Context(), queue.Parse(encoded).Received()).Committed())

	second := pagetest.Message("1", `{"seats":3}`, nil)
	second.Properties.GroupID = new("west")
	w.DeadLetter("ContentConflict", second)

	_, body := w.Visit().Get("/messages/1")
	require.Regexp(t, `First session</dt><dd[^>]*>&lt;east&gt;</dd><dt>This session</dt><dd[^>]*>west<`, body)
}
