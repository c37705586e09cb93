package cosmosstore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

func withLineage(c worker.Commit) worker.Commit {
	c.SessionID = strings.Repeat("s", 128)
	c.Lineage.Cause = worker.RecordLocation{DocumentID: "1042", Partition: strings.Repeat("p", 400)}
	return c
}

func padded(n int) []byte { return fmt.Appendf(nil, `{"pad":"%s"}`, strings.Repeat("x", n)) }

func TestLineage_YieldsToSizeLimit(t *testing.T) {
	t.Parallel()

	inBubble(t, setup{}, func(e *env) {
		// The margin allows for IDs and times of other lengths, and is far less than the lineage.
		const margin = 100
		sized := func(key string, n int) worker.Commit {
			c := commit(key, `{}`)
			c.Documents[0].Content = padded(n)
			return c
		}

		_, err := e.store.Commit(e.ctx(), sized("a", storable.MaxBytes))
		var total int
		_, after, _ := strings.Cut(detailOf(t, err), "totalling ")
		_, err = fmt.Sscan(after, &total)
		require.NoError(t, err)
		largest := 2*storable.MaxBytes - total - margin

		for key, n := range map[string]int{"b": largest, "c": largest - 1000} {
			o, err := e.store.Commit(e.ctx(), withLineage(sized(key, n)))
			require.NoError(t, err)
			require.True(t, o.Created)

			r, err := e.store.Find(e.ctx(), "", key)
			require.NoError(t, err)
			require.Equal(t, n == largest, r.Lineage.IsZero())
		}
	})
}

func TestLineage_IsKeptInReceiptThatHasRoom(t *testing.T) {
	t.Parallel()

	inBubble(t, partitionedByID(), func(e *env) {
		for id, n := range map[string]int{"small": 10, "large": storable.MaxBytes - 4000} {
			_, err := e.store.Commit(e.ctx(), implied("create", worker.Upsert(id, padded(n))))
			require.NoError(t, err)

			c := withLineage(implied("patch", worker.Patch(id, worker.Set("/n", 1))))
			_, err = e.store.Commit(e.ctx(), c)
			require.NoError(t, err)

			r, err := e.store.Find(e.ctx(), id, "patch")
			require.NoError(t, err)
			require.Equal(t, id == "small", r.Lineage.Cause == c.Lineage.Cause && r.SessionID == c.SessionID)
		}
	})
}

func TestLineage_ListsNothingThatWasNotCommitted(t *testing.T) {
	t.Parallel()

	inBubble(t, setup{options: withRecords}, func(e *env) {
		_, err := e.store.Commit(e.ctx(), versioned(worker.ChangeUpsert, 2, true))
		require.NoError(t, err)

		c := withLineage(versioned(worker.ChangeUpsert, 1, true))
		c.Messages = []worker.Sending{{To: "stock", Name: "n", MessageID: "id", Line: []byte(`{}`)}}
		c.Lineage.Sent = []worker.SentMessage{{To: "stock", Name: "n", MessageID: "id"}}
		o, err := e.store.Commit(e.ctx(), c)
		require.NoError(t, err)
		require.True(t, o.Stale)

		r, err := e.store.Find(e.ctx(), c.Partition, c.DocumentID)
		require.NoError(t, err)
		require.Equal(t, worker.Lineage{Cause: c.Lineage.Cause}, r.Lineage)
	})
}
