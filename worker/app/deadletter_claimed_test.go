package app_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The dead letter of a fatal message can appear before the lease of its last process has ended.
func TestDiscard_WaitsForTheMessagesOwnClaim(t *testing.T) {
	t.Parallel()

	runFleet(t, stopsSessions, func(f *fleet) {
		f.stopSession(`{"crash":"after"}`)

		code, output := (&replica{fleet: f}).execute(f.Context(), nil, f.act("discard")...)
		require.Equal(f, 1, code, output)
		require.Contains(f, output, "lease has ended")

		time.Sleep(2 * guideClaim.Lease)
		f.run(f.act("discard")...)
		require.Contains(f, f.run("claims", "list"), `charge, result "ch_1"`)
	})
}
