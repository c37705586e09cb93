package tests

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

	// Pinning this image needs its registry, and is a step of docs/contributing/release.md.
	const unpinned = "/golang:1.26.12-bookworm AS build"

	for _, line := range linesWith(t, "Dockerfile", "FROM ") {
		if !strings.HasPrefix(line, "#") && !strings.HasSuffix(line, unpinned) {
			require.Regexp(t, `@sha256:[0-9a-f]{64} AS build$|^FROM scratch$`, line)
		}
	}
}

// A token left in .git/config is readable by every later step, including the tests.
func TestWorkflows_CheckoutsDropToken(t *testing.T) {
	t.Parallel()

	workflows, err := filepath.Glob(filepath.FromSlash(".github/workflows/*.yml"))
	require.NoError(t, err)

	for _, path := range workflows {
		for _, step := range stepsUsing(t, path, "actions/checkout") {
			require.Contains(t, step, "persist-credentials: false", path)
		}
	}
}

func TestRelease_RestoresNoCache(t *testing.T) {
	t.Parallel()

	path := filepath.FromSlash(".github/workflows/release.yml")
	require.Empty(t, linesWith(t, path, "actions/cache"))
	require.Empty(t, linesWith(t, path, "cache-from"))

	for action, input := range map[string]string{
		"actions/setup-go":           "cache: false",
		"docker/setup-buildx-action": "cache-binary: false",
	} {
		for _, step := range stepsUsing(t, path, action) {
			require.Contains(t, step, input)
		}
	}
}

// stepsUsing returns the text of a workflow's steps that use an action. There must be one.
func stepsUsing(t *testing.T, path, action string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)

	for step := range strings.SplitSeq(string(text), "\n      - ") {
		if strings.Contains(step, "uses: "+action+"@") {
			found = append(found, step)
		}
	}

	require.NotEmpty(t, found, "%s does not use %s", path, action)
	return found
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
