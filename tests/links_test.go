package tests

import (
	"encoding/xml"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	fences   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan = regexp.MustCompile("`[^`\n]*`")
	links    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headings = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// External links are not checked.
func TestLinks_Resolve(t *testing.T) {
	t.Parallel()

	found := 0
	require.NoError(t, filepath.WalkDir(".", func(page string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && slices.Contains([]string{".git", "bin", "dist"}, d.Name()) {
			return orSkip(err)
		}

		if filepath.Ext(page) != ".md" {
			return nil
		}

		for _, target := range linksOf(t, page) {
			found++
			require.Empty(t, linkProblem(t, page, target), "%s links to %s", page, target)
		}
		return nil
	}))

	require.Greater(t, found, 40)
}

func TestLinks_DetectBrokenTargets(t *testing.T) {
	t.Parallel()

	for target, want := range map[string]string{
		"docs/operations/upgrade.md":               "",
		"docs/operations/upgrade.md#compatibility": "",
		"https://example.com/none":                 "",
		"docs":                                     "",
		"docs/none.md":                             "no such file",
		"docs/operations/upgrade.md#none":          "no such heading",
	} {
		require.Equal(t, want, linkProblem(t, "README.md", target), target)
	}
}

func TestIndex_LinksEveryPage(t *testing.T) {
	t.Parallel()

	links := linksOf(t, "docs/README.md")
	for _, page := range filesMatching(t, "docs/*/*.md") {
		require.Contains(t, links, strings.TrimPrefix(page, "docs/"), "add the page to docs/README.md")
	}
}

func TestSite_ListsEveryPage(t *testing.T) {
	t.Parallel()

	config, err := os.ReadFile(filepath.FromSlash("site/zensical.toml"))
	require.NoError(t, err)
	var want, got []string
	for _, pattern := range []string{"docs/*/*.md", "docs/examples/*/main.go"} {
		files, err := filepath.Glob(filepath.FromSlash(pattern))
		require.NoError(t, err)
		for _, f := range files {
			page := strings.TrimPrefix(filepath.ToSlash(f), "docs/")
			want = append(want, strings.TrimSuffix(strings.TrimSuffix(page, "/main.go"), ".md")+".md")
		}
	}

	for _, m := range regexp.MustCompile(`"([A-Za-z/-]+\.md)"`).FindAllSubmatch(config, -1) {
		if page := string(m[1]); !slices.Contains([]string{
			"index.md", "changelog.md", "security.md", "contributing.md",
		}, page) {
			got = append(got, page)
		}
	}

	require.ElementsMatch(t, want, got, "the navigation in site/zensical.toml must match docs/")
}

func TestDiagrams_AreAccessibleAndSelfContained(t *testing.T) {
	t.Parallel()

	drawings, err := filepath.Glob(filepath.FromSlash("docs/images/*.svg"))
	require.NoError(t, err)
	require.NotEmpty(t, drawings)

	for _, path := range drawings {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		var svg struct {
			Title string `xml:"title"`
			Desc  string `xml:"desc"`
		}

		require.NoError(t, xml.Unmarshal(text, &svg), path)
		require.NotEmpty(t, svg.Title, path)
		require.Greater(t, len(svg.Desc), 100, "%s: the description is too short for screen readers", path)
		require.NotRegexp(t, `href|url\(http|<script|<image`, string(text), path)
	}
}

func orSkip(err error) error {
	if err != nil {
		return err
	}
	return filepath.SkipDir
}

func linksOf(t *testing.T, page string) (targets []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)

	prose := codeSpan.ReplaceAllString(fences.ReplaceAllString(string(text), ""), "")
	for _, m := range links.FindAllStringSubmatch(prose, -1) {
		targets = append(targets, m[1])
	}
	return targets
}

// linkProblem returns why a link is broken, or "" if it resolves.
func linkProblem(t *testing.T, page, target string) string {
	t.Helper()
	if strings.Contains(target, "://") || strings.HasPrefix(target, "mailto:") {
		return ""
	}

	file, anchor, _ := strings.Cut(target, "#")
	path := page
	if file != "" {
		path = filepath.Join(filepath.Dir(page), filepath.FromSlash(file))
	}

	if _, err := os.Stat(path); err != nil {
		return "no such file"
	}

	if anchor != "" && filepath.Ext(path) == ".md" && !anchorsOf(t, path)[anchor] {
		return "no such heading"
	}

	return ""
}

// anchorsOf derives heading anchors as GitHub does: lower case, no punctuation, dashes for spaces.
func anchorsOf(t *testing.T, path string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)

	anchors, times := map[string]bool{}, map[string]int{}
	for _, m := range headings.FindAllStringSubmatch(fences.ReplaceAllString(string(text), ""), -1) {
		slug := strings.ReplaceAll(notSlug.ReplaceAllString(strings.ToLower(strings.TrimSpace(m[1])), ""), " ", "-")
		times[slug]++
		if times[slug] > 1 {
			slug = fmt.Sprintf("%s-%d", slug, times[slug]-1)
		}
		anchors[slug] = true
	}

	return anchors
}
