package pgapp

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A missing term would fall back to the other store's word, in a text that few tests reach.
func TestTerms_CoverEveryMarkedText(t *testing.T) {
	t.Parallel()
	marked, unused := regexp.MustCompile(`\[\[([A-Za-z][^][]*)\]\]`), postgres{}.Terms()

	for _, root := range []string{"..", "../../../internal/deadletter"} {
		require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || strings.HasSuffix(path, "_test.go") {
				return err
			}

			text, err := os.ReadFile(path)
			for _, m := range marked.FindAllStringSubmatch(string(text), -1) {
				require.Contains(t, postgres{}.Terms(), m[1], path)
				delete(unused, m[1])
			}
			return err
		}))
	}

	require.Empty(t, unused)
}
