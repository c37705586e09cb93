package cosmosstore_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
)

func TestOutbox_DeduplicatesAfterRecordExpires(t *testing.T) {
	expiringRecords := func(o *cosmosstore.Options) {
		o.InboxRecords = true
		o.InboxRecordTTL = time.Hour
	}

	expiringOrder := commit("1042", `{"amount":40}`)
	expiringOrder.Documents[0].TTL = time.Hour
	for _, tt := range []struct {
		name    string
		options func(*cosmosstore.Options)
		commit  worker.Commit
	}{
		{"separate inbox record", expiringRecords, changes("1042", "913", worker.Upsert("913", []byte(`{}`)))},
		{"the first document has the record", nil, expiringOrder},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, setup{options: tt.options}, func(e *env) {
				c := tt.commit
				c.Messages = []worker.Sending{
					{To: "stock", Name: "reserve", MessageID: "1042~part.reserve", Line: []byte(`{"body":{}}`)},
				}
				require.True(t, e.commit(c).Created)
				shown, err := e.store.Inspect(e.ctx(), c.Partition, c.DocumentID)
				require.NoError(t, err)
				require.Equal(t, "outbox", shown.Documents[len(shown.Documents)-1].Name)
				time.Sleep(2 * time.Hour)
				_, err = e.store.Find(e.ctx(), c.Partition, c.DocumentID)
				require.ErrorIs(t, err, worker.ErrNotFound)
				again := c
				again.Attempt = "another"
				o := e.commit(again)
				require.True(t, judged(again, o).Committed(), "%v", judged(again, o))
				require.True(t, o.Existing.Outbox)
				require.Empty(t, o.Existing.Type)
				require.NoError(t,
					e.store.Sent(e.ctx(), worker.Unsent{Partition: c.PartitionKey(), DocumentID: c.DocumentID}))
				require.True(t, e.commit(again).Created, "nothing deduplicates it once the outbox is sent")
			})
		})
	}
}
