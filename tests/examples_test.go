package tests

import (
	"go/ast"
	"go/token"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const examplesFolder = "docs/examples/"

// exampleOf returns the name of the example that contains a path, or "".
func exampleOf(file string) string {
	rest, ok := strings.CutPrefix(file, examplesFolder)
	if !ok {
		return ""
	}

	name, _, _ := strings.Cut(rest, "/")
	return name
}

func filesMatching(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := filepath.Glob(filepath.FromSlash(pattern))
		require.NoError(t, err)
		require.NotEmpty(t, found, pattern)

		for _, file := range found {
			files = append(files, filepath.ToSlash(file))
		}
	}
	return files
}

func TestExamples_AreLinkedFromAGuideOrTutorial(t *testing.T) {
	t.Parallel()

	linked := map[string]bool{}
	for _, page := range filesMatching(t, "docs/guides/*.md", "docs/tutorials/*.md") {
		for _, target := range linksOf(t, page) {
			linked[exampleOf(path.Join(path.Dir(page), target))] = true
		}
	}

	index := linksOf(t, examplesFolder+"README.md")
	for _, program := range filesMatching(t, examplesFolder+"*/main.go") {
		folder := path.Dir(program)
		require.True(t, linked[exampleOf(folder)], "link %s from a guide or tutorial, or delete it", folder)
		require.Contains(t, index, path.Base(folder), "add %s to the index of the examples", folder)
	}
}

// Readers copy an example into a module of their own, with its tests.
func TestExamples_NeedOnlyTheirFolderAndPublicPackages(t *testing.T) {
	t.Parallel()

	checked := 0
	eachGoFile(t, func(name string, file *ast.File, _ *token.FileSet) {
		example := exampleOf(name)
		if example == "" {
			return
		}
		checked++

		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			require.NoError(t, err)

			require.NotContains(t, imported+"/", "/internal/", "%s imports an internal package", name)
			require.Contains(t, []string{"", example}, exampleOf(strings.TrimPrefix(imported, module)),
				"%s imports another example", name)
		}

		for _, text := range commentsAndStrings(file, true) {
			require.NotRegexp(t, `\.\./|^"\.\."$`, text, "%s names a path outside its folder", name)
		}
	})

	require.Greater(t, checked, 20)
}
