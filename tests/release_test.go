package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const sampleChangelog = `# Changelog

## v0.1.10

Later.

## v0.1.1

One sentence
on two lines, with [a page](docs/a.md#b), [a step](#steps) and [a site](https://example.com/c).

### Steps

- One
  item.
- Another.

` + "```sh\n## kept\nas it is\n```" + `

## v0.1.0

## Earlier
`

func TestReleaseNotes_AreTheSectionOfTheTag(t *testing.T) {
	t.Parallel()

	windows := "\uFEFF" + strings.ReplaceAll(sampleChangelog, "\n", " \r\n")
	for version, changelog := range map[string]string{"v0.1.1": sampleChangelog, "v0.1.1-rc.2": windows} {
		notes, err := releaseNotes(t, version, changelog)
		require.NoError(t, err, notes)

		module := strings.Fields(readText(t, "go.mod"))[1]
		files := "https://" + module + "/blob/" + version
		require.Equal(t, "One sentence on two lines, with [a page]("+files+"/docs/a.md#b), [a step]("+files+
			"/CHANGELOG.md#steps) and [a site](https://example.com/c).\n\n### Steps\n\n- One item.\n- Another.\n\n"+
			"```sh\n## kept\nas it is\n```\n", notes)
	}
}

func TestReleaseNotes_RefuseWhatCannotBePublished(t *testing.T) {
	t.Parallel()

	changelog := sampleChangelog + "## v0.3.0\n\n" + strings.Repeat("Word after word.\n", 8000)
	for version, want := range map[string]string{
		"v0.2.0":      "Write them under the heading '## v0.2.0'",
		"v0.1.0-rc.1": "Write them under the heading '## v0.1.0'",
		"v0.3.0":      "GitHub accepts 125000",
		"0.1.1":       "must have the form",
		"v0.1.1-rc1":  "must have the form",
		"v0.01.1":     "must have the form",
		"":            "must have the form",
	} {
		out, err := releaseNotes(t, version, changelog)
		require.Error(t, err, version)
		require.Contains(t, out, want, version)
	}
}

func TestChangelog_BeginsWithReleaseThatHasNotes(t *testing.T) {
	t.Parallel()

	changelog := readText(t, "CHANGELOG.md")
	first := regexp.MustCompile(`(?m)^## (.*)$`).FindStringSubmatch(changelog)
	require.NotNil(t, first)

	notes, err := releaseNotes(t, first[1], changelog)
	require.NoError(t, err, notes)
}

// A failure after the push would leave an image without a release.
func TestRelease_PushesLast(t *testing.T) {
	t.Parallel()

	before, after, found := strings.Cut(readText(t, ".github/workflows/release.yml"), "push: true")
	require.True(t, found)

	for _, step := range []string{"release-notes.sh", "make release-build", "push: false", "sign-blob", "--draft "} {
		require.Contains(t, before, step)
	}
	require.Equal(t, []string{"- run: cosign sign", "- run: gh release"},
		regexp.MustCompile(`- (uses:|run: \w+ \w+)`).FindAllString(after, -1))
}

// releaseNotes returns the output of the script for a changelog with the given text.
func releaseNotes(t *testing.T, version, changelog string) (string, error) {
	t.Helper()

	path := filepath.Join(t.TempDir(), "CHANGELOG.md")
	require.NoError(t, os.WriteFile(path, []byte(changelog), 0o600))

	out, err := exec.CommandContext(t.Context(), "bash", "scripts/release-notes.sh", version, path).CombinedOutput()
	return string(out), err
}
