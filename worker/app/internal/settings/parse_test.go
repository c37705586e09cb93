package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseSourceName_CountsCharactersAndNotBytes(t *testing.T) {
	t.Parallel()
	for _, character := range []string{"q", "7", "-", "ö", "٣", "注", "𠮷"} {
		for _, length := range []int{1, 259, 260} {
			name := strings.Repeat(character, length)
			got, err := parseSourceName(name)
			require.NoError(t, err, "%d times %q", length, character)
			require.Equal(t, name, got)
		}

		name := strings.Repeat(character, 261)
		_, err := parseSourceName(name)
		require.EqualError(t, err, fmt.Sprintf("%q is not a name in Service Bus. Use at most 260 letters, digits, "+
			"periods, hyphens, underscores and slashes", name))
	}
}

func TestParseSourceName_AcceptsOnlyTheCharactersOfServiceBus(t *testing.T) {
	t.Parallel()
	_, err := parseSourceName("Größe.注文_1/a~b$c-d")
	require.NoError(t, err)

	for _, name := range []string{"", "orders\n", "a\x00b", "a\xffb", "o\u0308", "a€b"} {
		_, err := parseSourceName(name)
		require.Error(t, err, "%q", name)
	}
}
