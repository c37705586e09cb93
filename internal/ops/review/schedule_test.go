package review_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker"
)

// A change is a dead letter of the tests on order.
type change struct {
	Session string `json:"-"`
	// Reason is the worker's reason code, if a worker has dead-lettered it.
	Reason string `json:"-"`
	// Key defaults to one of its own, and so does the partition Show.
	Key    string `json:"-"`
	Show   string `json:"show"`
	Reject string `json:"reject,omitempty"`
	N      int    `json:"n"`
}

func (c change) message(t *testing.T) *amqp.Message {
	body, err := json.Marshal(c)
	require.NoError(t, err)

	m := message(c.Key, string(body))
	if c.Session != "" {
		m.Properties.GroupID = &c.Session
	}
	if c.Reason != "" {
		m.ApplicationProperties = map[string]any{worker.PropertyReason: c.Reason}
	}
	return m
}

// changes has a handler that is slower for earlier messages, so concurrent ones finish in reverse.
type changes struct {
	byShow
	mu       sync.Mutex
	finished []int
}

// withChanges dead-letters messages, and numbers them from 1.
func withChanges(t *testing.T, all []change, f func(t *testing.T, w *changes)) {
	withShows(t, func(t *testing.T, shows byShow) {
		w := &changes{byShow: shows}
		w.use(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			var c change
			err := json.Unmarshal(m.Body, &c)
			time.Sleep(time.Duration(len(all)-c.N) * 100 * time.Millisecond)

			w.mu.Lock()
			defer w.mu.Unlock()
			w.finished = append(w.finished, c.N)

			effects, rejection := handle(ctx, m)
			return effects, errors.Join(err, rejection)
		})

		for i, c := range all {
			c.N = i + 1
			c.Key = cmp.Or(c.Key, fmt.Sprint("m", c.N))
			c.Show = cmp.Or(c.Show, c.Key)
			w.deadLetter(cmp.Or(c.Reason, "X"), c.message(t))
		}

		f(t, w)
	})
}

