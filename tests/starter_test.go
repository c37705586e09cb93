package tests

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const starter = "docs/examples/orders/"

func TestStarter_IsWhatTheReadmeShows(t *testing.T) {
	t.Parallel()

	snippets := goSnippets(t, "README.md")
	require.Len(t, snippets, 1)
	require.Contains(t, readText(t, starter+"main.go"), snippets[0])
}

// The copy is in another module, and next to the clone.
func TestStarter_WorksOutsideTheClone(t *testing.T) {
	t.Parallel()

	reference := regexp.MustCompile(`(?m)^(?:using|extends) '(.*)'$`)
	for _, name := range []string{"main", "worker"} {
		found := reference.FindAllStringSubmatch(readText(t, starter+"infra/"+name+".bicepparam"), -1)
		require.Len(t, found, 2)

		for _, m := range found {
			path, inClone := strings.CutPrefix(m[1], "../../orderworker/")
			require.True(t, inClone, m[1])
			require.Equal(t, name, strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
			require.FileExists(t, path)
		}
	}
}

func TestStarter_DeploysLikeTheTutorial(t *testing.T) {
	t.Parallel()

	for _, name := range []string{"azure.yaml", "Dockerfile"} {
		want := strings.Replace(readText(t, "docs/examples/ordering/"+name), "name: ordering", "name: orders", 1)
		require.Equal(t, want, readText(t, starter+name))
	}
}
