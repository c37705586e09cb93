package cosmosstore_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func (e *env) spreadOutboxes(outboxes, partitions int) {
	require.NoError(e.t, e.account.SetPhysicalPartitions(database, container, partitions))
	for i := range outboxes {
		c := commit(strconv.Itoa(i), `{}`)
		c.Messages = []worker.Sending{{To: "stock", Name: "reserve", MessageID: c.MessageID, Line: []byte(`{}`)}}
		require.True(e.t, e.commit(c).Created)
	}
}

func (e *env) allOutboxes() ([]worker.Unsent, error) {
	return e.store.Overdue(e.t.Context(), 0, 1000, func(worker.Unsent) bool { return true })
}

func TestOverdue_ReachesEveryPhysicalPartition(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.spreadOutboxes(10, 711)

		found, err := e.allOutboxes()
		require.NoError(e.t, err)
		require.Len(e.t, found, 10)
		require.Equal(e.t, 711, e.history.Count(func(ev history.Event) bool { return ev.Op == history.QueryDocuments }))
	})
}

func TestOverdue_SkipsThrottledPartition(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		const outboxes, partitions = 330, 3
		e.spreadOutboxes(outboxes, partitions)

		seen := map[string]int{}
		for throttled := range partitions {
			require.NoError(e.t, e.account.ThrottleQueries(database, container, throttled))

			found, err := e.allOutboxes()
			require.ErrorContains(e.t, err, "physical partition "+strconv.Itoa(throttled))
			for _, u := range found {
				seen[u.DocumentID]++
			}
		}

		require.Len(e.t, seen, outboxes)
		for id, scans := range seen {
			require.Equal(e.t, partitions-1, scans, "%s is missed only while its own partition is throttled", id)
		}
	})
}

func TestOverdue_WaitsOutBriefThrottling(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.spreadOutboxes(20, 4)
		require.NoError(e.t, e.account.ThrottleQueries(database, container, 1))
		time.AfterFunc(2*time.Second, func() { _ = e.account.ThrottleQueries(database, container) })

		found, err := e.allOutboxes()
		require.NoError(e.t, err)
		require.Len(e.t, found, 20)
	})
}

func TestOverdue_ReadsKeyRangesWithToken(t *testing.T) {
	withToken := setup{
		account: func(o *cosmosdb.Options) { o.AcceptTokens = true },
		options: func(o *cosmosstore.Options) {
			o.Key = ""
			o.Credential = &fakeCredential{}
		},
	}

	inBubble(t, withToken, func(e *env) {
		e.spreadOutboxes(20, 4)
		require.NoError(e.t, e.account.ThrottleQueries(database, container, 0))

		found, err := e.allOutboxes()
		require.ErrorContains(e.t, err, "physical partition 0")
		require.NotEmpty(e.t, found)
	})
}
