package orderworker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Tags are mutable, so workflow actions are pinned by commit and images by digest.
func TestBuild_DependenciesArePinned(t *testing.T) {
	t.Parallel()

	workflows, err := filepath.Glob(filepath.FromSlash(".github/workflows/*.yml"))
	require.NoError(t, err)
	require.NotEmpty(t, workflows)

	for _, path := range workflows {
		for _, line := range linesWith(t, path, "uses:") {
			require.Regexp(t, `uses: [\w.-]+/[\w./-]+@[0-9a-f]{40} # v\d+(\.\d+)*$`, line, path)
		}
	}

	for _, line := range linesWith(t, "Dockerfile", "FROM ") {
		if !strings.HasPrefix(line, "#") {
			require.Regexp(t, `@sha256:[0-9a-f]{64} AS build$|^FROM scratch$`, line)
		}
	}
}

func linesWith(t *testing.T, path, word string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)

	for line := range strings.SplitSeq(string(text), "\n") {
		if strings.Contains(line, word) {
			found = append(found, line)
		}
	}
	return found
}
