package tests

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocs_ListTelemetryNames(t *testing.T) {
	t.Parallel()

	for _, tt := range []struct{ page, code, pattern string }{
		{"docs/reference/telemetry.md", "worker/telemetry_metrics.go", `"((?:orderworker|messaging)\.[a-z_.]+)"`},
		{"docs/reference/telemetry.md", "worker/telemetry_log.go", `(?:text|slog\.[A-Z]\w+)\("([a-z_]+)"`},
		{"docs/reference/telemetry.md", "worker/events.go", `EventKind = "([a-z_]+)"`},
		{"docs/reference/telemetry.md", "worker/internal/policy/cause.go", `"([a-z]+_[a-z_]+)"`},
		{"docs/reference/codes.md", "worker/internal/policy/cause.go", `"([a-z]+_[a-z_]+)"`},
	} {
		page, err := os.ReadFile(filepath.FromSlash(tt.page))
		require.NoError(t, err)
		code, err := os.ReadFile(filepath.FromSlash(tt.code))
		require.NoError(t, err)

		found := regexp.MustCompile(tt.pattern).FindAllSubmatch(code, -1)
		require.NotEmpty(t, found, "%s has no match for %s", tt.code, tt.pattern)
		for _, m := range found {
			require.Regexp(t, "`"+regexp.QuoteMeta(string(m[1]))+"`", string(page), "%s does not mention %s from %s",
				tt.page, m[1], tt.code)
		}
	}
}

func TestDocs_SnippetsComeFromExamples(t *testing.T) {
	t.Parallel()

	var code strings.Builder
	eachFile(t, []string{".go"}, func(path string, text []byte) {
		name := filepath.Base(path)
		if exampleOf(path) != "" || strings.HasPrefix(name, "example_") && strings.HasSuffix(name, "_test.go") {
			code.Write(text)
		}
	})

	pages, err := filepath.Glob(filepath.FromSlash("docs/*/*.md"))
	require.NoError(t, err)
	found := 0
	for _, page := range pages {
		for _, snippet := range goSnippets(t, page) {
			found++
			require.True(t, strings.Contains(code.String(), snippet), "%s: no example contains\n%s", page, snippet)
		}
	}

	require.Greater(t, found, 5)
}

func goSnippets(t *testing.T, page string) (snippets []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	for _, m := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		snippets = append(snippets, m[1])
	}
	return snippets
}

func TestGodoc_SnippetComesFromExample(t *testing.T) {
	t.Parallel()

	doc, err := os.ReadFile(filepath.FromSlash("worker/doc.go"))
	require.NoError(t, err)

	var example []byte
	for _, name := range []string{"worker/example_test.go", "worker/example_effects_test.go"} {
		text, err := os.ReadFile(filepath.FromSlash(name))
		require.NoError(t, err)
		example = append(example, text...)
	}

	lines := regexp.MustCompile("(?m)^//\t(.*?)( // .*)?$").FindAllStringSubmatch(string(doc), -1)
	require.Greater(t, len(lines), 8)
	for _, line := range lines {
		require.Contains(t, string(example), strings.TrimSpace(line[1]))
	}
}

func TestDocs_ArchitecturePathsExist(t *testing.T) {
	page, err := os.ReadFile("docs/contributing/architecture.md")
	require.NoError(t, err)
	const roots = `\b(worker|cosmosstore|pgstore|internal|testenv|tests|cmd|docs|infra|scripts)`
	paths := regexp.MustCompile(roots+`(/[A-Za-z0-9_.-]*[A-Za-z0-9_])*\b`).FindAllString(string(page), -1)
	require.Greater(t, len(paths), 40)

	for _, path := range paths {
		_, err := os.Stat(path)
		require.NoError(t, err, "listed in docs/contributing/architecture.md")
	}
}
