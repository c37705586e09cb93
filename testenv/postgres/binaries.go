package postgres

import (
	"context"
	"errors"
	"fmt"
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

// findBinaries returns the directory of initdb and postgres.
func findBinaries(ctx context.Context) (string, error) {
	if dir := installed(ctx); dir != "" {
		return dir, nil
	}
	return "", fmt.Errorf("PostgreSQL is %w: install version %d or later", ErrUnavailable, minVersion)
}

// installed returns the directory of the server on the PATH, or else of the newest one, or "".
func installed(ctx context.Context) string {
	if path, err := exec.LookPath("postgres"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil && majorVersion(ctx, filepath.Dir(path)) >= minVersion {
			return filepath.Dir(path)
		}
	}

	best, newest := "", minVersion-1
	for _, pattern := range installDirs {
		dirs, _ := filepath.Glob(pattern) // the patterns are valid
		for _, dir := range dirs {
			if version := majorVersion(ctx, dir); version > newest {
				best, newest = dir, version
			}
		}
	}
	return best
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
