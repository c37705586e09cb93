package tests

import (
	"go/ast"
	"go/token"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// printedPaths occur in the help and errors of released programs, which cannot follow a move.
var printedPaths = []string{
	"docs/capacity.md",
	"docs/claims.md",
	"docs/emulators.md",
	"docs/existing-containers.md",
	"docs/guides/existing-containers.md",
	"docs/guides/external-calls.md",
	"docs/guides/http.md",
	"docs/guides/outbox.md",
	"docs/input-files.md",
	"docs/operations/capacity.md",
	"docs/operations/upgrade.md",
	"docs/outbox.md",
	"docs/prices.json",
	"docs/reference/cli.md",
	"docs/reference/emulators.md",
	"docs/upgrading.md",
}

func TestDocs_KeepPathsThatReleasesPrint(t *testing.T) {
	t.Parallel()

	for _, path := range printedPaths {
		require.FileExists(t, path, "released programs print this path; leave a page that links to its successor")

		if strings.HasSuffix(path, ".md") {
			require.NotEmpty(t, linksOf(t, path), "%s must link to its successor", path)
		}
	}
}

// docsPath matches a path under docs, with its heading if it has one. A path that continues a URL
// or another path, such as a Cosmos DB resource link, does not match.
var docsPath = regexp.MustCompile(`(?:^|\\[nt]|[^\w/.-])(docs(?:/[\w-]+)+(?:\.\w+)?(?:#[\w-]+)?)`)

// The strings of tests are left out, because some name missing pages on purpose.
func TestDocs_PathsInGoFilesExist(t *testing.T) {
	t.Parallel()

	found := 0
	eachGoFile(t, func(path string, file *ast.File, _ *token.FileSet) {
		for _, text := range commentsAndStrings(file, !strings.HasSuffix(path, "_test.go")) {
			for _, m := range docsPath.FindAllStringSubmatch(text, -1) {
				found++
				problem := linkProblem(t, "README.md", m[1])
				if problem != "" {
					t.Errorf("%s names %s: %s", path, m[1], problem)
				}
			}
		}
	})

	require.Greater(t, found, 10)
}

func commentsAndStrings(file *ast.File, withStrings bool) (texts []string) {
	for _, group := range file.Comments {
		texts = append(texts, group.Text())
	}

	for node := range ast.Preorder(file) {
		literal, ok := node.(*ast.BasicLit)
		if ok && withStrings {
			texts = append(texts, literal.Value)
		}
	}

	return texts
}
