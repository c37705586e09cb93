package cosmosstore_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// A neighbour reads the stored text, in which the store's and the service's members must come last.
func TestChange_StoresHandlersMembersFirst(t *testing.T) {
	const members = `{"kind":"card","method":{"kind":"visa","big":9007199254740993,"a":1},"Balance":5`
	upsert := worker.Upsert("a", []byte(members+`}`))
	rounded := strings.Replace(members, "993", "992", 1)

	for name, tt := range map[string]struct {
		setup  setup
		commit worker.Commit
	}{
		"a receipt":    {partitionedByID(), implied("1", upsert)},
		"a record":     {setup{options: withRecords}, changes("1", "p", upsert)},
		"a nested key": {setup{options: withRecords, container: partitionedOn("/a/key")}, changes("1", "p", upsert)},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, tt.setup, func(e *env) {
				require.True(t, e.commit(tt.commit).Created)

				stored, _ := e.account.Document(database, container, "a")
				require.True(t, strings.HasPrefix(stored.Body, rounded+","), stored.Body)
			})
		})
	}
}
