package cosmosstore_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/nonatomic"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

// restartBehind replaces the store with a new one that reaches the account through p.
func (e *env) restartBehind(p nonatomic.Proxy) {
	e.t.Helper()
	require.NoError(e.t, e.store.Close())

	p.Account = e.account
	e.options.Transport = p
	e.open()
}

// uniqueLoopback returns an emulator's endpoint. Nothing listens there: the transport serves it.
func uniqueLoopback() string { return fmt.Sprint("http://127.0.0.2:", 1+hosts.Add(1)%65535) }

func requireNotAtomic(t *testing.T, err error) {
	t.Helper()
	require.ErrorContains(t, requireAs[*worker.MisconfiguredError](t, err), "batches are not atomic")
}

// requireStopped asserts that the store neither answers for a record nor writes, however long it waits.
func (e *env) requireStopped(partition, id string) {
	e.t.Helper()
	e.faults.Clear()
	time.Sleep(time.Hour)
	stored := e.account.Count(database, container)

	requireNotAtomic(e.t, e.store.Ready(e.ctx()))
	_, err := e.store.Find(e.ctx(), partition, id)
	requireNotAtomic(e.t, err)
	_, err = e.store.Commit(e.ctx(), commit("another", `{}`))
	requireNotAtomic(e.t, err)
	require.Equal(e.t, stored, e.account.Count(database, container))
}

func payment() worker.Commit {
	return changes("M42", "913", worker.Patch("913", worker.Set("/status", "PAID")))
}

func TestRollback_StopsAtPartialBatch(t *testing.T) {
	t.Parallel()
	for _, codes := range [][]int{
		{409, 201, 201}, {409, 409, 201}, {201, 409, 424}, {201, 201, 500}, {201, 429, 424}, {201, 424, 424},
		{424, 201, 400}, {201, 501},
	} {
		for _, status := range []int{200, 207} {
			t.Run(fmt.Sprint(status, codes), func(t *testing.T) {
				t.Parallel()
				inBubble(t, setup{}, func(e *env) {
					e.commit(commit("1", `{}`, lines(2)...))
					e.faults.Add(fault.On(history.ExecuteBatch).Before(batchResponse(status, codes...)))

					o, err := e.store.Commit(e.ctx(), commit("1", `{}`, lines(2)...))
					requireNotAtomic(e.t, err)
					require.Nil(e.t, o.Existing)
					require.Equal(e.t, 2, o.Calls, "the batch and the mark")
					e.requireStopped("", "1")
				})
			})
		}
	}
}

func TestRollback_RefusedChangeIsNotCommitted(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{options: withRecords}, func(e *env) {
		e.put("913", "913", `{"status":"NEW"}`)
		e.restartBehind(nonatomic.Proxy{})

		o, err := e.store.Commit(e.ctx(), payment())
		require.ErrorContains(e.t, err, `refused the patch of document "913" (501 Not Implemented), but kept`)
		require.True(e.t, o.Unanswered)
		e.requireStopped("913", "M42")

		// A restarted worker must not get as far as looking up the redelivery.
		e.restartBehind(nonatomic.Proxy{})
		require.ErrorContains(e.t, e.store.Ready(e.ctx()), `noted that in document "~probe"`)
		e.requireStopped("913", "M42")

		e.restartBehind(nonatomic.Proxy{})
		require.Contains(e.t, formatFindings(e.store.Check(e.ctx())), "batches are not atomic")

		e.account.DeleteDocument(database, container, "~probe")
		e.restartBehind(nonatomic.Proxy{})
		require.NoError(e.t, e.store.Ready(e.ctx()))
		_, err = e.store.Commit(e.ctx(), payment())
		require.ErrorContains(e.t, err, `went on to refuse the patch of document "913"`, "nothing succeeds this time")
		e.requireStopped("913", "M42")
	})
}

func TestRollback_RepeatedChangeIsNotDuplicate(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{options: withRecords}, func(e *env) {
		debit := func() worker.Commit { return changes("D1", "ada", worker.Upsert("ada", []byte(`{"balance":0}`))) }
		e.restartBehind(nonatomic.Proxy{})
		require.True(e.t, e.commit(debit()).Created)

		_, err := e.store.Commit(e.ctx(), debit())
		requireNotAtomic(e.t, err)
		e.requireStopped("ada", "D1")
	})
}

