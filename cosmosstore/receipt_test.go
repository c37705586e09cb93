package cosmosstore_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func partitionedByID() setup {
	return setup{
		container: partitionedOn("/id"),
		prepare:   func(a *cosmosdb.Account) { a.SetLag(cosmosdb.Lag{Frozen: true}) },
	}
}

// implied returns the commit of a WithoutRecord change that is not safe to repeat.
func implied(key string, change worker.Change) worker.Commit {
	c := changes(key, change.ID, change)
	c.ImpliedRecord = true
	return c
}

// deposit delivers a message whose handler reads the counter "a" and adds one.
func (e *env) deposit(key string) (worker.Judgement, error) {
	var counter struct{ N int }
	state, err := e.store.Read(e.ctx(), "a", "a")
	if err == nil {
		err = json.Unmarshal(state.Content, &counter)
	}
	if err != nil && !errors.Is(err, worker.ErrNotFound) {
		return 0, err
	}

	c := implied(key, worker.Upsert("a", fmt.Appendf(nil, `{"n":%d}`, counter.N+1)))
	if counter.N%2 == 1 {
		c = implied(key, worker.Patch("a", worker.Set("/n", counter.N+1)))
	}

	c.Reads = []worker.Read{{ID: "a", State: state}}

	o, err := e.store.Commit(e.ctx(), c)
	return judged(c, o), err
}

func (e *env) requireDeposit(key string, want worker.Judgement) {
	e.t.Helper()
	got, err := e.deposit(key)
	require.NoError(e.t, err)
	require.Equal(e.t, want, got)
}

func TestReceipt_DeduplicatesWithoutGrowing(t *testing.T) {
	inBubble(t, partitionedByID(), func(e *env) {
		for _, want := range []worker.Judgement{worker.Created, worker.Duplicate} {
			for i := range 30 {
				e.requireDeposit(fmt.Sprint(i), want)
			}
		}

		stored, _ := e.account.Document(database, container, "a")
		require.Less(e.t, len(stored.Body), 1000)
		state, err := e.store.Read(e.ctx(), "a", "a")
		require.NoError(e.t, err)
		require.JSONEq(e.t, `{"id":"a","n":30}`, string(state.Content))

		e.put("a", "a", `{"n":0}`)
		e.requireDeposit("29", worker.Duplicate)

		inspection, err := e.store.Inspect(e.ctx(), "a", "7")
		require.NoError(e.t, err)
		require.Equal(e.t, "7", inspection.Record.MessageID)

		other := implied("7", worker.Upsert("a", []byte(`{}`)))
		require.Equal(e.t, worker.Conflict, judge(other, e.commit(other), `{"other":1}`))
		require.True(e.t, e.commit(implied("7", worker.Upsert("b", []byte(`{}`)))).Created, "another partition")
	})
}

func TestReceipt_SurvivesInterruptedCommit(t *testing.T) {
	for want, change := range map[int]worker.Change{
		1:  worker.Delete("a", ""),
		11: worker.Upsert("a", []byte(`{"n":10}`)),
		21: worker.Patch("a", worker.Set("/n", 20)).If("from c where c.n = 5"),
	} {
		t.Run(string(change.Kind), func(t *testing.T) {
			inBubble(t, partitionedByID(), func(e *env) {
				e.put("a", "a", `{"n":5}`)
				e.faults.Add(fault.On(history.CreateDocument).Always().Before(fault.Reply(503, 0)))
				_, err := e.store.Commit(e.ctx(), implied("first", change))
				require.True(e.t, requireAs[*worker.UnavailableError](e.t, err).Ambiguous)
				_, err = e.deposit("second")
				require.Error(e.t, err, "an unsaved receipt must not be replaced")
				e.faults.Clear()

				_, err = e.store.Find(e.ctx(), "a", "first")
				require.NoError(e.t, err)
				e.requireDeposit("second", worker.Created)

				again := implied("first", change)
				require.Equal(e.t, worker.Duplicate, judged(again, e.commit(again)))
				require.EqualValues(e.t, want, e.document("a")["n"])
			})
		})
	}
}

