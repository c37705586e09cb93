package bench_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	printTable = flag.Bool("table", false, "measure wall-clock throughput and print it as Markdown")
	long       = flag.Bool("long", false, "with -table: all workloads, more repeats, and memory")
	selection  = flag.String("workloads", "", "with -table: a `regexp` that selects rows, such as create/latency")
)

// gcPercent is the GOGC value that the orderworker program sets.
const gcPercent = 400

// A mode is one half of the table.
type mode struct {
	name    string
	latency latency
	// pairs is how often both consumers are measured. CPU-bound trials are short and noisy.
	pairs int
	// messages, if set, replaces the backlog size of each workload.
	messages int
	// postgres adds the PostgreSQL workloads, which are about round trips.
	postgres bool
}

var modes = []mode{
	{name: "latency", latency: regional, pairs: 1, postgres: true},
	{name: "cpu", latency: noLatency, pairs: 5, messages: 1600},
}

// selected reports whether the flags ask for the named measurement.
func selected(t *testing.T, name string, extra bool) bool {
	t.Helper()
	if *selection == "" {
		return *long || !extra
	}

	matched, err := regexp.MatchString(*selection, name)
	require.NoError(t, err, "invalid -workloads")
	return matched
}

// TestTable is the entry point of make bench.
func TestTable(t *testing.T) {
	if !*printTable {
		t.Skip("run make bench")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))

	fmt.Printf(
		"%s, %s/%s, %d cores%s.\n",
		runtime.Version(),
		runtime.GOOS,
		runtime.GOARCH,
		runtime.GOMAXPROCS(0),
		cpuModel(),
	)

	rows := 0
	for _, m := range modes {
		rates := pilotRates{}
		for _, w := range slices.Concat(workloads(), postgresWorkloads()) {
			name := w.name + "/" + m.name
			if w.postgres && !m.postgres || !selected(t, name, w.extra) {
				continue
			}

			if rows == 0 {
				printHeader()
			}
			rows++
			t.Run(name, func(t *testing.T) { compare(t, m, w, rates.fastest(t, m, w)).print(name, w.postgres) })
		}
	}

	if selected(t, "memory", true) {
		t.Run("memory", measureMemory)
	} else if rows == 0 {
		t.Fatalf("no workload matches %q; docs/performance.md lists them", *selection)
	}
	fmt.Println()
}

// cpuModel returns the processor's name in parentheses, or "" except on Linux.
func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	if match := regexp.MustCompile(`model name\s*: (.+)`).FindSubmatch(info); match != nil {
		return fmt.Sprintf(" (%s)", match[1])
	}
	return ""
}

func (c consumer) String() string { return fmt.Sprintf("%s (%d)", c.name, c.concurrency) }

// pilotRates caches the rates of alternative baselines, which several workloads share.
type pilotRates map[string]float64

// fastest picks the baseline for w by a short trial of each alternative.
func (rates pilotRates) fastest(t *testing.T, m mode, w workload) consumer {
	if len(w.baselines) == 1 {
		return w.baselines[0]
	}

	for _, c := range w.baselines {
		w.messages = 200
		if m.latency != noLatency {
			w.messages = 20 + 3*c.concurrency // a serial loop would need 12 s for 200
		}
		if rates[c.String()] == 0 {
			rates[c.String()] = measure(t, network{m.latency, true}, w, c).rate
		}
	}
	return slices.MaxFunc(
		w.baselines,
		func(a, b consumer) int { return cmp.Compare(rates[a.String()], rates[b.String()]) },
	)
}

// A pair is two consecutive trials.
type pair struct {
	worker, baseline result
	baselineName     string
}

func (p pair) ratio() float64 { return p.worker.rate / p.baseline.rate }

// compare returns the pair with the median ratio. The order within pairs alternates, so a drift in
// the machine's speed favours neither side.
func compare(t *testing.T, m mode, w workload, baseline consumer) pair {
	w.messages = cmp.Or(m.messages, w.messages)
	if w.worker.prepare != nil {
		m.pairs = 1 // preparation takes far longer than the trial
	}
	if *long {
		m.pairs *= 3
	}

	n := network{m.latency, true}
	pairs := make([]pair, m.pairs)
	for i := range pairs {
		p := &pairs[i]
		p.baselineName = baseline.String()
		if i%2 == 0 {
			p.worker = measure(t, n, w, w.worker)
			p.baseline = measure(t, n, w, baseline)
		} else {
			p.baseline = measure(t, n, w, baseline)
			p.worker = measure(t, n, w, w.worker)
		}
	}

	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Compare(a.ratio(), b.ratio()) })
	return pairs[len(pairs)/2]
}

// rowFormat has fixed widths, so rows line up although each is printed as soon as it is measured.
const rowFormat = "| %-23s | %8s | %-19s | %10s | %5s | %12s | %12s | %12s | %12s |\n"

func printHeader() {
	fmt.Printf("\n"+rowFormat,
		"Workload", "Worker/s", "Baseline", "Baseline/s", "Ratio", "Handler runs", "Round trips", "RU", "CPU µs")

	rule := fmt.Sprintf(rowFormat, "", ":", "", ":", ":", ":", ":", ":", ":")
	fmt.Print(strings.NewReplacer(": ", "-:", " ", "-").Replace(rule))
}

func (p pair) print(name string, postgres bool) {
	w, b := p.worker, p.baseline

	charge := "-" // PostgreSQL has none
	if !postgres {
		charge = fmt.Sprintf("%.1f / %.1f", w.charge, b.charge)
	}

	fmt.Printf(rowFormat,
		name,
		fmt.Sprintf("%.0f", w.rate),
		p.baselineName,
		fmt.Sprintf("%.0f", b.rate),
		fmt.Sprintf("%.2f", p.ratio()),
		fmt.Sprintf("%.1f / %.1f", w.handlerRuns, b.handlerRuns),
		fmt.Sprintf("%.2f / %.2f", w.requests, b.requests),
		charge,
		fmt.Sprintf("%d / %d", w.cpu.Microseconds(), b.cpu.Microseconds()),
	)
}
