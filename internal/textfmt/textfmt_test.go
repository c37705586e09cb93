package textfmt_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/textfmt"
)

func TestPrefix_SplitsNoCharacter(t *testing.T) {
	for limit, want := range []string{"", "a", "a", "aé", "aéb", "aéb"} {
		require.Equal(t, want, textfmt.Prefix("aéb", limit), "limit %d", limit)
	}
	require.Empty(t, textfmt.Prefix([]byte("\x80\x80\x80"), 2), "only continuation bytes")
}

func TestPlural_IsSingularOnlyForOne(t *testing.T) {
	for n, want := range []string{"days", "day", "days"} {
		require.Equal(t, want, textfmt.Plural(n, "day"))
	}
}
