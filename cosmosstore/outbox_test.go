package cosmosstore_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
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

func TestOutbox_DoesNotHideRecordCommittedDuringLookup(t *testing.T) {
	for _, tt := range []struct {
		name   string
		setup  setup
		change func(*worker.Commit)
	}{
		{"embedded record", setup{}, func(*worker.Commit) {}},
		{"separate record", withInboxRecords(0), func(c *worker.Commit) {
			c.Documents = nil
			c.Outcome = []byte(`"created"`)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, tt.setup, func(e *env) {
				placed := func() worker.Commit {
					c := commit("k", `{}`)
					c.Route = map[string]string{"subject": "Placed"}
					c.Messages = []worker.Sending{{Name: "Placed", To: "events", MessageID: "id", Line: []byte(`{}`)}}
					tt.change(&c)
					return c
				}
				first, second := placed(), placed()
				e.commit(commit("connects", `{}`))

				// An inconclusive response starts a lookup, and the other copy commits halfway through it.
				e.faults.Add(
					fault.On(history.ExecuteBatch).Nth(1).Before(fault.Reply(200, 0)),
					fault.On(history.ReadDocument).Key("k~part.outbox").Nth(1).
						Before(fault.Call(func() { e.commit(first) })))

				found := e.commit(second).Existing
				require.Equal(t, first.Attempt, found.Attempt)
				require.Equal(t, first.Route, found.Route)
				require.Equal(t, first.Outcome, found.Outcome)
			})
		})
	}
}
