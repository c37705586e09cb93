package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

// ErrUnavailable means that a program is not installed and cannot be downloaded.
var ErrUnavailable = errors.New("not available")

// minVersion is the first major version with pg_backup_start, which a standby needs.
const minVersion = 15

// installDirs are the patterns of the directories that packages keep off the PATH.
var installDirs = []string{
	"/usr/lib/postgresql/*/bin",
	"/usr/pgsql-*/bin",
	"/usr/local/pgsql/bin",
	"/opt/homebrew/opt/postgresql*/bin",
	"/usr/local/opt/postgresql*/bin",
	"/opt/local/lib/postgresql*/bin",
	"/Applications/Postgres.app/Contents/Versions/*/bin",
	"/Library/PostgreSQL/*/bin",
}

// binVariable names the directory of the programs to use, or is "download".
const binVariable = "POSTGRES_TEST_BIN"

// findBinaries returns the directory of initdb and postgres.
func (w *workspace) findBinaries(ctx context.Context) (string, error) {
	switch chosen := os.Getenv(binVariable); chosen {
	case "":
		if dir := w.installed(ctx); dir != "" {
			return dir, nil
		}
	case "download":
	default:
		dir, err := filepath.Abs(chosen)
		if err != nil || w.usableVersion(ctx, dir) == 0 {
			return "", fmt.Errorf(`%s is %q: use "download", or a directory with initdb and postgres of version %d or `+
				"later. Under root, it must be open to all users", binVariable, chosen, minVersion)
		}
		return dir, nil
	}

	dir, err := download(ctx, w.dir)
	if err != nil || w.user == nil {
		return filepath.Join(dir, "bin"), err
	}

	// The cache is in root's home, which the servers' user cannot enter.
	copied := filepath.Join(w.dir, "programs")
	return filepath.Join(copied, "bin"), w.copyTree(dir, copied, nil)
}

// installed returns the directory of the server on the PATH, or else of the newest one, or "".
func (w *workspace) installed(ctx context.Context) string {
	if path, err := exec.LookPath("postgres"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil && w.usableVersion(ctx, filepath.Dir(path)) > 0 {
			return filepath.Dir(path)
		}
	}

	best, newest := "", 0
	for _, pattern := range installDirs {
		dirs, _ := filepath.Glob(pattern) // the patterns are valid
		for _, dir := range dirs {
			if version := w.usableVersion(ctx, dir); version > newest {
				best, newest = dir, version
			}
		}
	}
	return best
}

// usableVersion returns the version of the server in dir, or 0 if it is too old or out of reach.
func (w *workspace) usableVersion(ctx context.Context, dir string) int {
	if version := majorVersion(ctx, dir); version >= minVersion && w.canEnter(dir) {
		return version
	}
	return 0
}

var versionLine = regexp.MustCompile(`\(PostgreSQL\) (\d+)`)

// majorVersion returns the version of the server in dir, or 0 if it has none that runs.
func majorVersion(ctx context.Context, dir string) int {
	if _, err := exec.LookPath(filepath.Join(dir, "initdb")); err != nil {
		return 0
	}

	out, _ := exec.CommandContext(ctx, filepath.Join(dir, "postgres"), "--version").Output()
	match := versionLine.FindSubmatch(out)
	if match == nil {
		return 0
	}

	version, _ := strconv.Atoi(string(match[1]))
	return version
}
