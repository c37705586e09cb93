package devenv

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelp_ShowsBooleanFlagsWithoutValue(t *testing.T) {
	t.Parallel()

	for _, line := range []string{"--help", "demo --help"} {
		var out strings.Builder
		require.Equal(t, exitOK, run(t.Context(), strings.Fields(line), system{stdout: &out, stderr: &out}))

		require.Regexp(t, `--help  +\w`, out.String())
		require.NotContains(t, out.String(), "true|false")
		require.NotContains(t, out.String(), "(default false)")
	}
}
