package timeline

// These are for the tests in timeline_test.
const (
	MaxFlowReads = maxFlowReads
	MaxKeptBytes = maxKeptBytes
)
