//go:build compat

package compat

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	examplesName  = "examples.zip"
	examplesDir   = "docs/examples"
	productModule = "github.com/orderworker/orderworker"
	userModule    = "example.com/copied"
)

var selectedExamples = flag.String("examples", "", "test only the released examples that match this regexp")

// The test is not parallel, because linking would starve the workers of the other tests.
func TestCompat_ReleasedExamplesPassTheirTests(t *testing.T) {
	t.Setenv("GOWORK", "off")

	selected, err := regexp.Compile(*selectedExamples)
	require.NoError(t, err)

	archives, err := filepath.Glob(filepath.Join("testdata", "*", examplesName))
	require.NoError(t, err)
	require.NotEmpty(t, archives)

	// Linking takes most of the time, so an example that several releases share runs once.
	tested := map[string]bool{}

	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			dir := copyExamples(t, archive)
			examples, err := os.ReadDir(filepath.Join(dir, examplesDir))
			require.NoError(t, err)

			var packages []string
			for _, example := range examples {
				if !example.IsDir() || !selected.MatchString(example.Name()) {
					continue
				}

				name := path.Join(examplesDir, example.Name())
				sum := digest(t, filesUnder(t, os.DirFS(dir), name))
				if !tested[sum] {
					packages = append(packages, "./"+name+"/...")
				}
				tested[sum] = true
			}
			if len(packages) == 0 {
				t.Skip("no selected example differs from those of the other releases")
			}

			command := []string{"-C", dir, "test", "-vet=off", "-short", "-count=1", "-ldflags=-s -w"}
			tool(t, "go", append(command, packages...)...)
		})
	}
}

// copyExamples unpacks a release's examples into a user's module, which requires the working tree.
func copyExamples(t *testing.T, archive string) string {
	source, err := zip.OpenReader(archive)
	require.NoError(t, err)
	defer func() { require.NoError(t, source.Close()) }()

	product, err := filepath.Abs(string(current))
	require.NoError(t, err)

	// The product's requirements are in the module cache already, so no network is needed.
	files := filesUnder(t, source, ".")
	files["go.mod"] = read(t, product, "go.mod")
	files["go.sum"] = read(t, product, "go.sum")

	// An example with several packages must import the copies, and not those of the working tree.
	imports := strings.NewReplacer(`"`+productModule+"/"+examplesDir, `"`+userModule+"/"+examplesDir)

	dir := t.TempDir()
	for name, text := range files {
		target := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(target), 0o755))
		require.NoError(t, os.WriteFile(target, []byte(imports.Replace(text)), 0o644))
	}

	tool(t, "go", "-C", dir, "mod", "edit", "-module", userModule,
		"-require", productModule+"@v0.0.0", "-replace", productModule+"="+product)
	return dir
}

// recordExamples stores the examples of a release, unless its baseline has them.
func recordExamples(t *testing.T, release, archive string) {
	if _, err := os.Stat(archive); err == nil {
		return
	}

	source := os.DirFS(string(extract(t, release)))
	files := filesUnder(t, source, examplesDir)
	internalImport := regexp.MustCompile(`"` + regexp.QuoteMeta(productModule) + `/(\w+/)*internal[/"]`)
	outsideFile := regexp.MustCompile(`os\.ReadFile\("(\.\./[^"]+)"\)`)

	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}

		// Go lets no other module compile such a file, so no user has a copy of it.
		if internalImport.MatchString(files[name]) {
			t.Logf("left out %s, which imports an internal package", name)
			delete(files, name)
			continue
		}

		// A test may take its cases from a guide, which must be that of its release.
		for _, match := range outsideFile.FindAllStringSubmatch(files[name], -1) {
			maps.Copy(files, filesUnder(t, source, path.Join(path.Dir(name), match[1])))
		}
	}

	require.NoError(t, os.WriteFile(archive, zipped(t, files), 0o644))
}

// filesUnder returns the text of each file at or below root, by path.
func filesUnder(t *testing.T, source fs.FS, root string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(source, root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		text, err := fs.ReadFile(source, name)
		files[name] = string(text)
		return err
	}))
	return files
}

// zipped sorts the files and stores no times, so the same files give the same archive.
func zipped(t *testing.T, files map[string]string) []byte {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)

	for _, name := range slices.Sorted(maps.Keys(files)) {
		file, err := archive.Create(name)
		require.NoError(t, err)

		_, err = file.Write([]byte(files[name]))
		require.NoError(t, err)
	}

	require.NoError(t, archive.Close())
	return out.Bytes()
}

func digest(t *testing.T, files map[string]string) string {
	return fmt.Sprintf("%x", sha256.Sum256(zipped(t, files)))
}
