package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxRun is the timeout for one suite.
const maxRun = 5 * time.Minute

// suiteResult holds the outcomes of one suite.
type suiteResult struct {
	title   string
	results map[string]string
	known   map[string]string
}

// subject is an emulator under test.
type subject interface {
	// prepare copies the tests to dir and builds them.
	prepare(ctx context.Context, dir string) (*suite, error)
	// environ returns the tests' environment variables.
	environ() []string
	refusals() []string
	close() error
}

// measure runs one upstream suite against its subject. The results are empty if no test matches the
// pattern.
func measure(
	ctx context.Context,
	s settings,
	title string,
	known map[string]string,
	open func(context.Context) (subject, error),
	out io.Writer,
) (m suiteResult, err error) {
	m = suiteResult{title: title, known: known}
	dir, err := os.MkdirTemp("", "conformance-")
	if err != nil {
		return m, fmt.Errorf("creating a temporary directory: %w", err)
	}
	defer func() { err = errors.Join(err, removeAll(dir)) }()

	subject, err := open(ctx)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, subject.close()) }()

	suite, err := subject.prepare(ctx, dir)
	if err != nil {
		return m, err
	}
	if s.pattern != "" {
		chosen, err := regexp.Compile(s.pattern)
		if err != nil {
			return m, fmt.Errorf("-run: %w", err)
		}
		suite.tests = slices.DeleteFunc(suite.tests, func(name string) bool { return !chosen.MatchString(name) })
	}

	if len(suite.tests) == 0 {
		return m, nil
	}

	output, err := suite.run(ctx, subject.environ())
	if err != nil {
		return m, err
	}

	m.results = outcomes(suite.tests, output)
	if s.verbose ||
		slices.ContainsFunc(
			suite.tests,
			func(name string) bool { return m.results[name] == failed && known[name] == "" },
		) {
		fmt.Fprintf(out, "%s\n", output)
	}

	for _, r := range subject.refusals() {
		fmt.Fprintln(out, "not implemented:", r)
	}

	return m, nil
}

// run executes the tests and returns their output. Test failures are not errors.
func (s *suite) run(ctx context.Context, environ []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, maxRun)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.binary, "-test.v", "-test.count=1", "-test.run",
		"^("+strings.Join(s.tests, "|")+")$")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), environ...)
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && (!exited || ctx.Err() != nil) {
		return nil, fmt.Errorf("running the upstream tests: %w\n%s", errors.Join(err, ctx.Err()), output.Bytes())
	}
	return output.Bytes(), nil
}

// removeAll removes a copy of the module cache, whose directories are read-only.
func removeAll(dir string) error { return errors.Join(writable(dir), os.RemoveAll(dir)) }

// writable lets files be added to a copy of a module.
func writable(dir string) error {
	return filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			return os.Chmod(path, 0o755)
		}
		return err
	})
}
