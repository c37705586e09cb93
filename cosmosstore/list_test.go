package cosmosstore_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

// commitIn commits an order with a line and an outgoing message, which carry no record of their own.
func (e *env) commitIn(partition string, key identity.Key) {
	e.t.Helper()
	c := commit(key.Value, `{"a":1}`, lines(1)...)
	c.Key = key
	c.DocumentID = key.DocumentID()
	c.Partition = partition
	c.Messages = []worker.Sending{{Name: "Placed", To: "events", MessageID: "id", Line: []byte(`{}`)}}
	require.True(e.t, e.commit(c).Created)
}

// listed returns the IDs on all pages of a query.
func (e *env) listed(q worker.RecordQuery) (ids []string) {
	e.t.Helper()
	for {
		before := e.requests(history.QueryDocuments)
		page, err := e.store.ListRecords(e.ctx(), q)
		require.NoError(e.t, err)
		require.LessOrEqual(e.t, len(page.Records), q.PageSize())
		require.LessOrEqual(e.t, e.requests(history.QueryDocuments)-before, 4, "requests")

		for _, r := range page.Records {
			require.Equal(e.t, q.Partition, r.Partition)
			ids = append(ids, r.DocumentID)
		}
		if page.Next == "" {
			return ids
		}
		q.After = page.Next
	}
}

func TestListRecords_PagesOnePartitionInOrder(t *testing.T) {
	for _, age := range []time.Duration{0, 48 * time.Hour} { // later, only the embedded records are left
		options := func(o *cosmosstore.Options) {
			o.InboxRecords = true
			o.InboxRecordTTL = 24 * time.Hour
		}

		inBubble(t, setup{options: options}, func(e *env) {
			var want []string
			for n := 20; n > 0; n-- {
				want = append(want, fmt.Sprint(n))
				e.commitIn("p", identity.Text(fmt.Sprint(n)))
				e.commitIn("other", identity.Text(fmt.Sprint(n)))
				time.Sleep(130 * time.Millisecond)
			}
			time.Sleep(age)

			for _, limit := range []int{0, 1, 3, 20} {
				require.Equal(e.t, want, e.listed(worker.RecordQuery{Partition: "p", Limit: limit}))

				newest := e.listed(worker.RecordQuery{Partition: "p", Limit: limit, NewestFirst: true})
				slices.Reverse(newest)
				require.Equal(e.t, want, newest)
			}

			page, err := e.store.ListRecords(e.ctx(), worker.RecordQuery{Partition: "p"})
			require.NoError(e.t, err)
			require.Equal(e.t, "order", page.Records[0].Type)

			_, err = e.store.ListRecords(e.ctx(), worker.RecordQuery{Partition: "p", After: "x"})
			require.ErrorContains(e.t, err, "not one that a listing returned")
		})
	}
}

func TestListRecords_ListsAChangedDocumentsRecordOnce(t *testing.T) {
	inBubble(t, setup{options: func(o *cosmosstore.Options) { o.InboxRecords = true }}, func(e *env) {
		want := []string{"a", "b", "c", "d", "e", "f"}
		for _, key := range want {
			c := commit(key, `{"a":1}`)
			c.Partition = "p"
			if key == "f" {
				c.Changes = []worker.Change{worker.Patch("a", worker.Set("/paid", true))}
			}
			e.commit(c)
			time.Sleep(time.Second)
		}

		require.Equal(e.t, want, e.listed(worker.RecordQuery{Partition: "p", Limit: 1}))
	})
}

func TestFindPartitions_SearchesAHierarchicalContainer(t *testing.T) {
	hierarchical := setup{
		container: func(c *cosmosdb.ContainerSpec) { c.PartitionKey = []string{"/tenant", "/account"} },
		options: func(o *cosmosstore.Options) {
			o.InboxRecords = true
			o.Partition = admission.MustParsePartitionSource("string:property:tenant,number:property:account")
		},
	}

	inBubble(t, hierarchical, func(e *env) {
		e.commitIn(`["contoso",1]`, identity.Text("a"))
		e.commitIn(`["contoso",2]`, identity.Text("a"))
		e.commitIn(`["contoso",2]`, identity.Text("b"))

		found, err := e.store.FindPartitions(e.ctx(), []string{"a", "missing", "not/an/id"})
		require.NoError(e.t, err)
		require.Len(e.t, found, 1)
		require.ElementsMatch(e.t, []string{`["contoso",1]`, `["contoso",2]`}, found["a"])

		require.Equal(e.t, []string{"a", "b"}, e.listed(worker.RecordQuery{Partition: `["contoso",2]`}))
	})
}

func TestEventSources_SkipsFromSourceToSource(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		want := []string{"request:web", "request:web-2", "request:web.eu", "https://shop/é"}
		for _, source := range want {
			for _, id := range []string{"1", "2.3"} {
				e.commitIn("", identity.Key{Kind: identity.CloudEvent, Source: source, Value: id})
			}
		}
		e.commitIn("", identity.Key{Consumer: "billing", Kind: identity.CloudEvent, Source: "own", Value: "1"})

		sources, err := e.store.EventSources(e.ctx(), "", 10)
		require.NoError(e.t, err)
		require.ElementsMatch(e.t, want, sources)

		sources, err = e.store.EventSources(e.ctx(), "", 2)
		require.NoError(e.t, err)
		require.Len(e.t, sources, 2)

		sources, err = e.store.EventSources(e.ctx(), "billing", 10)
		require.NoError(e.t, err)
		require.Equal(e.t, []string{"own"}, sources)
	})
}
