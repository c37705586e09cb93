package tests

import (
	"go/ast"
	"go/token"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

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
