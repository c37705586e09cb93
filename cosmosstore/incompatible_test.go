package cosmosstore_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func partitionedOn(path string) func(*cosmosdb.ContainerSpec) {
	return func(s *cosmosdb.ContainerSpec) { s.PartitionKey = []string{path} }
}

func types(names ...string) func(*cosmosstore.Options) {
	return func(o *cosmosstore.Options) { o.Types = names }
}

// replaceContainer recreates the container with another partition key.
func (e *env) replaceContainer(path string) {
	e.t.Helper()
	key, err := azcosmos.NewKeyCredential(e.account.Key())
	require.NoError(e.t, err)
	client, err := azcosmos.NewClientWithKey(e.options.Endpoint, key, &azcosmos.ClientOptions{
		ClientOptions: azcore.ClientOptions{Transport: e.account.Transport()},
	})
	require.NoError(e.t, err)
	defer client.Close()

	c, err := client.NewContainer(database, container)
	require.NoError(e.t, err)
	_, err = c.Delete(e.ctx(), nil)
	require.NoError(e.t, err)
	spec := cosmosdb.ContainerSpec{ID: container, PartitionKey: []string{path}, DefaultTTL: -1, IndexNothing: true}
	require.NoError(e.t, e.account.CreateContainer(database, spec))
}

func TestOpen_ChecksTypes(t *testing.T) {
	for path, tt := range map[string]struct {
		types    []string
		wantText string
	}{
		"/id":      {[]string{"order", "line"}, "one document per transaction"},
		"/order":   {[]string{"order"}, `documents of type "order"`},
		"/line/id": {[]string{"order", "line"}, `documents of type "line"`},
	} {
		t.Run(path, func(t *testing.T) {
			s := setup{unopened: true, container: partitionedOn(path), options: types(tt.types...)}
			inBubble(t, s, func(e *env) {
				_, err := cosmosstore.Open(e.ctx(), e.options)
				require.ErrorContains(e.t, err, tt.wantText)
				requireAs[*worker.MisconfiguredError](e.t, err)
				require.Contains(e.t, formatFindings(cosmosstore.Findings(err)), "/pk")
			})
		})
	}

	for _, path := range []string{"/id", "/outbox", "/outbox/document"} {
		t.Run(path+" with an outbox", func(t *testing.T) {
			s := setup{unopened: true, container: partitionedOn(path), options: func(o *cosmosstore.Options) {
				o.Types = []string{"order"}
				o.Outbox = true
			}}
			inBubble(t, s, func(e *env) {
				_, err := cosmosstore.Open(e.ctx(), e.options)
				require.ErrorContains(e.t, err, "outbox")
				requireAs[*worker.MisconfiguredError](e.t, err)
			})
		})
	}

	for path, names := range map[string][]string{
		"/id":           {"order"},
		"/pk":           {"order", "line"},
		"/tenant/order": {"order", "line"},
	} {
		t.Run(path+" fits", func(t *testing.T) {
			inBubble(t, setup{container: partitionedOn(path), options: types(names...)}, func(e *env) {
				require.True(e.t, e.commit(commit("1", `{}`)).Created)
			})
		})
	}
}

// Without Options.Types, the store discovers the incompatibility only from a commit.
func TestIncompatible_CommitStopsStore(t *testing.T) {
	for path, parts := range map[string]int{"/id": 2, "/order": 0, "/order/id": 0, "/line": 1, "/line/id": 2} {
		t.Run(path, func(t *testing.T) {
			inBubble(t, setup{container: partitionedOn(path)}, func(e *env) {
				require.NoError(e.t, e.store.Ready(e.ctx()))
				for range 2 {
					_, err := e.store.Commit(e.ctx(), commit("1", `{}`, lines(parts)...))
					require.Contains(e.t, requireAs[*worker.MisconfiguredError](e.t, err).Fix, "/pk")
					requireAs[*worker.MisconfiguredError](e.t, e.store.Ready(e.ctx()))
					require.Equal(e.t, cosmosstore.Fault, e.store.Check(e.ctx())[0].Severity)
					time.Sleep(10 * time.Minute)
				}
				e.replaceContainer("/pk")
				require.NoError(e.t, e.store.Ready(e.ctx()))
				require.True(e.t, e.commit(commit("1", `{}`, lines(parts)...)).Created)
				require.Empty(e.t, e.store.Check(e.ctx()))
			})
		})
	}
}

