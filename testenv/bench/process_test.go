package bench_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/bench/loop"
	"github.com/orderworker/orderworker/internal/fixture/bench/profile"
)

// usage is what the processes of a consumer have used.
type usage struct {
	cpu    time.Duration // from start to exit
	memory float64       // the highest peak resident set, in MiB
}

// buildPrograms builds the consumers and returns their directory.
func buildPrograms(t *testing.T) string {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", dir,
		"../../cmd/orderworker", "../../internal/fixture/bench/cmd/...")

	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

// program returns the name of the executable for one side of w.
func (w workload) program(s side) string {
	switch {
	case s == loopSide && w.postgres:
		return "pgloop"
	case s == loopSide:
		return "loop"
	case w.handler == "create" && *profiles == "": // the shipped program cannot profile itself
		return "orderworker"
	}
	return "worker"
}

// variables returns the whole environment of a consumer. Every other setting has its default.
func (r *trial) variables() []string {
	w := r.workload

	var env []string
	set := func(wanted bool, name string, value any) {
		if wanted {
			env = append(env, fmt.Sprint(name, "=", value))
		}
	}

	set(true, "SERVICEBUS_CONNECTION_STRING", r.Broker.ConnectionString(r.addr.AMQP))
	if w.postgres {
		set(true, "POSTGRES_URL", r.database.url())
		set(true, "POSTGRES_MAX_CONNECTIONS", poolSize)
	} else {
		set(true, "COSMOS_ENDPOINT", "http://"+r.addr.Cosmos)
		set(true, "COSMOS_KEY", r.Account.Key())
		set(true, "COSMOS_DATABASE", r.Database)
		set(true, "COSMOS_CONTAINER", r.Container)
	}

	set(true, loop.ConfigVariable, string(encode(w.loopConfig())))
	set(true, "BENCH_HANDLER", w.handler)
	set(true, "BENCH_OUTGOING", w.outgoing)

	set(true, "WORKER_HEALTH_ADDRESS", "127.0.0.1:0")
	set(true, "WORKER_CONCURRENCY", w.concurrency)
	set(w.sessionLength > 0, "SERVICEBUS_SESSIONS", true)
	set(w.target != noEntity, "WORKER_PARTITION", entityPartition)
	set(w.groupCommit, "WORKER_GROUP_COMMIT", true)
	set(w.logged, "WORKER_LOG_FORMAT", "text")
	set(w.outgoing > 0, "WORKER_DESTINATIONS", destination)
	set(w.relay, "WORKER_OUTBOX_EVERY", sweepEvery)
	set(w.relay, "WORKER_OUTBOX_AFTER", sweepAfter)
	return env
}

// startProcess starts one replica. Its log goes to a file, and its errors to standard error.
func (r *trial) startProcess(s side) (stop func() usage) {
	t := r.t

	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()

	cmd := exec.CommandContext(t.Context(), filepath.Join(r.network.programs, r.workload.program(s)), "run")
	cmd.Stdout = log
	cmd.Stderr = os.Stderr
	cmd.Env = r.variables()
	if *profiles != "" {
		name := fmt.Sprintf("%s-%s-%d.cpu", s, r.workload.name, time.Now().UnixNano())
		cmd.Env = append(cmd.Env, profile.Variable+"="+filepath.Join(*profiles, name))
	}
	require.NoError(t, cmd.Start())

	exited := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		if err != nil {
			r.crashed.Store(true)
		}
		exited <- err
	}()

	return func() usage {
		memory := peakMemory(cmd.Process.Pid)
		_ = cmd.Process.Signal(os.Interrupt) // fails only if the process has exited

		err := <-exited
		if err != nil || t.Failed() {
			lines, _ := os.ReadFile(log.Name())
			t.Fatalf("%s: %v; its log ends with:\n%s", s, cmd.ProcessState, lines[max(0, len(lines)-4096):])
		}
		return usage{cpu: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), memory: memory}
	}
}

// peakMemory returns the peak resident set of a running process in MiB, or 0 except on Linux. The
// figure that Wait returns would include the memory of the parent at the time of the fork.
func peakMemory(pid int) float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	match := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	if match == nil {
		return 0
	}

	kib, _ := strconv.ParseFloat(string(match[1]), 64) // only digits
	return kib / 1024
}
