package review_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/source/sourcetest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

type listerFunc func(worker.RecordQuery) (worker.RecordPage, error)

func (f listerFunc) ListRecords(_ context.Context, q worker.RecordQuery) (worker.RecordPage, error) {
	return f(q)
}

// inPartitions runs a test whose partition is the member "order".
func inPartitions(t *testing.T, test func(*testing.T, *fixture)) {
	inBubble(t, setup{}, func(t *testing.T, w *fixture) {
		w.settings.Scope.Partition = "body:/order"
		var config worker.Config
		config.Admission.Partition = admission.MustParsePartitionSource("body:/order")

		var err error
		w.pipeline, err = worker.NewPipeline(config, w.store, worker.HandlerFunc(handle))
		require.NoError(t, err)
		w.review = w.reviewer()
		w.review.Records = sourcetest.Unindexed{}
		test(t, w)
	})
}

// An orderCase begins as dead letter 2, in a partition whose only record is of message 1.
type orderCase struct {
	worker.Record

	settings   *source.Settings
	session    string
	properties map[string]any
	next       string
	err        error
}

// later makes the record that of message 3.
func (c *orderCase) later() *orderCase {
	c.SequenceNumber = 3
	c.EnqueuedAt = time.Now().Add(time.Minute)
	c.CommittedAt = c.EnqueuedAt
	return c
}

func (c *orderCase) setKey(value, consumer string) {
	key := identity.Key{Kind: identity.String, Value: value, Consumer: consumer}
	c.Key = key.String()
	c.DocumentID = key.DocumentID()
}

func TestOrder_IsNoOnlyWithoutDoubt(t *testing.T) {
	long := strings.Repeat("k", 300)

	for want, cases := range map[review.Overtaken]map[string]func(*orderCase){
		review.OvertakenYes: {
			"a later message":     func(c *orderCase) { c.later() },
			"in the same batch":   func(c *orderCase) { c.later().EnqueuedAt = time.Now() },
			"in a long partition": func(c *orderCase) { c.later().next = "more" },
			"with a long key":     func(c *orderCase) { c.later().setKey(long, "") },
		},
		review.OvertakenNo: {
			"an earlier message":           func(*orderCase) {},
			"committed late":               func(c *orderCase) { c.CommittedAt = time.Now().Add(time.Minute) },
			"an earlier request":           func(c *orderCase) { c.SequenceNumber = 0 },
			"from a former queue":          func(c *orderCase) { c.SequenceNumber = 900 },
			"a later claim":                func(c *orderCase) { c.later().Claim = &worker.ClaimRecord{} },
			"a later stale message":        func(c *orderCase) { c.later().Stale = true },
			"the session is the partition": func(c *orderCase) { c.session = "A 1" },
			"a SessionId without sessions": func(c *orderCase) {
				c.session = "customer"
				c.settings.NoSessions = true
			},
			"a stopped session": func(c *orderCase) {
				c.session = "customer"
				c.settings.StopsSessions = true
				c.properties[worker.PropertyStopsSession] = "true"
			},
		},
		review.OvertakenUnknown: {
			"a long partition":          func(c *orderCase) { c.next = "more" },
			"expired records":           func(c *orderCase) { c.settings.KeyMemory = time.Minute },
			"a migration":               func(c *orderCase) { c.settings.OverlapUntil = time.Now().Add(time.Hour) },
			"a partitioned queue":       func(c *orderCase) { c.later().SequenceNumber = 1<<48 + 1 },
			"a later, lower number":     func(c *orderCase) { c.later().SequenceNumber = 1 },
			"another source":            func(c *orderCase) { c.later().setKey("k", "billing") },
			"another source's long key": func(c *orderCase) { c.later().setKey(long, "billing") },
			"a request":                 func(c *orderCase) { c.later().SequenceNumber = 0 },
			"a newer format":            func(c *orderCase) { c.later().Unknown = "version 9" },
			"a resubmitted copy":        func(c *orderCase) { c.properties[queue.PropertyResubmitCount] = int32(1) },
			"forwarded":                 func(c *orderCase) { c.later().settings.Forwarded = true },
			"a wider session":           func(c *orderCase) { c.session = "customer" },
			"a failed query":            func(c *orderCase) { c.err = errors.New("too large") },
			"an outage":                 func(c *orderCase) { c.err = &worker.UnavailableError{} },
			"a session that only the setting stops": func(c *orderCase) {
				c.session = "A 1"
				c.settings.Scope.Partition = "key"
				c.settings.StopsSessions = true
			},
			"SQL without a partition": func(c *orderCase) {
				c.settings.Scope.Partition = "key"
				c.settings.Unpartitioned = true
			},
		},
	} {
		for name, change := range cases {
			t.Run(name, func(t *testing.T) {
				inPartitions(t, func(t *testing.T, w *fixture) {
					w.deadLetter("Timeout", message("other", `{"order":"B"}`))

					before := time.Now().Add(-time.Minute)
					c := orderCase{settings: &w.settings, properties: map[string]any{}}
					c.Record = worker.Record{SequenceNumber: 1, EnqueuedAt: before, CommittedAt: before}
					c.setKey("k", "")
					change(&c)

					m := message("m", `{"order":"A 1"}`)
					m.Properties.GroupID = &c.session
					m.ApplicationProperties = c.properties
					w.deadLetter("Timeout", m)
					time.Sleep(2 * time.Minute)

					w.review = w.reviewer()
					w.review.Records = listerFunc(func(worker.RecordQuery) (worker.RecordPage, error) {
						return worker.RecordPage{Records: []worker.Record{c.Record}, Next: c.next}, c.err
					})

					item, err := w.review.Find(t.Context(), 2)
					require.NoError(t, err)
					require.Equal(t, want, item.Order.Overtaken, item.Order.Doubt)

					selected := w.list(review.Filter{FirstSequence: 2, Overtaken: notOvertaken.Overtaken})
					require.Equal(t, want == review.OvertakenNo, selected != nil)
				})
			})
		}
	}
}

