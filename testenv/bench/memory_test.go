package bench_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/fixture/bench/handlers"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

// emulatorVariable makes the test binary serve the emulators, which keeps their memory out of the
// parent's measurement.
const emulatorVariable = "BENCH_EMULATORS"

const (
	memoryMessages = 200_000
	// memoryKeys is the number of distinct orders. The rest are duplicates, which bounds the
	// emulator's memory.
	memoryKeys    = 40_000
	memoryBacklog = 2_000
	memorySamples = 4

	// These limits on the live heap include the SDK clients.
	maxHeapMiB   = 64.0
	maxGrowthMiB = 4.0
)

func TestMain(m *testing.M) {
	if os.Getenv(emulatorVariable) == "" {
		os.Exit(m.Run())
	}
	if err := serveEmulators(os.Stdout, os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type endpoints struct{ ConnectionString, Cosmos, Key string }

// serveEmulators writes its endpoints to out and feeds the queue. It returns when in is closed.
func serveEmulators(out io.Writer, in io.Reader) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, in)
		cancel()
	}()

	e, err := testenv.New(testenv.Options{
		History: history.NewBounded(100),
		Adjust:  func(q *servicebus.Queue) { q.RequiresDuplicateDetection = false },
	})
	if err != nil {
		return err
	}

	addr, err := e.Serve(ctx, testenv.Addresses{})
	if err != nil {
		return err
	}

	at := endpoints{e.Broker.ConnectionString(addr.AMQP), "http://" + addr.Cosmos, e.Account.Key()}
	fmt.Fprintf(out, "%s\n", encode(at))
	return feed(ctx, e.Broker, out)
}

// feed tops up the queue until ctx ends, and writes the number of settled messages to out whenever
// a sample is due.
func feed(ctx context.Context, broker *servicebus.Broker, out io.Writer) error {
	const interval = memoryMessages / memorySamples
	body := string(content(1000))

	for sent, due := 0, interval; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		counts, err := broker.Counts(source)
		if err != nil {
			return err
		}
		if counts.DeadLettered > 0 {
			return errors.New("the worker dead-lettered a message")
		}

		settled := sent - counts.Active - counts.Locked
		for ; sent < min(memoryMessages, settled+memoryBacklog); sent++ {
			if _, err := broker.Send(source, newMessage(fmt.Sprint(sent%memoryKeys), body)); err != nil {
				return err
			}
		}

		if settled >= due {
			fmt.Fprintln(out, due)
			due += interval
		}
	}
	return nil
}

// measureMemory prints the worker's live heap and checks that it does not grow.
func measureMemory(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), emulatorVariable+"=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)

	require.NoError(t, cmd.Start())
	defer func() {
		_ = in.Close()
		require.NoError(t, cmd.Wait())
	}()

	reports := json.NewDecoder(out)
	var at endpoints
	require.NoError(t, reports.Decode(&at))

	before := liveHeapMiB()
	stop := at.startWorker(t)
	defer stop()

	fmt.Print("\n| Messages | Live heap, MiB |\n|---------:|---------------:|\n")
	var samples [memorySamples]float64
	for i := range samples {
		var settled int
		require.NoError(t, reports.Decode(&settled))

		samples[i] = liveHeapMiB() - before
		fmt.Printf("| %8d | %14.1f |\n", settled, samples[i])
		require.Less(t, samples[i], maxHeapMiB)
		require.Less(t, samples[i]-samples[0], maxGrowthMiB, "heap growth")
	}
}

func liveHeapMiB() float64 {
	runtime.GC()
	runtime.GC() // a sync.Pool is emptied over two cycles

	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func (at endpoints) startWorker(t *testing.T) (stop func()) {
	broker := worker.NewBroker(func() (*azservicebus.Client, error) {
		return azservicebus.NewClientFromConnectionString(at.ConnectionString, nil)
	}, source)

	store := cosmosstore.Options{
		Endpoint:  at.Cosmos,
		Key:       cosmosstore.Key(at.Key),
		Database:  "orders",
		Container: "orders",
	}
	return startWorker(t, worker.Config{Concurrency: 64}, broker, store, handlers.Named("create", 0).Handle)
}
