package cosmosstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
)

func outcomeAlone(key string) worker.Commit {
	c := commit(key, `{}`)
	c.Documents = nil
	c.Outcome = []byte(`"late"`)
	return c
}

func TestOutcome_AloneCollidesWithACreate(t *testing.T) {
	onID := func(s *cosmosdb.ContainerSpec) { s.PartitionKey = []string{"/id"} }

	for name, s := range map[string]setup{
		"separate records":   {options: withRecords},
		"embedded records":   {options: types("order")},
		"no declared types":  {options: types()},
		"partitioned on /id": {options: types("order"), container: onID},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, s, func(e *env) {
				require.True(e.t, e.commit(outcomeAlone("1")).Created)
				require.Equal(e.t, `"late"`, string(e.commit(outcomeAlone("1")).Existing.Outcome))
				require.Equal(e.t, `"late"`, string(e.commit(commit("1", `{}`)).Existing.Outcome))

				require.True(e.t, e.commit(commit("2", `{}`)).Created)
				require.Equal(e.t, "order", e.commit(outcomeAlone("2")).Existing.Type)
			})
		})
	}
}

func TestOutcome_AloneTakesAReadIDOnlyIfTheProgramOwnsIt(t *testing.T) {
	c := outcomeAlone("1")
	c.Reads = []worker.Read{{ID: "1"}}

	inBubble(t, setup{options: types("order")}, func(e *env) {
		require.True(e.t, e.commit(c).Created)
	})
	inBubble(t, setup{options: types()}, func(e *env) {
		_, err := e.store.Commit(e.ctx(), c)
		require.Contains(e.t, requireAs[*worker.MisconfiguredError](e.t, err).Fix, "WORKER_INBOX_RECORD")
	})
}
