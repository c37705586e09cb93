package cosmosstore

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// creates are operations that create documents.
func creates(n int) []planned {
	return slices.Repeat([]planned{{Change: worker.Change{Kind: changeCreate}}}, n)
}

func TestClassifyBatch_UsesOperationStatus(t *testing.T) {
	tests := []struct {
		name   string
		status int
		codes  []int
		count  int
		want   class
		index  int
	}{
		{"all created", 200, []int{201, 201, 201}, 3, done, 0},
		{"inbox record exists", 207, []int{409, 424, 424}, 3, exists, 0},
		{"a line exists", 207, []int{424, 409, 424}, 3, exists, 1},
		{"the last line exists", 207, []int{424, 424, 409}, 3, exists, 2},
		{"inbox record throttled", 207, []int{429, 424, 424}, 3, unavailable, 0},
		{"line throttled", 207, []int{424, 424, 429}, 3, unavailable, 2},
		{"line too large", 207, []int{424, 413, 424}, 3, tooLarge, 1},
		{"inbox record contended", 207, []int{449, 424}, 2, contended, 0},
		{"line contended", 207, []int{424, 449, 424}, 3, contended, 1},
		{"record conflict outranks throttled line", 207, []int{409, 429}, 2, exists, 0},
		{"throttled line outranks line conflict", 207, []int{424, 429, 409}, 3, unavailable, 1},
		{"line failed inside the service", 207, []int{424, 500}, 2, ambiguous, 1},
		{"line rejected", 207, []int{424, 400}, 2, clientError, 1},
		{"200 without results", 200, nil, 3, unexpected, 0},
		{"fewer results than operations", 200, []int{201, 201}, 3, unexpected, 0},
		{"more results than operations", 200, []int{201, 201, 201}, 2, unexpected, 0},
		{"207 with all created", 207, []int{201, 201}, 2, unexpected, 0},
		{"207 with stray line", 207, []int{409, 201}, 2, unexpected, 0},
		{"200 with stray line", 200, []int{409, 201}, 2, unexpected, 0},
		{"207 with missing line", 207, []int{201, 409}, 2, unexpected, 0},
		{"200 with missing line", 200, []int{201, 500}, 2, unexpected, 0},
		{"create returns 200", 200, []int{200, 201}, 2, unexpected, 0},
		{"only failed dependencies", 207, []int{424, 424}, 2, unexpected, 0},
		{"codes are missing", 200, []int{0, 0}, 2, unexpected, 0},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			results := make([]batchResult, len(tt.codes))
			for i, c := range tt.codes {
				results[i].Status = c
			}
			got, index := classifyBatch(tt.status, results, creates(tt.count), 1)
			require.Equal(t, tt.want, got)
			require.Equal(t, tt.index, index)
		})
	}
}

func TestClassifyBatch_FirstDocumentIsRecord(t *testing.T) {
	results := []batchResult{{Status: 424}, {Status: 409}, {Status: 424}}
	got, index := classifyBatch(207, results, creates(3), 2)
	require.Equal(t, exists, got)
	require.Equal(t, 1, index)
}

func TestBatch_ParsesMalformedResults(t *testing.T) {
	require.Equal(
		t,
		[]batchResult{{Status: 429, Substatus: 3200, RetryAfter: 500}, {Status: 424}},
		valueOf[[]batchResult](
			[]byte(`[{"statusCode":429,"subStatusCode":3200,"retryAfterMilliseconds":500,"x":1},{"statusCode":424}]`),
		),
	)
	for _, text := range []string{
		"", "null", "<html>", "{}", `[{"statusCode":"409"}]`, `[409]`, `[{"statusCode":201}`,
	} {
		require.Empty(t, valueOf[[]batchResult]([]byte(text)), "%q", text)
	}
}

// FuzzClassifyBatch checks that a batch is done only if it returned 200 and every operation 201.
func FuzzClassifyBatch(f *testing.F) {
	f.Add(200, []byte(`[{"statusCode":201},{"statusCode":201}]`), 2, 1)
	f.Add(207, []byte(`[{"statusCode":409},{"statusCode":201}]`), 2, 1)
	f.Add(207, []byte(`[{"statusCode":424},{"statusCode":409}]`), 2, 2)
	f.Add(207, []byte(`not JSON`), 3, 1)
	f.Fuzz(func(t *testing.T, status int, body []byte, n, records int) {
		if n < 1 || n > 100 || records < 1 || records > n {
			t.Skip()
		}
		results := valueOf[[]batchResult](body)
		got, index := classifyBatch(status, results, creates(n), records)
		require.NotZero(t, got)
		all := json.Valid(body) && len(results) == n && status == 200
		for _, r := range results {
			all = all && r.Status == 201
		}
		require.Equal(t, all, got == done)
		require.Less(t, index, n)
	})
}
