package postgres

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

const (
	mirrorVariable  = "POSTGRES_TEST_MIRROR"
	mavenCentral    = "https://repo.maven.apache.org/maven2"
	downloadTimeout = 5 * time.Minute
	maxDownload     = 100 << 20
)

// An archive is a build of PostgreSQL that the project embedded-postgres-binaries publishes.
type archive struct{ platform, sha256 string }

// downloadVersion must be published for every platform. To change it, download each archive and
// compare its SHA-256 with the published one.
const downloadVersion = "18.4.0"

var archives = map[string]archive{
	"linux/amd64":  {"linux-amd64", "401d4e69baba9072d3772607710df0d47b39a7632c6b01b2a5f5d85a9514e212"},
	"linux/arm64":  {"linux-arm64v8", "a9ec284923b9a7d2db41509bfb88c3d0eeb9f4aa5e2b29ea0aac5e8dbaf4c335"},
	"darwin/amd64": {"darwin-amd64", "68381ed1488edd337345c6c4bc6ae0c823832a4dd7af8b04656ee5c218c291b5"},
	"darwin/arm64": {"darwin-arm64v8", "ab698c4486a795d2aa8a158b3a41e1201a77e7ff72a6255094cd5900080853c2"},
}

// download returns the directory of the downloaded build. Without a cache directory it uses
// scratch.
func download(ctx context.Context, scratch string) (string, error) {
	a, ok := archives[runtime.GOOS+"/"+runtime.GOARCH]
	if !ok {
		return "", unavailable(fmt.Errorf("there is no download for %s/%s", runtime.GOOS, runtime.GOARCH))
	}

	cache, err := os.UserCacheDir()
	cache = filepath.Join(cache, "orderworker")
	if err != nil || os.MkdirAll(cache, 0o755) != nil {
		cache = scratch
	}

	dir, err := a.install(ctx, cmp.Or(os.Getenv(mirrorVariable), mavenCentral), cache)
	if err != nil {
		return "", err
	}

	if majorVersion(ctx, filepath.Join(dir, "bin")) == 0 {
		return "", unavailable(fmt.Errorf("the download in %s is damaged or does not run here. On Linux it needs "+
			"glibc and libstdc++", dir))
	}
	return dir, nil
}

func unavailable(cause error) error {
	return fmt.Errorf("PostgreSQL is %w: %w. Install version %d or later", ErrUnavailable, cause, minVersion)
}

// install puts the build into a directory of cache, unless it is there. The directory appears
// complete or not at all, so concurrent processes need no lock.
func (a archive) install(ctx context.Context, repository, cache string) (string, error) {
	dir := filepath.Join(cache, "postgres-"+downloadVersion+"-"+a.platform)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}

	name := "embedded-postgres-binaries-" + a.platform
	jar, err := fetch(ctx, fmt.Sprintf("%s/io/zonky/test/postgres/%s/%s/%[2]s-%[3]s.jar",
		strings.TrimSuffix(repository, "/"), name, downloadVersion))
	if err != nil {
		return "", unavailable(fmt.Errorf("the download failed (%s can name a mirror of Maven Central): %w",
			mirrorVariable, err))
	}

	if sum := fmt.Sprintf("%x", sha256.Sum256(jar)); sum != a.sha256 {
		return "", fmt.Errorf("the download of %s has the SHA-256 %s instead of %s. Check %s and any proxy, or "+
			"install PostgreSQL", name, sum, a.sha256, mirrorVariable)
	}

	partial, err := os.MkdirTemp(cache, "partial-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(partial) }()

	if err := extract(jar, partial); err != nil {
		return "", fmt.Errorf("extract %s: %w", name, err)
	}

	// If the directory exists by now, another process was faster.
	if err := os.Rename(partial, dir); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return dir, nil
}

func fetch(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil { // it may quote a password
		return nil, errors.New("the mirror is not a URL")
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", request.URL.Redacted(), response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxDownload))
}