func TestRollback_StopsCallInFlight(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{options: withRecords}, func(e *env) {
		e.restartBehind(nonatomic.Proxy{})
		e.faults.Add(fault.On(history.ExecuteBatch).Before(fault.Wait(time.Second)))

		found := make(chan error)
		go func() {
			_, err := e.store.Find(e.ctx(), "913", "M42")
			found <- err
		}()
		synctest.Wait()

		_, err := e.store.Commit(e.ctx(), payment())
		requireNotAtomic(e.t, err)
		requireNotAtomic(e.t, <-found)
	})
}

func TestRollback_StopsAtPartialGroup(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{options: withRecords}, func(e *env) {
		e.put("ada", "taken", `{}`)
		e.restartBehind(nonatomic.Proxy{})

		g := e.store.NewGroup(e.store)
		require.NotNil(e.t, g.Add(e.ctx(), changes("M1", "ada", worker.Insert("free", []byte(`{}`)))))
		require.NotNil(e.t, g.Add(e.ctx(), changes("M2", "ada", worker.Insert("taken", []byte(`{}`)))))

		o, err := g.Commit(e.ctx())
		require.ErrorContains(e.t, err, "batches are not atomic")
		require.False(e.t, o.Created)
		e.requireStopped("ada", "M2")
	})
}

func TestRollback_ReadyTriesABatch(t *testing.T) {
	t.Parallel()
	for _, p := range []nonatomic.Proxy{{}, {StopsAtFailure: true}} {
		inBubble(t, setup{options: withRecords}, func(e *env) {
			require.NoError(e.t, e.store.Ready(e.ctx()))
			require.Zero(e.t, e.requests(history.ExecuteBatch), "Azure needs no trial")

			require.NoError(e.t, e.store.Close())
			e.options.Endpoint = uniqueLoopback()
			e.open()
			require.NoError(e.t, e.store.Ready(e.ctx()))
			require.NoError(e.t, e.store.Ready(e.ctx()))
			require.Equal(e.t, 1, e.requests(history.ExecuteBatch), "once is enough")

			e.restartBehind(p)
			requireNotAtomic(e.t, e.store.Ready(e.ctx()))
			require.Zero(e.t, e.account.Count(database, container))
			e.requireStopped("913", "M42")
		})
	}
}

func TestRollback_HarmlessBatchesGoOn(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{}, func(e *env) {
		e.options.Endpoint = uniqueLoopback()
		e.restartBehind(nonatomic.Proxy{})
		require.NoError(e.t, e.store.Ready(e.ctx()))
		require.True(e.t, e.commit(commit("1", `{}`, lines(2)...)).Created)

		again := commit("1", `{}`, lines(2)...)
		require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), `{}`), "every create conflicts")

		e.account.DeleteDocument(database, container, "1~part.line-2")
		record, err := e.store.Find(e.ctx(), "", "1")
		require.NoError(e.t, err, "a read that succeeds beside a failed one changes nothing")
		require.Equal(e.t, []string{"line-2"}, record.MissingParts)
	})
}

func TestMissingPermissions_ReportsKeptTrial(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/pk", "/id"} {
		inBubble(t, setup{container: partitionedOn(path)}, func(e *env) {
			e.restartBehind(nonatomic.Proxy{})

			missing, err := e.store.MissingPermissions(e.ctx())
			requireNotAtomic(e.t, err)
			require.Equal(e.t, []cosmosstore.Permission{cosmosstore.PermissionPatch}, missing)
			require.Zero(e.t, e.account.Count(database, container))

			e.faults.Add(fault.On(history.DeleteDocument).Always().Before(fault.Reply(403, 0)))
			_, err = e.store.MissingPermissions(e.ctx())
			require.ErrorContains(e.t, err, "could not be deleted (403")
		})
	}
}

func TestMissingPermissions_NamesFailedTrial(t *testing.T) {
	t.Parallel()
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(
			fault.On(history.ExecuteBatch).Before(batchResponse(207, 424, 404)),
			fault.On(history.ExecuteBatch).Always().Before(batchResponse(207, 500, 424)))

		_, err := e.store.MissingPermissions(e.ctx())
		require.ErrorContains(e.t, err, "trial replace: 500")
	})
}