// run applies an application in one batch, and returns the results by sequence number.
func (w *changes) run(a review.Application, file []*queue.Message) []journal.Result {
	var outcomes []review.Outcome
	a.Pace.Canary = []int{100}
	a.Outcome = func(o review.Outcome) { outcomes = append(outcomes, o) }

	var err error
	if file == nil {
		_, err = w.review.Apply(w.t.Context(), a)
	} else {
		_, err = w.review.Import(w.t.Context(), a, file)
	}
	require.NoError(w.t, err)

	slices.SortFunc(outcomes, func(a, b review.Outcome) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return resultsOf(outcomes)
}

func resultsOf(outcomes []review.Outcome) (results []journal.Result) {
	for _, o := range outcomes {
		results = append(results, o.Result)
	}
	return results
}

// backwards names all dead letters, the last one first.
func (w *changes) backwards(action journal.Action) review.Application {
	a := review.Application{Command: command(action)}
	for _, m := range slices.Backward(w.messages(dead)) {
		a.Steps = append(a.Steps, journal.PlanStep{Sequence: m.Sequence, Action: action})
	}
	return a
}

func (w *changes) plan(p review.Planning) (review.Application, review.PlanSummary) {
	plan, summary, err := w.review.Plan(w.t.Context(), review.PlanHeader{ID: "p", CreatedAt: time.Now()}, p)
	require.NoError(w.t, err)
	a, err := w.review.Application(plan, command(""))
	require.NoError(w.t, err)
	return a, summary
}

// importBackwards imports all dead letters, the last one first.
func (w *changes) importBackwards(origin journal.Origin) []journal.Result {
	var file []*queue.Message
	for _, item := range slices.Backward(w.list(review.Filter{})) {
		file = append(file, item.DeadLetter)
	}

	c := command(journal.Reprocess)
	c.Origin = origin
	return w.run(review.Application{Command: c}, file)
}

// bulkPaths are the ways to run the handler on all dead letters.
var bulkPaths = map[string]func(w *changes) []journal.Result{
	"numbers": func(w *changes) []journal.Result { return w.run(w.backwards(journal.Reprocess), nil) },
	"plan": func(w *changes) []journal.Result {
		a, _ := w.plan(review.Planning{})
		return w.run(a, nil)
	},
	"import":  func(w *changes) []journal.Result { return w.importBackwards(journal.FromFile) },
	"restore": func(w *changes) []journal.Result { return w.importBackwards(journal.FromArchive) },
}

func TestBulk_KeepsTheOrderOfRelatedMessages(t *testing.T) {
	const applied, rejected, waiting = journal.Applied, journal.Rejected, journal.Waiting

	for name, tt := range map[string]struct {
		changes  []change
		finished []int
		results  []journal.Result // all applied, if nil
	}{
		"session":   {changes: slices.Repeat([]change{{Session: "s"}}, 6), finished: []int{1, 2, 3, 4, 5, 6}},
		"partition": {changes: slices.Repeat([]change{{Show: "a"}}, 3), finished: []int{1, 2, 3}},
		"unrelated": {changes: []change{{}, {Session: "s"}, {Session: "t"}}, finished: []int{3, 2, 1}},
		"chain": {
			changes: []change{
				{Session: "s"}, {Session: "s", Show: "a"}, {Session: "t", Show: "a"}, {Session: "t"}, {},
			},
			finished: []int{5, 1, 2, 3, 4},
		},
		"two chains join": {
			changes:  []change{{Session: "s"}, {Show: "a"}, {Session: "s", Show: "a"}},
			finished: []int{2, 1, 3},
		},
		"a failure stops only its session": {
			changes: []change{
				{Session: "s"}, {Session: "s", Show: "a", Reject: "no"}, {Session: "s", Show: "a"},
				{Session: "t", Show: "a"}, {Session: "s"},
			},
			finished: []int{1, 2, 4},
			results:  []journal.Result{applied, rejected, waiting, applied, waiting},
		},
		"a failure without a session stops nothing": {
			changes:  []change{{Show: "a", Reject: "no"}, {Show: "a"}},
			finished: []int{1, 2},
			results:  []journal.Result{rejected, applied},
		},
	} {
		for path, run := range bulkPaths {
			t.Run(name+"/"+path, func(t *testing.T) {
				withChanges(t, tt.changes, func(t *testing.T, w *changes) {
					want := tt.results
					if want == nil {
						want = slices.Repeat([]journal.Result{applied}, len(tt.changes))
					}

					require.Equal(t, want, run(w))
					require.Equal(t, tt.finished, w.finished)
				})
			})
		}
	}
}

func TestApply_KeepsTheOrderAcrossBatchesThatArriveBackwards(t *testing.T) {
	withChanges(t, slices.Repeat([]change{{Session: "s"}}, 7), func(t *testing.T, w *changes) {
		w.review = review.NewReviewer(&reorderingBroker{Broker: w.broker()}, w.pipeline, w.journal, w.settings)

		w.act(command(journal.Reprocess), 1, 2, 3, 4, 5, 6, 7)
		require.Equal(t, []int{1, 2, 3, 4, 5, 6, 7}, w.finished)
	})
}

func TestApply_WaitsForAnEarlierMessageThatIsLockedElsewhere(t *testing.T) {
	for name, tt := range map[string]struct {
		patience time.Duration
		results  []journal.Result
		finished []int
	}{
		"until its lock expires": {0, slices.Repeat([]journal.Result{journal.Applied}, 3), []int{3, 1, 2}},

		"in vain": {10 * time.Second, []journal.Result{journal.Locked, journal.Waiting, journal.Applied}, []int{3}},
	} {
		t.Run(name, func(t *testing.T) {
			withChanges(t, []change{{Session: "s"}, {Session: "s"}, {}}, func(t *testing.T, w *changes) {
				locked, err := w.broker().Lock(t.Context(), 1, time.Second)
				require.NoError(t, err)
				require.Len(t, locked, 1)

				w.patience = tt.patience
				require.Equal(t, tt.results, resultsOf(w.act(command(journal.Reprocess), 1, 2, 3)))
				require.Equal(t, tt.finished, w.finished)
			})
		})
	}
}

// hasteningBroker delays earlier changes more, so concurrent sends arrive in reverse.
type hasteningBroker struct{ queue.Broker }

func (b hasteningBroker) Send(ctx context.Context, encoded []byte) error {
	var c change
	body, _ := queue.Parse(encoded).Content()
	if err := json.Unmarshal(body, &c); err != nil {
		return err
	}

	time.Sleep(time.Second / time.Duration(c.N))
	return b.Broker.Send(ctx, encoded)
}

func TestApply_ResubmitsInOrder(t *testing.T) {
	withChanges(t, slices.Repeat([]change{{Session: "s"}}, 6), func(t *testing.T, w *changes) {
		w.review = review.NewReviewer(hasteningBroker{w.broker()}, w.pipeline, w.journal, w.settings)
		w.run(w.backwards(journal.Resubmit), nil)

		var sent []string
		for _, m := range w.messages("orders") {
			id, _ := m.MessageID()
			sent = append(sent, id)
		}
		require.Equal(t, []string{"m1", "m2", "m3", "m4", "m5", "m6"}, sent)
	})
}

func TestApply_ResumesASessionOnceItsFailureIsResolved(t *testing.T) {
	all := append([]change{{Session: "s", Reject: "no"}}, slices.Repeat([]change{{Session: "s"}}, 12)...)
	withChanges(t, append(all, change{}), func(t *testing.T, w *changes) {
		a, _ := w.plan(review.Planning{})
		details := map[int64]string{}
		a.Outcome = func(o review.Outcome) { details[o.Sequence] = o.Detail }

		for range 2 {
			summary, err := w.review.Apply(t.Context(), a)
			require.NoError(t, err)
			require.Equal(t, 12, summary.Counts[journal.Waiting])
			require.Empty(t, summary.Stopped, "waiting is no failure")
			require.Contains(t, details[13], `message 1 comes earlier in session "s"`)
			require.Equal(t, []int{1, 14}, w.finished)
		}

		discard := command(journal.Discard)
		discard.Choice.Acknowledged = true
		w.act(discard, 1)

		w.run(a, nil)
		require.Equal(t, []int{1, 14, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13}, w.finished)
	})
}

func TestApply_MessageWithNothingToApplyHoldsNothingBack(t *testing.T) {
	all := []change{{Session: "s", Key: "k"}, {Session: "s", Key: "k"}, {Session: "s"}}
	withChanges(t, all, func(t *testing.T, w *changes) {
		want := []journal.Result{journal.Applied, journal.Refused, journal.Absent, journal.Applied}
		got := resultsOf(w.act(command(journal.Reprocess), 1, 2, 3, 9))
		require.ElementsMatch(t, want, got, "the second is a conflict")
	})
}

func TestApply_IgnoredMessageHoldsNothingBack(t *testing.T) {
	withChanges(t, []change{{Session: "s"}, {Session: "s"}}, func(t *testing.T, w *changes) {
		w.use(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if m.MessageID == "m1" {
				return worker.Ignore("NotOpen"), nil
			}
			return handle(ctx, m)
		})

		require.Equal(t, []journal.Result{journal.Rejected, journal.Applied}, w.run(w.backwards(journal.Reprocess), nil))
	})
}

