package turns

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	table = Table[string, string]
	turn  = Turn[string, string]
)

// called returns the pending call of t, or wait.
func called(t *turn) Call {
	select {
	case <-t.Ready():
		return t.Call()
	default:
		return wait
	}
}

func join(tb *table, n int) []*turn {
	all := make([]*turn, n)
	for i := range all {
		all[i] = tb.Join("p", fmt.Sprint("m", i))
	}
	return all
}

// updated is the footprint of a run that reads and changes one document.
func updated(id string) *Footprint[string] {
	return &Footprint[string]{Reads: []string{id}, Changes: []string{id}, Written: []string{id}}
}

func TestTable_ContendingRunsAreSerialAndInOrder(t *testing.T) {
	all := join(&table{}, 20)
	for i, next := range all {
		require.Equal(t, Run, called(next))
		for _, later := range all[i+1:] {
			require.Equal(t, wait, called(later))
		}
		next.Leave(updated("a"))
	}
}

func TestTable_LimitGrowsForDisjointRunsUnlessSerialized(t *testing.T) {
	for serialize, want := range map[bool]int{false: 7, true: 1} {
		var tb table
		if serialize {
			tb.Serialize()
		}

		for i, next := range join(&tb, 30)[:10] {
			next.Leave(updated(fmt.Sprint(i)))
		}
		require.Equal(t, want, tb.partitions["p"].running)
	}
}

func TestTable_CacheIsSkippedPeriodically(t *testing.T) {
	var fresh []int
	for i, next := range join(&table{}, 20) {
		if next.Cached() == nil {
			fresh = append(fresh, i)
		}
		next.Leave(updated("a"))
	}

	require.Equal(t, []int{0, 8, 16}, fresh, "a read now and then lets other replicas commit")
}

func TestTurn_LimitLetsTheNextMessageRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := join(&table{}, 3)
		all[0].Limit(time.Second)
		time.Sleep(2 * time.Second)
		require.Equal(t, Run, called(all[1]))

		all[0].Leave(updated("a"))
		require.Equal(t, wait, called(all[2]), "a turn is given up only once")
	})
}

func TestTurn_InvitesEachKeyOnceWithinTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tb table
		leader, repeat, follower := tb.Join("p", "1"), tb.Join("p", "1"), tb.Join("p", "2")

		require.True(t, leader.Invite([]string{"1"}, "come"))
		require.Equal(t, wait, called(repeat))
		require.Equal(t, Follow, called(follower))
		require.Equal(t, "come", follower.Invitation())

		follower.Resume(true)
		require.False(t, leader.MayLead(), "a message that could not join is not asked again")

		tb.Join("p", "3")
		require.True(t, leader.MayLead())
		time.Sleep(GroupWindow)
		require.False(t, leader.MayLead())
	})
}

func TestTurn_GroupResultCallsForLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tb table
		leader, repeat, other := tb.Join("p", "1"), tb.Join("p", "1"), tb.Join("p", "2")

		leader.RecordGroup([]string{"1"}, GroupWrite{Committed: true})
		require.Equal(t, LookUp, called(repeat))
		require.Equal(t, wait, called(other))

		leader.RecordGroup([]string{"1"}, GroupWrite{Duplicate: true})
		require.Equal(t, LookUp, called(other))
		require.Equal(t, LookUp, called(tb.Join("p", "3")))

		time.Sleep(lookUpFor)
		require.Equal(t, wait, called(tb.Join("p", "4")))
	})
}

// Whatever the messages do, one of them has a call until the partition is empty and forgotten.
func TestTable_NeverStalls(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			var tb table
			present := join(&tb, 30)

			for len(present) > 0 {
				active := slices.DeleteFunc(slices.Clone(present), func(t *turn) bool { return len(t.wake) == 0 })
				require.NotEmpty(t, active, "seed %d", seed)

				next := active[random.IntN(len(active))]
				if random.IntN(10) == 0 {
					next = present[random.IntN(len(present))] // it is cancelled, perhaps while waiting
					next.Leave(nil)
				} else if !answer(next, random) {
					continue
				}
				present = slices.DeleteFunc(present, func(t *turn) bool { return t == next })
			}

			require.Empty(t, tb.partitions, "seed %d", seed)
		})
	}
}

// answer responds to the pending call of t at random, and reports whether t has left.
func answer(t *turn, random *rand.Rand) bool {
	heads := func() bool { return random.IntN(2) == 0 }

	if called(t) != Run {
		t.Resume(heads())
		return false
	}

	if t.Invite([]string{t.id}, "") {
		t.RecordGroup([]string{t.id}, GroupWrite{Committed: heads(), Duplicate: heads()})
	}
	t.Leave(updated(fmt.Sprint(random.IntN(20))))
	return true
}

func TestTurn_LimitYieldsToSerialize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tb table
		all := join(&tb, 2)
		all[0].Limit(time.Second)
		tb.Serialize()

		time.Sleep(time.Minute)
		require.Equal(t, wait, called(all[1]))
	})
}
