package bench_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/bench/profile"
)

// The budgets of a whole program, in KiB. A figure may differ from its budget by programMargin in
// either direction, so that a saving cannot hide a later loss.
const (
	startBudget = 5460 // allocated until the program is ready
	idleBudget  = 1775 // the live heap when it is ready and has no messages

	programMargin = 0.15
)

// A cost per message cannot show a fixed cost, such as a package's initialiser. The program is a
// process of its own, which keeps the emulators' memory out of its figures.
func TestBudget_HoldsForStartAndIdleProgram(t *testing.T) {
	r := &trial{env: newEnv(t, network{programs: buildWorker(t)}, false), workload: workloadNamed(t, "create")}
	defer r.close()

	heap := r.idleHeap()
	start := heap.Allocated >> 10
	idle := heap.Live >> 10
	t.Logf("start: %d KiB, idle: %d KiB", start, idle)

	const advice = "The program %s %d KiB, and %s is %d. GODEBUG=inittrace=1 shows what each package allocates. " +
		"If the change is intended, put the figure into budget_program_test.go."
	assert.InEpsilon(t, startBudget, start, programMargin, advice, "starts with", start, "startBudget", startBudget)
	assert.InEpsilon(t, idleBudget, idle, programMargin, advice, "idles with", idle, "idleBudget", idleBudget)
}

// buildWorker builds the benchmark's worker and returns its directory. The race detector changes
// what is allocated, so it is off even if GOFLAGS asks for it.
func buildWorker(t *testing.T) string {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "build", "-race=false", "-buildvcs=false", "-ldflags=-s", "-o", dir,
		"../../internal/fixture/bench/cmd/worker")

	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

// idleHeap starts the benchmark's worker on an empty queue, and returns its heap once it is ready.
func (r *trial) idleHeap() profile.Heap {
	t := r.t

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	cmd := exec.CommandContext(ctx, filepath.Join(r.network.programs, "worker"), "run")
	cmd.Stderr = os.Stderr
	// The runtime and each sync.Pool keep memory per core.
	cmd.Env = append(r.variables(), profile.HeapVariable+"=1", "GOMAXPROCS=1")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)

	require.NoError(t, cmd.Start())
	defer func() {
		cancel()
		_ = cmd.Wait() // reports only that the process was killed
	}()

	// The report is a line among those of the log.
	var line struct {
		Address string // of the health endpoints
		profile.Heap
	}
	lines := json.NewDecoder(out)
	for line.Address == "" {
		require.NoError(t, lines.Decode(&line), "the program did not serve its health endpoints")
	}

	awaitReady(ctx, t, line.Address)
	require.NoError(t, in.Close())

	for line.Live == 0 {
		require.NoError(t, lines.Decode(&line), "the program did not report its heap")
	}
	return line.Heap
}

// awaitReady probes a program until it is ready. Each probe makes the program allocate, so the
// pauses double: a start that takes ten times as long gets only three or four more probes.
func awaitReady(ctx context.Context, t *testing.T, address string) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/readyz", nil)
	require.NoError(t, err)
	request.Close = true // an open connection would hold buffers

	for pause := 50 * time.Millisecond; ; pause *= 2 {
		time.Sleep(pause)

		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err, "the program did not become ready")
		require.NoError(t, response.Body.Close())

		if response.StatusCode == http.StatusOK {
			return
		}
	}
}
