package cosmosstore_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/deployed"
	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
)

// expiringRecords has the templates' indexing policy, or else indexes nothing.
func expiringRecords(t *testing.T, indexed bool) setup {
	policy, err := json.Marshal(deployed.Container(t).IndexingPolicy)
	require.NoError(t, err)

	return setup{
		options: func(o *cosmosstore.Options) {
			o.InboxRecords = true
			o.InboxRecordTTL = time.Hour
		},
		container: func(c *cosmosdb.ContainerSpec) {
			if indexed {
				c.Members = map[string]string{"indexingPolicy": string(policy)}
			}
		},
	}
}

func (e *env) commitSteps(key string, steps ...worker.Step) worker.Record {
	e.t.Helper()
	c := commit(key, `{}`)
	c.Steps = steps
	c.Outcome = []byte(`{"id":12345678901234567891}`)
	require.True(e.t, e.commit(e.claim(c, worker.ClaimRecord{Number: 1, Lease: time.Minute})).Created)
	return e.committed(key)
}

func (e *env) committed(key string) worker.Record {
	e.t.Helper()
	r, err := e.store.Find(e.ctx(), "", key)
	require.NoError(e.t, err)
	return r
}

func (e *env) inDoubt() (ids []string, err error) {
	time.Sleep(time.Second) // for the replicas
	for r, err := range e.store.CommitsInDoubt().Scan(e.ctx()) {
		if err != nil {
			return ids, err
		}
		ids = append(ids, r.DocumentID)
	}
	return ids, nil
}

func TestCommitsInDoubt_FindsOnlyNamedStepsWithoutResult(t *testing.T) {
	t.Parallel()

	for _, indexed := range []bool{true, false} {
		inBubble(t, expiringRecords(t, indexed), func(e *env) {
			paid, mail := worker.Step{Name: "charge", Result: []byte("1")}, worker.Step{Name: "mail"}
			e.commitSteps("none")
			e.commitSteps("done", paid)
			e.commitSteps("unnamed", paid, worker.Step{})
			e.commitSteps("first", mail, paid)
			e.commitSteps("second", paid, mail)

			ignored := commit("ignored", `{}`)
			ignored.Documents = nil
			ignored.Ignored = "NotForUs"
			ignored.Steps = []worker.Step{mail}
			e.commit(e.claim(ignored, worker.ClaimRecord{Number: 1, Lease: time.Minute}))

			claimed := commit("claimed", `{}`)
			claimed.Steps = []worker.Step{mail}
			e.claim(claimed, worker.ClaimRecord{Number: 1})

			ids, err := e.inDoubt()
			require.NoError(t, err)
			require.ElementsMatch(t, []string{"first", "second", "ignored"}, ids)
		})
	}
}

func TestCommitsInDoubt_LargeInboxNeedsTheIndex(t *testing.T) {
	t.Parallel()

	for indexed, want := range map[bool]error{true: nil, false: indoubt.ErrUnindexed} {
		inBubble(t, expiringRecords(t, indexed), func(e *env) {
			e.commitSteps("early", worker.Step{Name: "mail"})
			for n := range 500 {
				c := commit(fmt.Sprint(n), `{}`)
				c.Steps = []worker.Step{{Name: "charge", Result: []byte(strings.Repeat("1", 8000))}}
				e.commit(c)
			}

			ids, err := e.inDoubt()
			require.ErrorIs(t, err, want)
			require.Equal(t, []string{"early"}, ids)
		})
	}
}

func TestCommitsInDoubt_RecordExpiresOnlyAfterTheLastFinding(t *testing.T) {
	t.Parallel()

	inBubble(t, expiringRecords(t, true), func(e *env) {
		want := e.commitSteps("k", worker.Step{Name: "charge"}, worker.Step{Name: "mail"})
		commits := e.store.CommitsInDoubt()

		time.Sleep(2 * time.Hour)
		require.NoError(t, commits.Resolve(e.ctx(), want, indoubt.Finding{Step: "charge", Result: []byte("7")}))
		time.Sleep(2 * time.Hour)
		require.NoError(t, commits.Resolve(e.ctx(), want, indoubt.Finding{Step: "mail"}))

		seen := want
		want.Steps = []worker.Step{{Name: "charge", Result: []byte("7"), Supplied: true}}
		time.Sleep(time.Minute)
		require.Equal(t, want, e.committed("k"), "only the steps change")

		time.Sleep(time.Hour)
		require.NotContains(t, e.everything(), "inbox-record")
		require.ErrorIs(t, commits.Resolve(e.ctx(), seen, indoubt.Finding{Step: "mail"}), indoubt.ErrChanged)
	})
}

func TestCommitsInDoubt_EachStepTakesOneOfConcurrentFindings(t *testing.T) {
	t.Parallel()

	inBubble(t, expiringRecords(t, true), func(e *env) {
		seen := e.commitSteps("k", worker.Step{Name: "a"}, worker.Step{Name: "b"})

		stored := make(chan string, 4)
		var all sync.WaitGroup
		for _, step := range []string{"a", "a", "b", "b"} {
			all.Go(func() {
				err := e.store.CommitsInDoubt().Resolve(e.ctx(), seen, indoubt.Finding{Step: step, Result: []byte("1")})
				if err == nil {
					stored <- step
				} else {
					assert.ErrorIs(t, err, indoubt.ErrChanged)
				}
			})
		}
		all.Wait()

		require.Len(t, stored, 2)
		require.NotEqual(t, <-stored, <-stored)
		ids, err := e.inDoubt()
		require.NoError(t, err)
		require.Empty(t, ids)
	})
}

func TestCommitsInDoubt_ErasedRecordKeepsNoResult(t *testing.T) {
	t.Parallel()

	inBubble(t, expiringRecords(t, true), func(e *env) {
		seen := e.commitSteps("k", worker.Step{Name: "charge"})
		require.NoError(t, e.store.Erasable().Erase(e.ctx(), "", "k"))

		time.Sleep(2 * time.Hour)
		ids, err := e.inDoubt()
		require.NoError(t, err)
		require.Equal(t, []string{"k"}, ids)

		finding := indoubt.Finding{Step: "charge", Result: []byte(`"ann@example.com"`)}
		require.NoError(t, e.store.CommitsInDoubt().Resolve(e.ctx(), seen, finding))
		require.NotContains(t, e.everything(), "ann@")

		time.Sleep(time.Second)
		require.True(t, e.committed("k").Erased)
		require.False(t, indoubt.Is(e.committed("k")))
	})
}
