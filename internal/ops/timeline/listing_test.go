package timeline

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

func TestTypeOf_IsNeverTheStoresOwnWord(t *testing.T) {
	t.Parallel()

	require.Equal(t, "order", typeOf(worker.Record{Type: "order"}))
	require.Empty(t, typeOf(worker.Record{Type: storable.TypeInboxRecord}))

	routed := worker.Record{Type: storable.TypeInboxRecord, Route: map[string]string{"subject": "Pay"}}
	require.Equal(t, "Pay", typeOf(routed))
}
