package cosmosstore_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/internal/cosmos/query"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

// withExpiringOffer runs f with a document "offer" that expires in an hour, for each source of TTL.
func withExpiringOffer(t *testing.T, f func(e *env)) {
	defaultTTL := func(s *cosmosdb.ContainerSpec) { s.DefaultTTL = 3600 }
	for content, s := range map[string]setup{
		`{"ttl":3600}`: {options: withRecords},
		`{}`:           {options: withRecords, container: defaultTTL},
	} {
		t.Run(content, func(t *testing.T) {
			inBubble(t, s, func(e *env) {
				e.account.SetLag(cosmosdb.Lag{Frozen: true})
				e.put("p", "offer", content)
				f(e)
			})
		})
	}
}

// afterReading adds documents, which may be absent, to a commit's read set.
func (e *env) afterReading(c worker.Commit, ids ...string) worker.Commit {
	for _, id := range ids {
		state, err := e.store.Read(e.ctx(), c.Partition, id)
		if err != nil {
			require.ErrorIs(e.t, err, worker.ErrNotFound)
		}
		c.Reads = append(c.Reads, worker.Read{ID: id, State: state})
	}
	return c
}

func (e *env) exists(id string) bool {
	_, ok := e.account.Document(database, container, id)
	return ok
}

func (e *env) requireExpiry(id string, after time.Duration) {
	e.t.Helper()
	time.Sleep(after - 2*time.Second)
	require.True(e.t, e.exists(id), "expired early")
	time.Sleep(4 * time.Second)
	require.False(e.t, e.exists(id), "expired late")
}

func (e *env) redeem(key string) worker.Commit {
	return e.afterReading(changes(key, "p", worker.Upsert("redemption", []byte(`{"ttl":-1}`))), "offer")
}

func TestFence_ReadLeavesDocumentUntouched(t *testing.T) {
	withExpiringOffer(t, func(e *env) {
		before := e.document("offer")
		for i := range 5 {
			time.Sleep(10 * time.Minute)
			c := e.redeem(fmt.Sprint(i))
			require.Nil(e.t, e.store.NewGroup(e.store).Add(e.ctx(), c))
			require.True(e.t, e.commit(c).Created)
		}

		require.Equal(e.t, before, e.document("offer"))
		e.requireExpiry("offer", 10*time.Minute)
	})
}

func TestFence_LaterWriteGetsFullLifetime(t *testing.T) {
	withExpiringOffer(t, func(e *env) {
		time.Sleep(59 * time.Minute)
		e.commit(e.redeem("1"))

		c := e.afterReading(changes("2", "p"), "offer")
		c.Changes = []worker.Change{worker.Upsert("offer", c.Reads[0].Content)}
		e.commit(c)

		e.requireExpiry("offer", time.Hour)
		require.Equal(e.t, 3, e.account.Count(database, container), "two records and the redemption, but no fence")
	})
}

func TestFence_DetectsBlindWriteDuringRun(t *testing.T) {
	withExpiringOffer(t, func(e *env) {
		c := e.redeem("1")
		e.put("p", "offer", `{"cancelled":true}`)

		_, err := e.store.Commit(e.ctx(), c)
		require.Equal(e.t, "offer", requireAs[*worker.StateMovedError](e.t, err).Document)
	})
}

// One message redeems an offer while another cancels it as unredeemed. The cancellation commits
// before the redemption's fence read, its reread or its write.
func TestFence_PreventsWriteSkew(t *testing.T) {
	for request := 1; request <= 3; request++ {
		for _, grouped := range []bool{false, true} {
			withExpiringOffer(t, func(e *env) {
				redeem := e.redeem("1")
				cancel := changes("2", "p", worker.Upsert("offer", []byte(`{"cancelled":true}`)))
				cancel = e.afterReading(cancel, "offer", "redemption")

				e.faults.Add(fault.On(history.ExecuteBatch).Nth(request).Before(fault.Call(func() {
					if !grouped {
						e.commit(cancel)
						return
					}

					g := e.store.NewGroup(e.store)
					require.NotNil(e.t, g.Add(e.ctx(), cancel))
					_, err := g.Commit(e.ctx())
					require.NoError(e.t, err)
				})))

				_, err := e.store.Commit(e.ctx(), redeem)
				require.Equal(e.t, "offer", requireAs[*worker.StateMovedError](e.t, err).Document)
				require.False(e.t, e.exists("redemption"))
			})
		}
	}
}

func TestPatch_TTL(t *testing.T) {
	for _, operations := range []int{1, worker.MaxPatchOperations} {
		patch := worker.Patch("a", slices.Repeat([]worker.PatchOperation{worker.Increment("/n", 1)}, operations)...)
		patch.TTL = time.Minute

		inBubble(t, setup{options: withRecords}, func(e *env) {
			e.put("p", "a", `{"n":0}`)
			e.commit(changes("1", "p", patch))
			require.EqualValues(e.t, operations, e.document("a")["n"])
			e.requireExpiry("a", time.Minute)
		})

		ttlOff := func(s *cosmosdb.ContainerSpec) { s.DefaultTTL = 0 }
		inBubble(t, setup{options: withRecords, container: ttlOff}, func(e *env) {
			_, err := e.store.Commit(e.ctx(), changes("1", "p", patch))
			require.ErrorContains(e.t, err, "TTL is off")
		})
	}
}

// During a rolling upgrade, the handlers of release 0114cc5 query the same partitions.
func TestFence_HiddenFromReleasedQueries(t *testing.T) {
	released, err := query.ParseCondition("FROM c WHERE NOT (CONTAINS(c.id, '~part') AND IS_STRING(c.type) AND " +
		"c.type IN ('inboxRecord', 'outbox', 'tombstone'))")
	require.NoError(t, err)

	withExpiringOffer(t, func(e *env) {
		e.commit(e.afterReading(changes("1", "p", worker.Upsert("offer", []byte(`{}`))), "offer"))

		stored, err := json.Marshal(e.document(fmt.Sprintf("%x~part.fence", sha256.Sum256([]byte("offer")))))
		require.NoError(e.t, err)
		fence, err := jsondoc.ParseObject(stored)
		require.NoError(e.t, err)
		require.False(e.t, released.Matches(fence, nil))
	})
}
