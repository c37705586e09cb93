package pgapp_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestLookup_FindsUnusualKeysAndPartitions(t *testing.T) {
	t.Parallel()
	const partition = "string:body:/id"
	f := migrated(t, "WORKER_PARTITION="+partition)

	store, err := pgstore.Open(t.Context(), pgstore.Options{URL: pgstore.URL(f.url)})
	require.NoError(t, err)
	defer store.Close()

	config := admission.Config{Consumer: "billing", Partition: admission.MustParsePartitionSource(partition)}
	committer, err := worker.NewCommitter(worker.Config{Admission: config}, store)
	require.NoError(t, err)
	defer committer.Close()

	get := f.serve().get
	for key, caller := range map[string]string{
		"a, sent by b":           "c, sent by d",
		"r2":                     strings.Repeat("L", 900),
		strings.Repeat("é", 100): "web",
		"7":                      strings.Repeat("c", 170), // the longest ID that is not hashed
	} {
		request := worker.Request{Caller: caller, Key: key, Operation: "POST /", Body: []byte(`{"id":"[\"x\",1]"}`)}
		_, err = committer.Commit(t.Context(), request,
			worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
				return worker.Effects{Outcome: []byte(`"refunded"`)}, nil
			}))
		require.NoError(t, err)

		readable := "request " + key + " from " + caller
		require.Contains(t, f.ok("get", key), readable)
		require.Contains(t, f.ok("get", "Hop, sent by "+readable), readable)
		require.Contains(t, get("/lookup?key="+url.QueryEscape(key)), "verdict committed")
	}

	require.NotContains(t, f.run(4, "get", "r3"), "incomplete")
	require.Contains(t, f.ok("get", `--partition-value=["x",1]`), "request r2 from")

	keys, more, err := store.HashedKeys(t.Context(), 1)
	require.NoError(t, err)
	require.True(t, more)
	require.Len(t, keys, 1)
}

func TestLookup_TreatsAReleasedClaimAsAbsent(t *testing.T) {
	t.Parallel()
	f := migrated(t)
	f.program.Claim = worker.ClaimConfig{Lease: 30 * time.Second, OnceOnly: true, OnExpired: worker.Intervene}
	f.program.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Ignore("NotOurs"), nil
	})
	f.deliver("-ig", `{}`)

	require.Equal(t, 1, f.count("SELECT count(*) FROM orderworker.inbox WHERE released"))
	require.Contains(t, f.run(4, "get", "--", "-ig"), "nothing is stored")
}