func TestApply_DiscardsNeverWait(t *testing.T) {
	withChanges(t, []change{{Session: "s"}, {Session: "s"}}, func(t *testing.T, w *changes) {
		w.run(review.Application{Command: command(journal.Reprocess)}, w.messages(dead)[1:])

		results := w.run(w.backwards(journal.Discard), nil)
		require.Equal(t, []journal.Result{journal.Refused, journal.Discarded}, results)
	})
}

func TestDryRun_ShowsWhatWouldWait(t *testing.T) {
	withChanges(t, nil, func(t *testing.T, w *changes) {
		unreadable := change{Session: "s", Key: "a"}.message(t)
		unreadable.Data = [][]byte{[]byte("no JSON")}
		w.deadLetter("X", unreadable)
		w.deadLetter("X", change{Session: "s", Key: "b", Show: "b"}.message(t))
		w.deadLetter("X", change{Session: "t", Key: "c", Show: "c"}.message(t))

		var outcomes []review.Outcome
		collect := func(o review.Outcome) { outcomes = append(outcomes, o) }
		require.NoError(t, w.review.DryRun(t.Context(), w.backwards(journal.Reprocess), collect))
		require.Equal(t, []journal.Result{journal.Refused, journal.Waiting, journal.WouldAct}, resultsOf(outcomes))
	})
}

func TestPlan_KeepsTheOrderOfSessions(t *testing.T) {
	all := []change{
		{Session: "s", Reason: "BadRelease"}, {Session: "s", Reason: "HandlerError"}, {Session: "t", Reason: "Timeout"},
	}
	byReason := func(codes ...string) review.Planning { return review.Planning{Filter: review.Filter{Reasons: codes}} }

	for name, tt := range map[string]struct {
		planning review.Planning
		steps    []int64
		warns    bool
	}{
		"an earlier one is left out":     {steps: []int64{3}},
		"all are selected":               {planning: byReason("BadRelease", "HandlerError"), steps: []int64{1, 2}},
		"an earlier one is not selected": {planning: byReason("HandlerError"), steps: []int64{2}, warns: true},
		"a later one is not selected":    {planning: byReason("BadRelease", "Timeout"), steps: []int64{1, 3}},
		"a maximum": {
			planning: review.Planning{Action: journal.Reprocess, Most: 1},
			steps:    []int64{1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withChanges(t, all, func(t *testing.T, w *changes) {
				a, summary := w.plan(tt.planning)

				var steps []int64
				for _, s := range a.Steps {
					steps = append(steps, s.Sequence)
				}
				require.Equal(t, tt.steps, steps)
				require.Equal(t, tt.warns, strings.Contains(summary.Warning, "is not selected"), summary.Warning)
				require.Contains(t, summary.Warning, "may overwrite newer data")
			})
		})
	}
}

func TestItem_PartitionValueIsAsItWasSent(t *testing.T) {
	withChanges(t, []change{{Show: "order 7/a"}}, func(t *testing.T, w *changes) {
		w.settings.Unpartitioned = true
		for _, r := range []*review.Reviewer{w.review, w.reviewer()} {
			item, err := r.Find(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, "order 7/a", item.PartitionValue())
		}
	})
}
