package pgapp_test

import (
	"context"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestLookup_FindsRequestsAndPartitions(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_PARTITION=body:/id", "WORKER_KEY=body:/cents")
	f.deliver("m1", `{"id":"ada l","cents":5}`, "m2", `{"id":"bob","cents":6}`)

	store, err := pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(f.url)})
	require.NoError(t, err)
	defer store.Close()

	config := admission.Config{Consumer: "billing", Partition: admission.MustParsePartitionSource("body:/id")}
	committer, err := worker.NewCommitter(worker.Config{Admission: config}, store)
	require.NoError(t, err)

	request := worker.Request{Caller: "web", Key: "k1", Operation: "POST /refunds", Body: []byte(`{"id":"ada l"}`)}
	_, err = committer.Commit(t.Context(), request,
		worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{Outcome: []byte(`"refunded"`)}, nil
		}))
	require.NoError(t, err)

	get := f.serve().get
	for _, value := range []string{"k1", "~for.billing.~event.request:web.k1", "'request k1 from web' "} {
		require.Regexp(t, `message +request k1 from web\ntype +POST /refunds\nstatus +committed\n`, f.ok("get", value))
		require.Contains(t, get("/lookup?key="+url.QueryEscape(value)), "All messages in ada l")
	}
	f.ok("get", "k1", "--caller", "web")
	f.run(4, "get", "k1", "--caller", "app")

	require.Contains(t, f.run(4, "get", "m1"), "by its MessageId only with the partition value")
	require.Contains(t, f.ok("get", "m1", "--partition-value", "ada l", "-o=json"), "~for.billing.~number.5")

	for _, value := range []string{"ada l", "ada~20l"} {
		listed := f.ok("get", value)
		require.Regexp(t, ` 5 +- +committed\n.*request k1 from web +POST /refunds`, listed)
		require.NotContains(t, listed, " 6 ")
		require.Contains(t, get("/lookup?key="+url.QueryEscape(value)), "POST /refunds")
	}

	require.NotContains(t, f.ok("check"), "lacks indexes")
	f.exec("DELETE FROM orderworker.migration WHERE version > 1")
	require.Contains(t, f.ok("check"), "lacks indexes")
	require.Contains(t, f.run(4, "get", "ada l"), "migrate")
	f.ok("get", "k1")
}
