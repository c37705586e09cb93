package cosmosstore_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

var (
	plainOutcomes = []string{
		`{"status":201,"id":"R-7 / 1.0e5","a":[true,false,null,-10,0,{}]}`, `null`, `""`, `999999999999999`,
		`[123456789012345,123456789012345]`,
	}
	fragileOutcomes = []string{
		`{"total":19.90,"rate":1.0}`, `1e2`, `1E+2`, `-0`, `[0.1]`, `12345678901234567890`, `1e999`,
		`"a\u0026b"`, `"a&b"`, `"<\/>"`, `"\""`, `"é"`, `"\u00e9"`, "\"\u2028\"", `"\u0000"`, `"\ud800"`,
		`{"a": 1}`, "{}\n", "\t1", " 1", `{"a":1,"a":2}`, `{"b":{"a":1,"\u0061":2}}`,
		strings.Repeat("[", 126) + strings.Repeat("]", 126), strings.Repeat("[", 200) + strings.Repeat("]", 200),
		`"` + strings.Repeat("<", worker.MaxOutcome-2) + `"`,
	}
)

func TestOutcome_ComesBackByteForByte(t *testing.T) {
	inBubble(t, setup{options: withRecords}, func(e *env) {
		for _, store := range []worker.Store{e.store, storetest.NewMem()} {
			for i, outcome := range slices.Concat(plainOutcomes, fragileOutcomes) {
				c := commit(strconv.Itoa(i), `{}`)
				c.Outcome = []byte(outcome)
				first, err := store.Commit(e.ctx(), c)
				require.NoError(t, err, outcome)
				require.True(t, first.Created)

				repeat, err := store.Commit(e.ctx(), commit(strconv.Itoa(i), `{}`))
				require.NoError(t, err)
				require.Equal(t, outcome, string(repeat.Existing.Outcome), "%T", store)
			}
		}
	})
}

func TestOutcome_IsStoredOnceIfPlain(t *testing.T) {
	inBubble(t, setup{options: withRecords}, func(e *env) {
		for i, outcome := range plainOutcomes {
			c := commit(strconv.Itoa(i), `{}`)
			c.Outcome = []byte(outcome)
			e.commit(c)

			request := e.document(c.DocumentID)["request"]
			require.Contains(t, request, "outcome")
			require.NotContains(t, request, "outcomeText", outcome)
		}
	})
}

func TestOutcome_MustBeUTF8(t *testing.T) {
	inBubble(t, setup{options: withRecords}, func(e *env) {
		c := commit("1", `{}`)
		c.Outcome = []byte("\"\xe9\"")
		_, err := e.store.Commit(e.ctx(), c)

		var unstorable *worker.UnstorableError
		require.ErrorAs(t, err, &unstorable)
		require.Contains(t, unstorable.Detail, "UTF-8")
	})
}
