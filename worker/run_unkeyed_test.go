package worker_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

var keyAndPartitionInBody = admission.Config{
	KeySource: admission.FromBody("/id"),
	Partition: admission.MustParsePartitionSource("body:/orderId"),
}

func onlyPlaced(h worker.Handler, unknown worker.UnknownType) worker.Handler {
	return worker.Route(worker.BySubject, map[string]worker.Handler{"Placed": h}, unknown)
}

func TestWorker_CompletesAnIgnoredMessageWithoutKeyOrPartition(t *testing.T) {
	bubble(t, servicebus.Queue{}, func(e *env) {
		e.handler = onlyPlaced(e.handler, worker.IgnoreUnknown)
		e.ignored = func(id string) bool { return id != "handled" }
		e.sendAll(
			&azservicebus.Message{MessageID: new("keyless"), Subject: new("Renamed"), Body: []byte(`{}`)},
			&azservicebus.Message{MessageID: new("unplaced"), Subject: new("Renamed"), Body: []byte(`{"id":"1"}`)},
			&azservicebus.Message{MessageID: new("handled"), Subject: new("Placed"), Body: []byte(`{"id":"2"}`)},
		)

		e.start(worker.Config{Admission: keyAndPartitionInBody})
		e.await(time.Minute, "all are settled", func() bool { return e.count(worker.EventFinished) == 3 })

		require.Equal(e, 2, e.count(worker.EventIgnored))
		require.Len(e, e.deadLetters(), 1)
		require.Equal(e, reason.MissingPartition, e.seen(worker.EventDeadLettered)[0].Reason)
	})
}

func TestProcess_RunsUnkeyedOnlyIfARouterIgnores(t *testing.T) {
	t.Parallel()

	never := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		t.Error("the handler ran without a partition")
		return worker.Ignore("Ran"), nil
	})
	router := onlyPlaced(never, worker.IgnoreUnknown)
	after := func(step func(context.Context, *worker.Message) error) worker.Handler {
		return worker.Wrap(router, worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if err := step(ctx, &m); err != nil {
				return worker.Effects{}, err
			}
			return router.Handle(ctx, m)
		}))
	}

	passing := after(func(context.Context, *worker.Message) error { return nil })
	failing := after(func(context.Context, *worker.Message) error { return errors.New("no partition") })
	rerouting := after(func(_ context.Context, m *worker.Message) error {
		m.Subject = "Placed"
		return nil
	})
	reading := after(func(ctx context.Context, m *worker.Message) error {
		_, _ = m.Read(ctx, "settings")
		return nil
	})
	calling := after(func(ctx context.Context, m *worker.Message) error {
		_, err := worker.Once(ctx, *m, "call", func(context.Context) (bool, error) {
			t.Error("a call was made without a claim")
			return true, nil
		})
		return err
	})
	nested := worker.Route(worker.BySubject, map[string]worker.Handler{"Renamed": passing}, worker.RejectUnknown)

	for name, c := range map[string]struct {
		handler worker.Handler
		subject string
		ignored bool
	}{
		"router":               {router, "Renamed", true},
		"middleware":           {passing, "Renamed", true},
		"nested router":        {nested, "Renamed", true},
		"handled type":         {router, "Placed", false},
		"no type":              {router, "", false},
		"rejecting router":     {onlyPlaced(never, worker.RejectUnknown), "Renamed", false},
		"hidden router":        {worker.HandlerFunc(router.Handle), "Renamed", false},
		"failing middleware":   {failing, "Renamed", false},
		"rerouting middleware": {rerouting, "Renamed", false},
		"reading middleware":   {reading, "Renamed", false},
		"calling middleware":   {calling, "Renamed", false},
		"storing middleware":   {worker.Wrap(router, worker.HandlerFunc(order)), "Renamed", false},
	} {
		config := worker.Config{Admission: keyAndPartitionInBody, Claim: worker.ClaimConfig{Lease: time.Minute}}
		p, err := worker.NewPipeline(config, storetest.NewMem(), c.handler)
		require.NoError(t, err)

		for content, refusal := range map[string]string{`{}`: reason.MissingMessageID, `{"id":1}`: reason.MissingPartition} {
			m := received("1", content)
			m.Subject = &c.subject

			got := p.Process(t.Context(), m)
			if !c.ignored {
				require.Equal(t, worker.CauseRefused, got.Cause, name)
				require.Equal(t, refusal, got.Reason, name)
				continue
			}

			require.Equal(t, worker.CauseIgnored, got.Cause, name)
			require.Equal(t, reason.UnknownType, got.Reason, name)
			require.Equal(t, worker.CauseIgnored, p.Preview(t.Context(), m).Cause, name)

			m.DeadLetterReason = &refusal
			require.Equal(t, refusal, p.Preview(t.Context(), m).Reason, name)
		}
	}
}
