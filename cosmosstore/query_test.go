package cosmosstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// processBodies runs one message per body through a pipeline and returns the last result.
func (e *env) processBodies(h worker.HandlerFunc, bodies ...string) worker.Result {
	p, err := worker.NewPipeline(worker.Config{
		Admission: admission.Config{Partition: e.options.Partition},
		Logger:    slog.New(slog.NewTextHandler(e.logged, nil)),
	}, e.store, h)
	require.NoError(e.t, err)

	var r worker.Result
	for i, body := range bodies {
		r = p.Process(e.ctx(), &azservicebus.ReceivedMessage{MessageID: fmt.Sprint("m", i), Body: []byte(body)})
	}

	return r
}

func TestQuery_SeesCommitsOfItsPartitionOnly(t *testing.T) {
	inExistingLayouts(t, func(e *env, l existingLayout) {
		const quoted = "x' OR true OR '"
		e.account.SetLag(cosmosdb.Lag{Frozen: true})
		require.NoError(e.t, e.account.Seed(database, container, `{"id":"elsewhere","status":"New"}`))
		l.seed(e, "first", 1)
		e.commit(changes("m1", l.partition, worker.Upsert("second", []byte(`{"status":"`+quoted+`"}`))))

		ids := func(predicate string, args ...any) (ids []string) {
			result, err := e.store.Query(e.ctx(), l.partition, predicate, args)
			require.NoError(e.t, err)
			for _, d := range result.Documents {
				ids = append(ids, d.ID)
			}
			return ids
		}

		require.Equal(e.t, []string{"first", "second"}, ids("true OR true"))
		require.Equal(e.t, []string{"second"}, ids("c.status = @1", quoted))
		require.Equal(e.t, []string{"first"}, ids("ARRAY_CONTAINS(@1, c.number)", []int{1, 7}))
	})
}

func TestQueryAll_SendsOnlyItsQuery(t *testing.T) {
	t.Parallel()

	for _, level := range []string{"Session", "Eventual"} {
		t.Run(level, func(t *testing.T) {
			s := setup{account: func(o *cosmosdb.Options) { o.Consistency = level }}
			inBubble(t, s, func(e *env) {
				e.commit(commit("1", `{}`))
				e.commit(commit("2", `{}`))

				list := func() {
					result, err := e.store.QueryAll(e.ctx(), "true", nil)
					require.NoError(e.t, err)
					require.Len(e.t, result.Documents, 2)
				}
				require.Equal(e.t, []string{history.QueryDocuments}, e.requestsOf(list))

				e.faults.Add(fault.On(history.QueryDocuments).Before(fault.Throttle(time.Millisecond)))
				require.Equal(e.t, []string{history.QueryDocuments, history.QueryDocuments}, e.requestsOf(list))
			})
		})
	}
}

func TestQuery_KeepsForeignDocumentsWithInternalTypes(t *testing.T) {
	inBubble(t, withInboxRecords(0), func(e *env) {
		for _, d := range []string{
			`{"id":"a","pk":"p","type":"inboxRecord","request":{"attempt":1}}`,
			`{"id":"b","pk":"p","type":"outbox"}`,
			`{"id":"c","pk":"p","type":"tombstone"}`,
			`{"id":"d","pk":"p","type":7,"request":{"attempt":"x","hash":"y"}}`,
		} {
			require.NoError(e.t, e.account.Seed(database, container, d))
		}

		result, err := e.store.Query(e.ctx(), "p", "true", nil)
		require.NoError(e.t, err)
		require.Len(e.t, result.Documents, 4)
	})
}

func TestQuery_DoesNotFetchInboxRecords(t *testing.T) {
	inBubble(t, withInboxRecords(0), func(e *env) {
		for i := range 1001 {
			e.commit(changes(fmt.Sprint("m", i), "p", worker.Upsert("a", []byte(`{}`))))
		}

		result, err := e.store.Query(e.ctx(), "p", "true", nil)
		require.NoError(e.t, err)
		require.Len(e.t, result.Documents, 1)
		require.Equal(e.t, 1, e.requests(history.QueryDocuments), "pages")
	})
}

func TestPatch_CannotChangeEscapedKeyPath(t *testing.T) {
	s := withInboxRecords(0)
	s.container = partitionedOn("/'a/b'")

	inBubble(t, s, func(e *env) {
		_, err := e.store.Commit(e.ctx(), changes("m", "p", worker.Patch("a", worker.Set("/a~1b", "q"))))
		require.ErrorContains(e.t, err, "the partition key cannot be changed")
	})
}

func TestQuery_ProtectsChangedDocuments(t *testing.T) {
	l := existingLayouts[1]
	inBubble(t, l.setup(), func(e *env) {
		l.seed(e, "counter", 1)

		r := e.processBodies(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			found, err := worker.Query[struct{ Number int }](ctx, m, "c.status = @1", "New")
			if err != nil {
				return worker.Effects{}, err
			}
			if found[0].Number == 1 {
				l.seed(e, "counter", 10)
			}
			return worker.Apply(worker.Patch("counter", worker.Set("/number", found[0].Number+1))), nil
		}, `{"c":42}`)

		require.True(e.t, r.Committed(), r.Detail)
		require.EqualValues(e.t, 11, e.document("counter")["number"])
	})
}

func TestQuery_BlamesHandlerOrStore(t *testing.T) {
	l := existingLayouts[1]
	s := l.setup()
	s.container = partitionedOn("/c")

	inBubble(t, s, func(e *env) {
		for i := range 1001 {
			l.seed(e, fmt.Sprint(i), i)
		}
		run := func(predicate string) worker.Result {
			return e.processBodies(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				_, err := worker.Query[struct{}](ctx, m, predicate)
				return worker.Ignore(""), err
			}, `{"c":42}`)
		}

		for predicate, want := range map[string]string{
			"c.order.amount = 1": "invalid query predicate",
			"NOT c.number = 1":   "Add parentheses",
			"c.number = @1":      "@1 has no argument",
			"true":               "more than 1000 documents",
		} {
			r := run(predicate)
			require.Equal(e.t, worker.CauseHandlerError, r.Cause)
			require.ErrorContains(e.t, r.Err, want)
		}

		e.faults.Add(fault.On(history.QueryDocuments).Always().Before(fault.Reply(503, 0)))
		require.Equal(e.t, worker.CauseUnavailable, run("false").Cause)
	})
}

func TestPipeline_WarnsOnceOfEscapedPartition(t *testing.T) {
	upsert := func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Apply(worker.Upsert("profile", []byte(`{}`))), nil
	}

	for body, want := range map[string]int{`{"c":"User|17"}`: 1, `{"c":17}`: 1, `{"c":"17"}`: 0} {
		inBubble(t, existingLayout{source: "body:/c", paths: []string{"/c"}}.setup(), func(e *env) {
			require.True(e.t, e.processBodies(upsert, body, body).Committed())
			require.Equal(e.t, want, strings.Count(e.logged.String(), "verbatim:body:/c"), body)
		})
	}
}