func TestReceipt_KeepsChangeSemantics(t *testing.T) {
	inBubble(t, partitionedByID(), func(e *env) {
		insert := worker.Insert("a", []byte(`{"n":1}`))
		patch := worker.Patch("a", worker.Set("/n", 3)).If("from c where c.n = 2")

		_, err := e.store.Commit(e.ctx(), implied("1", patch))
		requireAs[*worker.UncertainError](e.t, err)
		require.True(e.t, e.commit(implied("2", worker.Delete("a", ""))).Created)
		require.True(e.t, e.commit(implied("3", insert)).Created)

		for _, change := range []worker.Change{insert, patch} {
			_, err := e.store.Commit(e.ctx(), implied("4", change))
			require.ErrorIs(e.t, err, worker.ErrConditionFailed)
		}

		require.True(e.t, e.commit(implied("5", worker.Delete("a", ""))).Created)
		require.NotNil(e.t, e.commit(implied("3", insert)).Existing)
		require.False(e.t, e.exists("a"))
	})
}

func TestReceipt_ConcurrentCopiesUnderFaults(t *testing.T) {
	const keys, copies = 5, 3

	for seed := range uint64(10) {
		s := partitionedByID()
		s.account = func(o *cosmosdb.Options) {
			o.Faults = fault.Seed(seed,
				fault.Choice{Op: "cosmosdb.*", Phase: fault.Before, Probability: 0.1, Action: fault.DropReply()},
				fault.Choice{Op: "cosmosdb.*", Phase: fault.After, Probability: 0.1, Action: fault.DropReply()},
				fault.Choice{Op: "cosmosdb.*", Phase: fault.Before, Probability: 0.3, Action: fault.Wait(time.Second)})
		}

		inBubble(t, s, func(e *env) {
			var deliveries sync.WaitGroup
			for i := range keys * copies {
				deliveries.Go(func() {
					for range 200 {
						if judgement, _ := e.deposit(fmt.Sprint(i % keys)); judgement.Committed() {
							return
						}
					}
					e.t.Errorf("seed %d: delivery %d never committed", seed, i)
				})
			}
			deliveries.Wait()

			require.EqualValues(e.t, keys, e.document("a")["n"], "seed %d", seed)
			time.Sleep(time.Minute) // lets background account reads end
		})
	}
}

func TestReceipt_SurvivesVersionedWrite(t *testing.T) {
	upsert := worker.Upsert("a", []byte(`{"n":1,"v":2}`))
	for name, tt := range map[string]struct {
		change worker.Change
		reads  bool
	}{
		"upsert after a read": {upsert, true},
		"upsert":              {upsert, false},
		"patch after a read":  {worker.Patch("a", worker.Set("/v", 2)), true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, partitionedByID(), func(e *env) {
				e.put("a", "a", `{"n":0,"v":1}`)
				e.faults.Add(fault.On(history.CreateDocument).Always().Before(fault.Reply(503, 0)))
				_, err := e.deposit("first")
				require.Error(e.t, err, "the receipt is not saved")
				e.faults.Clear()

				c := changes("rename", "a", tt.change)
				c.Version = &worker.Version{Document: "a", Path: "/v", Value: 2}
				c.ImpliedRecord, c.WithoutRecord = tt.reads, !tt.reads
				if tt.reads {
					state, err := e.store.Read(e.ctx(), "a", "a")
					require.NoError(e.t, err)
					c.Reads = []worker.Read{{ID: "a", State: state}}
				}
				require.True(e.t, e.commit(c).Created)

				e.requireDeposit("first", worker.Duplicate)
				require.EqualValues(e.t, 1, e.document("a")["n"])
			})
		})
	}
}
