package devenv

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWrongOrder_AppliesOnlyToSessions(t *testing.T) {
	for _, tt := range []struct {
		name, stored          string
		sessions, unorderedOK bool
	}{
		{"interleaved sessions", "Ada-1 Grace-1 Grace-2 Ada-2 Grace-3 Ada-3", true, true},
		{"out of order", "Ada-2 Ada-1 Ada-3 Grace-1 Grace-2 Grace-3", false, true},
		{"a message is missing", "Ada-1 Ada-3 Grace-1 Grace-2 Grace-3", false, false},
		{"applied twice", "Ada-1 Ada-1 Ada-2 Ada-3 Grace-1 Grace-2 Grace-3", false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.sessions, wrongOrder(strings.Fields(tt.stored), true) == nil)
			require.Equal(t, tt.unorderedOK, wrongOrder(strings.Fields(tt.stored), false) == nil)
		})
	}
}
