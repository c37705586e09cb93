//go:build unix

package postgres

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/ulikunitz/xz"
	"golang.org/x/sync/errgroup"
)

func jarOf(t *testing.T, headers ...tar.Header) []byte {
	t.Helper()
	var jar bytes.Buffer
	files := zip.NewWriter(&jar)
	file, err := files.Create("postgres.txz")
	require.NoError(t, err)
	stream, err := xz.NewWriter(file)
	require.NoError(t, err)

	entries := tar.NewWriter(stream)
	for _, h := range headers {
		require.NoError(t, entries.WriteHeader(&h))
	}

	require.NoError(t, entries.Close())
	require.NoError(t, stream.Close())
	require.NoError(t, files.Close())
	return jar.Bytes()
}

// publish serves jar as the archive of the platform "test".
func publish(t *testing.T, jar []byte) (archive, *httptest.Server) {
	mux := http.NewServeMux()
	mux.HandleFunc(fmt.Sprintf("/io/zonky/test/postgres/%s/%s/%[1]s-%[2]s.jar", "embedded-postgres-binaries-test",
		downloadVersion), func(w http.ResponseWriter, _ *http.Request) { w.Write(jar) })

	repository := httptest.NewServer(mux)
	t.Cleanup(repository.Close)
	return archive{platform: "test", sha256: fmt.Sprintf("%x", sha256.Sum256(jar))}, repository
}

func entriesOf(t *testing.T, dir string) []os.DirEntry {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	return entries
}

func TestInstall_CachesOneCopy(t *testing.T) {
	a, repository := publish(t, jarOf(t,
		tar.Header{Name: "bin/postgres", Mode: 0o4777},
		tar.Header{Name: "bin/postmaster", Typeflag: tar.TypeSymlink, Linkname: "postgres"}))
	cache := t.TempDir()

	var installs errgroup.Group
	for range 8 {
		installs.Go(func() error {
			_, err := a.install(t.Context(), repository.URL+"/", cache)
			return err
		})
	}
	require.NoError(t, installs.Wait())
	require.Len(t, entriesOf(t, cache), 1)

	dir, err := a.install(t.Context(), repository.URL+"/gone", cache)
	require.NoError(t, err)
	info, err := os.Stat(filepath.Join(dir, "bin", "postmaster"))
	require.NoError(t, err)
	require.EqualValues(t, 0o700, info.Mode()&^0o055)
}

func TestInstall_RejectsOtherContent(t *testing.T) {
	a, repository := publish(t, jarOf(t, tar.Header{Name: "bin/postgres"}))
	a.sha256 = strings.Repeat("0", 64)
	cache := t.TempDir()

	_, err := a.install(t.Context(), repository.URL, cache)
	require.ErrorContains(t, err, "instead of "+a.sha256)
	require.NotErrorIs(t, err, ErrUnavailable, "it must not pass as a skipped test")
	require.Empty(t, entriesOf(t, cache))
}

func TestInstall_ExplainsFailedDownload(t *testing.T) {
	a, repository := publish(t, nil)
	withPassword := strings.Replace(repository.URL, "//", "//user:secret@", 1)

	for _, mirror := range []string{withPassword + "/gone", withPassword + "/%"} {
		_, err := a.install(t.Context(), mirror, t.TempDir())
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorContains(t, err, mirrorVariable)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestExtract_StaysInDirectory(t *testing.T) {
	outer := t.TempDir()
	dir := filepath.Join(outer, "inner")
	require.NoError(t, os.Mkdir(dir, 0o755))

	for _, h := range []tar.Header{
		{Name: "../file"},
		{Name: filepath.Join(outer, "file")},
		{Name: "../dir", Typeflag: tar.TypeDir},
		{Name: "link", Typeflag: tar.TypeSymlink, Linkname: ".."},
		{Name: "link", Typeflag: tar.TypeSymlink, Linkname: outer},
		{Name: "link", Typeflag: tar.TypeLink, Linkname: "../file"},
	} {
		require.Error(t, extract(jarOf(t, h), dir), h)
		require.Len(t, entriesOf(t, outer), 1)
		require.Empty(t, entriesOf(t, dir))
	}
}
