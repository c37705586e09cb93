package settings

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarkers_AreReadOnlyWhereTheyMayExist(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]bool{
		"":                             false,
		"WORKER_PARTITION=property:id": false,
		"WORKER_MARKERS=true":          true,
		"WORKER_INBOX_RECORD=true":     true,
		"WORKER_READ_MARKERS=true":     true,
		"WORKER_INBOX_RECORD=true WORKER_READ_MARKERS=false": false,
	} {
		c, err := loadOne(t, withEmulator(strings.Fields(settings)...))
		require.NoError(t, err)
		require.Equal(t, want, c.Store.(*Cosmos).ReadMarkers, settings)
	}
}
