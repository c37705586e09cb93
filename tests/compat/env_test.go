//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
)

// A version is the root of a source tree whose programs are built into bin.
type version string

const current version = "../.."

// releases returns the names of the baselines, which are also git revisions.
func releases(t *testing.T) []string {
	entries, err := os.ReadDir("testdata")
	require.NoError(t, err)
	require.NotEmpty(t, entries)

	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

func read(t *testing.T, path ...string) string {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

func decode[T any](t *testing.T, text string) T {
	var v T
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

func tool(t *testing.T, name string, args ...string) {
	out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
	require.NoError(t, err, "%s %v: %s", name, args, out)
}

// checkOut builds a revision from the git history.
func checkOut(t *testing.T, revision string) version {
	v := extract(t, revision)
	tool(t, "go", "-C", string(v), "build", "-o", "bin/", "./cmd/...")
	return v
}

func extract(t *testing.T, revision string) version {
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	tool(t, "git", "-C", string(current), "archive", "-o", archive, revision)
	tool(t, "tar", "-xf", archive, "-C", dir)
	return version(dir)
}

// buildProgram builds the source of a main package against a tree, in place of its orderworker.
func buildProgram(t *testing.T, tree version, source string) version {
	dir := t.TempDir()
	file := filepath.Join(dir, "main.go")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))

	binary := filepath.Join(dir, "bin", "orderworker")
	tool(t, "go", "-C", string(tree), "build", "-tags", "compat", "-o", binary, file)
	return version(dir)
}

// command prepares a program that inherits no variables, so it cannot reach a real service.
func (v version) command(t *testing.T, environ []string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), filepath.Join(string(v), "bin", words[0]), words[1:]...)
	cmd.Env = append([]string{}, environ...)
	return cmd
}

// A deployment is one version of orderworker, with its settings, on a queue of the emulators.
type deployment struct {
	*testenv.Env
	t        *testing.T
	version  version
	queue    string
	settings []string
}

// deploy starts emulators that have the queue review and one queue per setup.
func deploy(t *testing.T, v version) deployment {
	queues := `{"Name":"review","Properties":{"LockDuration":"PT10S"}}`
	for _, s := range setups {
		queues += fmt.Sprintf(`,{"Name":%q,"Properties":{"LockDuration":"PT10S"}}`, s.queue)
	}

	config := `{"UserConfig":{"Namespaces":[{"Queues":[` + queues + `]}]}}`
	env, err := testenv.New(testenv.Options{Config: strings.NewReader(config)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, env.Close()) })

	_, err = env.Serve(t.Context(), testenv.Addresses{})
	require.NoError(t, err)
	return deployment{Env: env, t: t, version: v, queue: "review"}
}

func (d deployment) on(queue string, settings ...string) deployment {
	d.queue = queue
	d.settings = settings
	return d
}

func (d deployment) upgraded() deployment {
	d.version = current
	return d
}

func (d deployment) command(args ...string) *exec.Cmd {
	environ := slices.Concat(d.Environ(), d.settings,
		[]string{"WORKER_HEALTH_ADDRESS=off", "SERVICEBUS_QUEUE=" + d.queue})
	return d.version.command(d.t, environ, append([]string{"orderworker"}, args...)...)
}

// run returns the output of a command, which must succeed or report findings with exit code 3.
func (d deployment) run(stdin, words string, paths ...string) string {
	var stderr bytes.Buffer
	cmd := d.command(append(strings.Fields(words), paths...)...)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	require.Contains(d.t, []int{0, 3}, cmd.ProcessState.ExitCode(), "%s: %v\n%s%s", words, err, out, &stderr)
	return string(out)
}

// start runs a worker. The result stops it and returns its log.
func (d deployment) start() (stop func() string) {
	var log bytes.Buffer
	cmd := d.command("run")
	cmd.Stdout = &log
	cmd.Stderr = &log
	require.NoError(d.t, cmd.Start())

	stop = sync.OnceValue(func() string {
		cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			d.t.Errorf("worker on %s: %v\n%s", d.queue, err, &log)
		}
		return log.String()
	})

	d.t.Cleanup(func() { stop() })
	return stop
}

func (d deployment) drain() {
	require.Eventually(d.t, func() bool {
		counts, err := d.Broker.Counts(d.queue)
		return err == nil && counts.Active+counts.Locked == 0
	}, time.Minute, 5*time.Millisecond, "queue %s was not drained", d.queue)
}

// process runs a worker until it has settled the messages, and returns its log.
func (d deployment) process(messages string) string {
	d.run(messages, "send")
	stop := d.start()
	d.drain()
	return stop()
}

// deadLetterReasons counts the dead letters by reason code.
func (d deployment) deadLetterReasons() map[string]int {
	counts := map[string]int{}
	for _, l := range decode[[]struct{ Reason string }](d.t, d.run("", "deadletter list -o json")) {
		counts[l.Reason]++
	}
	return counts
}

// orders returns the ETag of each order and order line, by id.
func (d deployment) orders() map[string]string {
	etags := map[string]string{}
	for _, doc := range d.Account.Documents(d.Database, d.Container) {
		if kind := decode[struct{ Type string }](d.t, doc.Body).Type; kind == "order" || kind == "line" {
			etags[doc.ID] = doc.ETag
		}
	}
	return etags
}
