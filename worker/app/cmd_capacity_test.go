package app

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func runCapacity(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = Run(t.Context(), testProgram(), Process{
		Args:   append([]string{"capacity"}, args...),
		Stdin:  strings.NewReader(""),
		Stdout: &out,
		Stderr: &errs,
	})
	return code, out.String(), errs.String()
}

func TestCapacityPage_MatchesOutput(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	page := filepath.Join("docs", "operations", "capacity.md")
	text, err := os.ReadFile(page)
	require.NoError(t, err)

	example := regexp.MustCompile("(?s)```console\n\\$ orderworker capacity ([^\n]*)\n(.*?)```").
		FindStringSubmatch(string(text))
	require.NotNil(t, example)

	code, out, errs := runCapacity(t, strings.Fields(example[1])...)
	require.Zero(t, code, errs)
	for excerpt := range strings.SplitSeq(example[2], "...\n") {
		require.Contains(t, out, excerpt)
	}
}

func TestCapacity_ValidatesFlags(t *testing.T) {
	t.Parallel()
	for _, wrong := range []string{
		"--rate=x", "--average=-1", "--size=1KM", "--size=NaN", "--filters=-1", "--write-ru=0", "--documents=0",
		"--outgoing=101", "--claims=maybe", "--store=20", "--broker=8",
		"--handler=-1s", "--slots=0", "--cores=none", "--cpu-per-message=0s", "--tier=gold", "--hottest=2", "--keep=1s",
		"--fill=1.1", "--prices=absent.json", "--output=xml",
	} {
		code, out, errs := runCapacity(t, "--rate=5", wrong)
		require.Equal(t, cli.ExitUsage, code, wrong)
		require.Empty(t, out)

		flag, _, _ := strings.Cut(wrong, "=")
		require.Contains(t, errs, flag)
	}
}

func TestCapacity_RejectsInvalidLoads(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		args     []string
		wantText string
	}{
		"no rate":                {nil, "--rate is missing"},
		"NaN rate":               {[]string{"--rate", "NaN"}, `"--rate" flag: "NaN" is not a number`},
		"average above the peak": {[]string{"--rate", "5", "--average", "6"}, "--average must not exceed"},
		"zero cores": {
			[]string{"--rate", "5", "--cores", "0"}, `"--cores" flag: "0" is not a number above 0`,
		},
		"zero utilization": {
			[]string{"--rate", "5", "--fill", "0"}, `"--fill" flag: "0" is not a number above 0`,
		},
		"content too large for Standard": {
			[]string{"--rate", "5", "--size", "256000"},
			"--size: the standard tier allows bodies of up to 255700 bytes",
		},
		"content too large for a document": {
			[]string{"--rate", "5", "--size", "3000000", "--tier", "premium"}, "--size: the premium tier allows",
		},
		"less than a byte": {[]string{"--rate", "5", "--size", "0"}, `"0" is not a size from 1B`},
		"argument":         {[]string{"--rate", "5", "more"}, `unknown command "more"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, _, errs := runCapacity(t, tt.args...)
			require.Equal(t, cli.ExitUsage, code)
			require.Contains(t, errs, tt.wantText)
		})
	}
}

func TestCapacity_JSON(t *testing.T) {
	t.Parallel()
	code, out, errs := runCapacity(t, "--rate", "300", "-o", "json", "--prices",
		filepath.Join("..", "..", "docs", "prices.json"))
	require.Zero(t, code, errs)

	var got struct {
		Replicas, Queues, Throughput int
		First                        struct{ FullAtRate float64 }
		Advice                       []string
		Cost                         []struct{ Cost float64 }
	}

	require.NoError(t, json.Unmarshal([]byte(out), &got))
	require.Equal(t, 1, got.Replicas)
	require.Equal(t, 1, got.Queues)
	require.Equal(t, 38_000, got.Throughput, "at least 10 RU/s per GB stored")
	require.InDelta(t, 350, got.First.FullAtRate, 1e-6)
	require.NotEmpty(t, got.Advice)
	require.Positive(t, got.Cost[0].Cost+got.Cost[2].Cost)

	_, out, _ = runCapacity(t, "--rate", "300", "-o", "json")
	require.NotContains(t, out, `"cost"`)
}

func TestCapacity_DisableReceiveAhead(t *testing.T) {
	t.Parallel()
	for disabled, want := range map[string]string{"false": " 10ms in a slot", "true": " 25ms in a slot"} {
		code, out, errs := runCapacity(t, "--rate=5", "--disable-receive-ahead="+disabled)
		require.Zero(t, code, errs)
		require.Contains(t, out, want)
	}
}

func TestCapacity_SizeUnits(t *testing.T) {
	t.Parallel()
	sizes := map[string]string{"900": "900", "900B": "900", "1.5KB": "1,500", "4 kib": "4,096", "0.1MB": "100,000"}
	for size, want := range sizes {
		code, out, errs := runCapacity(t, "--rate=5", "--size", size)
		require.Zero(t, code, errs)
		require.Contains(t, out, " of "+want+" B ")
	}
}
