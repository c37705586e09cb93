package cosmosdb_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
)

func accountWith(t *testing.T, specs ...cosmosdb.ContainerSpec) *cosmosdb.Account {
	t.Helper()
	a, err := cosmosdb.New(cosmosdb.Options{})
	require.NoError(t, err)
	for _, spec := range specs {
		require.NoError(t, a.CreateContainer("shop", spec))
	}
	return a
}

func checkpointOf(t *testing.T, a *cosmosdb.Account) []byte {
	t.Helper()
	saved, err := a.Checkpoint().MarshalJSON()
	require.NoError(t, err)
	return saved
}

func TestRestore_KeepsDocumentsAndTheirExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders := cosmosdb.ContainerSpec{
			ID: "orders", PartitionKey: []string{"/t", "/c"}, DefaultTTL: 100, UniqueKeys: [][]string{{"/n"}},
		}
		a := accountWith(t, orders)
		for _, document := range []string{
			`{"id":"z","t":"<é>","c":1,"n":1,"ttl":-1}`, `{"id":"z","t":null,"n":1}`,
			`{"id":"short","ttl":10}`, `{"id":"deleted","t":true}`,
		} {
			require.NoError(t, a.Seed("shop", "orders", document))
		}
		a.DeleteDocument("shop", "orders", "deleted")
		before, saved := a.Documents("shop", "orders"), checkpointOf(t, a)
		require.Equal(t, saved, checkpointOf(t, a))

		time.Sleep(50 * time.Second)
		a = accountWith(t, cosmosdb.ContainerSpec{ID: "added"})
		require.NoError(t, a.Restore(saved))
		require.Equal(t, before[:2], a.Documents("shop", "orders"))
		require.NoError(t, a.Seed("shop", "added", `{"id":"1"}`))
		require.ErrorContains(t, a.Seed("shop", "orders", `{"id":"y","t":"<é>","c":1,"n":1}`), "409")
		require.ErrorContains(t, a.Restore(saved), "has stored documents")

		orders.DefaultTTL = 0
		forever := accountWith(t, orders)
		require.NoError(t, forever.Restore(saved))

		time.Sleep(50 * time.Second)
		require.Equal(t, before[:1], a.Documents("shop", "orders"))
		require.Equal(t, before[:2], forever.Documents("shop", "orders"))
	})
}

func TestRestore_ChangesKeysOnlyOfEmptyContainer(t *testing.T) {
	a := accountWith(t, cosmosdb.ContainerSpec{ID: "orders"})
	empty := checkpointOf(t, a)
	require.NoError(t, a.Seed("shop", "orders", `{"id":"1"}`))

	for want, spec := range map[string]cosmosdb.ContainerSpec{
		"partition key /id and is now declared with partition key /pk": {ID: "orders", PartitionKey: []string{"/pk"}},
		"declared with partition key /id, unique key /n":               {ID: "orders", UniqueKeys: [][]string{{"/n"}}},
	} {
		require.ErrorContains(t, accountWith(t, spec).Restore(checkpointOf(t, a)), want)
		require.NoError(t, accountWith(t, spec).Restore(empty))
	}
}

// A client that outlives a crash holds a session token and ETags of writes that the checkpoint lacks.
func TestRestore_IsAheadOfLostWrites(t *testing.T) {
	key := azcosmos.NewPartitionKeyString("1")
	crashed := newFixture(t, setup{})
	saved := checkpointOf(t, crashed.account)
	lost, err := crashed.container.CreateItem(t.Context(), key, []byte(`{"id":"1"}`), nil)
	require.NoError(t, err)

	b := newFixture(t, setup{})
	require.NoError(t, b.account.Restore(saved))
	_, err = b.read(t.Context(), "1", &azcosmos.ItemOptions{SessionToken: lost.SessionToken})
	requireStatus(t, err, 404, 0) // not 1002, which a client would retry

	created, err := b.container.CreateItem(t.Context(), key, []byte(`{"id":"1","other":true}`), nil)
	require.NoError(t, err)
	require.NotEqual(t, lost.ETag, created.ETag)
}
