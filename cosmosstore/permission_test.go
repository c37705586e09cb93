package cosmosstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

func TestMissingPermissions_FollowsTheRole(t *testing.T) {
	for _, path := range []string{"/pk", "/id"} {
		partitioned := partitionedOn(path)
		inBubble(t, setup{container: partitioned}, func(e *env) {
			missing := func(actions ...string) []cosmosstore.Permission {
				role := []string{"Microsoft.DocumentDB/databaseAccounts/readMetadata"}
				for _, action := range actions {
					role = append(role, "Microsoft.DocumentDB/databaseAccounts/sqlDatabases/containers/"+action)
				}
				e.account.SetRole(role)

				found, err := e.store.MissingPermissions(e.ctx())
				require.NoError(e.t, err)
				return found
			}

			require.Empty(e.t, missing("*"))
			require.Equal(e.t, []cosmosstore.Permission{"query"}, missing("items/*", "executeQuery"))
			require.Equal(e.t, []cosmosstore.Permission{"replace", "upsert", "patch", "delete", "query"},
				missing("items/create", "items/read"))
			require.Equal(e.t, []cosmosstore.Permission{"batch", "upsert", "patch"},
				missing("items/read", "items/replace", "items/delete", "executeQuery", "readChangeFeed"))
			require.Zero(e.t, e.history.Count(func(ev history.Event) bool { return ev.Effect }))
		})
	}
}

func TestMissingPermissions_OutageIsNotADenial(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(503, 0)))

		_, err := e.store.MissingPermissions(e.ctx())
		requireAs[*worker.UnavailableError](e.t, err)
	})
}

func TestCheck_WarnsOfPerPartitionFailover(t *testing.T) {
	inBubble(t, setup{prepare: func(a *cosmosdb.Account) { a.SetPartitionFailover(true) }}, func(e *env) {
		found := e.store.Check(e.ctx())
		require.Len(e.t, found, 1)
		require.Equal(e.t, cosmosstore.Warning, found[0].Severity)
		require.Contains(e.t, found[0].Text, "per-partition automatic failover")
	})
}