var notOvertaken = review.Filter{Overtaken: []review.Overtaken{review.OvertakenNo}}

func (w *fixture) deadLettersIn(partitions, n int) {
	for i := range n {
		m := message(fmt.Sprint("m", i), fmt.Sprintf(`{"order":"%d"}`, i%partitions))
		_, err := w.SendEncoded("orders", encode(w.t, m))
		require.NoError(w.t, err)
	}
	w.deadLetterAll("Timeout")
}

// newestRecords lists the records of the messages from m0 to the last, which commit in that order.
func (w *fixture) newestRecords(q worker.RecordQuery, last int) (page worker.RecordPage) {
	for i := last; i >= 0; i-- {
		if r, err := w.mem.Find(w.t.Context(), q.Partition, fmt.Sprint("m", i)); err == nil {
			page.Records = append(page.Records, r)
		}
	}

	if len(page.Records) > q.PageSize() {
		return worker.RecordPage{Records: page.Records[:q.PageSize()], Next: "more"}
	}
	return page
}

func TestPlan_QueriesEachPartitionOnce(t *testing.T) {
	inPartitions(t, func(t *testing.T, w *fixture) {
		w.deadLettersIn(3, 60)
		var queries atomic.Int32
		w.review.Records = listerFunc(func(worker.RecordQuery) (worker.RecordPage, error) {
			queries.Add(1)
			return worker.RecordPage{}, nil
		})

		require.Len(t, w.list(review.Filter{}), 60)
		require.Zero(t, queries.Load(), "counts and exports need no order")

		_, _, summary := w.plan(review.Planning{})
		require.Equal(t, review.OrderCounts{{Overtaken: "no", Action: journal.Reprocess, Count: 60}}, summary.Orders)
		require.EqualValues(t, 3, queries.Load())
	})
}

func TestApply_ChecksTheOrderBeforeEachStep(t *testing.T) {
	for name, tt := range map[string]struct {
		action journal.Action
		// sendAfter is the step after which a new message arrives.
		sendAfter int64
		want      map[journal.Result]int
	}{
		"its own commits fill a page": {journal.Reprocess, 0, map[journal.Result]int{journal.Applied: 60}},
		"its own copies commit":       {journal.Resubmit, 0, map[journal.Result]int{journal.Resubmitted: 60}},
		"a worker overtakes it": {
			journal.Reprocess, 55, map[journal.Result]int{journal.Applied: 55, journal.Skipped: 5},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPartitions(t, func(t *testing.T, w *fixture) {
				w.deadLettersIn(1, 60)
				header, steps, _ := w.plan(review.Planning{Filter: notOvertaken, Action: tt.action})
				a, err := w.review.Application(review.Plan{PlanHeader: header, Steps: steps}, command(""))
				require.NoError(t, err)

				var recovered atomic.Bool
				w.review.Records = listerFunc(func(q worker.RecordQuery) (worker.RecordPage, error) {
					if !recovered.Swap(true) {
						return worker.RecordPage{}, &worker.UnavailableError{}
					}
					return w.newestRecords(q, 60), nil
				})

				a.Pace.Rate = 10
				a.Outcome = func(o review.Outcome) {
					if o.Sequence == tt.sendAfter {
						_, err := w.SendEncoded("orders", encode(t, message("m60", `{"order":"0"}`)))
						require.NoError(t, err)
					}
					if queued := w.messages("orders"); queued != nil {
						require.True(t, w.pipeline.Process(t.Context(), queued[len(queued)-1].Received()).Committed())
					}
				}

				summary, err := w.review.Apply(t.Context(), a)
				require.NoError(t, err)
				require.Equal(t, tt.want, summary.Counts)
			})
		})
	}
}

func TestPlanFile_WithAnOrderCheckHasItsOwnVersion(t *testing.T) {
	var file bytes.Buffer
	header := review.PlanHeader{ID: "p", Overtaken: notOvertaken.Overtaken}
	require.NoError(t, review.Plan{PlanHeader: header}.Write(&file))

	plan, err := review.ReadPlan(&file)
	require.NoError(t, err)
	require.Equal(t, 2, plan.Version, "a program that reads only version 1 would skip the check")
	require.Equal(t, notOvertaken.Overtaken, plan.Overtaken)
}
