package cosmosdb_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
)

func TestContainer_AcceptsJavaKeyVersion(t *testing.T) {
	members := map[string]string{"partitionKey": `{"paths":["/pk"],"version":"V2"}`}
	b := newFixture(t, setup{spec: cosmosdb.ContainerSpec{Members: members}})

	resp, err := b.container.Read(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, 2, resp.ContainerProperties.PartitionKeyDefinition.Version)
}