func TestIncompatible_RequestLeavesStoreReady(t *testing.T) {
	withTTL, withOutcome := commit("1", `{}`), commit("1", `{}`)
	withTTL.Documents[0].TTL = time.Hour
	withOutcome.Outcome = []byte(`{}`)

	for fix, c := range map[string]worker.Commit{"TTL": withTTL, "WORKER_INBOX_RECORD": withOutcome} {
		inBubble(t, setup{container: func(s *cosmosdb.ContainerSpec) { s.DefaultTTL = 0 }}, func(e *env) {
			c.Request = true
			_, err := e.store.Commit(e.ctx(), c)

			require.Contains(e.t, requireAs[*worker.UnstorableError](e.t, err).Detail, fix)
			require.NoError(e.t, e.store.Ready(e.ctx()))
		})
	}
}

// The store learns of the new partition key only from a failed write.
func TestIncompatible_RecreatedContainer(t *testing.T) {
	for _, path := range []string{"/id", "/order", "/line/id", "/tenant", "/type"} {
		for name, set := range map[string]func(*cosmosstore.Options){
			"types are known":     types("order", "line"),
			"types are not known": types(),
		} {
			t.Run(path+", "+name, func(t *testing.T) {
				inBubble(t, setup{options: set}, func(e *env) {
					e.commit(commit("1", `{}`, lines(2)...))
					e.replaceContainer(path)
					var err error
					for range 3 {
						_, err = e.store.Commit(e.ctx(), commit("2", `{}`, lines(2)...))
						if path == "/tenant" && err == nil {
							return // any unreserved path works
						}
						requireAs[*worker.MisconfiguredError](e.t, err)
					}
					require.NotEqual(e.t, "/tenant", path)
					requireAs[*worker.MisconfiguredError](e.t, e.store.Ready(e.ctx()))
				})
			})
		}
	}
}

func TestIncompatible_UntilTTLIsOn(t *testing.T) {
	inBubble(t, setup{container: func(s *cosmosdb.ContainerSpec) { s.DefaultTTL = 0 }}, func(e *env) {
		c := commit("1", `{}`)
		c.Documents[0].TTL = time.Hour
		_, err := e.store.Commit(e.ctx(), c)
		requireAs[*worker.MisconfiguredError](e.t, err)
		requireAs[*worker.MisconfiguredError](e.t, e.store.Ready(e.ctx()))
		e.faults.Add(fault.On(history.ReadContainer).Always().Before(fault.Action{Kind: fault.Refuse, Status: 200,
			Body: `{"id":"orders","_rid":"x","partitionKey":{"paths":["/pk"],"version":2},"defaultTtl":-1}`}))
		require.NoError(e.t, e.store.Ready(e.ctx()))
		require.True(e.t, e.commit(c).Created)
	})
}

func TestIncompatible_HandlerFaultLeavesStoreReady(t *testing.T) {
	versionedDelete := changes("1", "a", worker.Delete("a", ""))
	versionedDelete.Version = &worker.Version{Document: "a", Path: "/v", Value: 2}
	versionedDelete.WithoutRecord = true

	for advice, c := range map[string]worker.Commit{
		"versioned delete": versionedDelete,
		"WithoutRecord":    changes("1", "a", worker.Upsert("a", []byte(`{}`))),
	} {
		inBubble(t, partitionedByID(), func(e *env) {
			_, err := e.store.Commit(e.ctx(), c)
			unstorable := requireAs[*worker.UnstorableError](e.t, err)
			require.Equal(e.t, reason.InvalidEffects, unstorable.Reason)
			require.Contains(e.t, unstorable.Detail, advice)
			require.NoError(e.t, e.store.Ready(e.ctx()))
		})
	}
}
