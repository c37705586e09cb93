package fingerprint_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/reason"
)

// hostileSize is admission's default body limit.
const hostileSize = 1_900_000

// allocated returns the total bytes that f allocates.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func list(element string, size int) string {
	return "[" + strings.Repeat(element+",", max(0, size/(len(element)+1)-1)) + element + "]"
}

// nest puts a value below depth objects, each with one name of this length.
func nest(depth, name int, inner string) string {
	return strings.Repeat(`{"`+strings.Repeat("n", name)+`":`, depth) + inner + strings.Repeat("}", depth)
}

func TestInexact_RejectsPathExpansion(t *testing.T) {
	const number = "12345678901234567"
	for _, size := range []int{300_000, hostileSize} {
		for name, body := range map[string]string{
			"one long name":    nest(1, size/2, list(number, size/2)),
			"many long names":  nest(120, size/240, list(number, size/2)),
			"escapes in names": `{"` + strings.Repeat(`~`, size/2) + `":` + list(number, size/2) + "}",
		} {
			t.Run(fmt.Sprint(name, " ", size), func(t *testing.T) {
				var found []fingerprint.Exact
				var err error
				cost := allocated(func() { found, err = fingerprint.Inexact([]byte(body), 0) })
				p := problemOf(t, err)
				require.Empty(t, found)
				require.Equal(t, reason.TooLarge, p.Reason)
				require.Equal(t, fingerprint.MaxExactBytes, p.Limit)
				require.Contains(t, p.Cause, "also stored as strings")

				t.Logf("%d bytes allocated: %v", cost, p)
				require.Less(t, cost, uint64(16*hostileSize+4*fingerprint.MaxExactBytes))
			})
		}
	}
}

func TestInexact_AcceptsUpToLimit(t *testing.T) {
	const number = "12345678901234567"
	found, err := fingerprint.Inexact([]byte(nest(1, 1000, list(number, 18*1900))), 0)
	require.NoError(t, err)
	require.Len(t, found, 1900)

	_, err = fingerprint.Inexact([]byte(nest(1, 1000, list(number, 18*2100))), 0)
	require.ErrorContains(t, err, fmt.Sprintf("the limit of %d bytes", fingerprint.MaxExactBytes))
}

func TestRestore_CostIgnoresPathLength(t *testing.T) {
	simulation.Long(t)
	const original = "12345678901234567001"
	half := strings.Repeat("n", hostileSize/2)
	for name, body := range map[string]string{
		"one long name":      nest(1, hostileSize/2, list("1", hostileSize/2)),
		"many long names":    nest(120, hostileSize/240, list("1", hostileSize/2)),
		"repeated long name": `{"x":` + list(`{"`+strings.Repeat("n", 2_000)+`":1}`, hostileSize) + "}",
		"similar numbers":    nest(1, hostileSize/2, list("12345678901234567000", hostileSize/2)),
		"many objects":       `{"` + half + `":` + list(`{"x":12345678901234567000}`, hostileSize/2) + `}`,
		"deep":               nest(127, 6_000, list("1", hostileSize/2)),
	} {
		t.Run(name, func(t *testing.T) {
			for _, exact := range [][]fingerprint.Exact{
				{{Path: "/x", Text: original}},
				{{Path: "/" + half + "/0", Text: original}, {Path: "/" + half + "/x", Text: original}, {
					Path: "/" + half + "/47000",
					Text: original,
				}},
			} {
				cost := allocated(func() {
					_, err := fingerprint.Restore([]byte(body), exact)
					require.NoError(t, err)
				})
				t.Logf("%.1f bytes for each byte of the body", float64(cost)/float64(len(body)))
				require.Less(t, cost, uint64(16*len(body)))
			}
		})
	}
}

// Sorting moves the content at every level, but must not allocate per level.
func TestCanonical_SortsNestedObjects(t *testing.T) {
	const depth = fingerprint.MaxDepth - 6
	for name, inner := range map[string]string{
		"long string":  `"` + strings.Repeat("x", hostileSize) + `"`,
		"many members": `{"z":0,"a":` + list(`{"z":0,"b":[{"q":1,"p":2}],"a":{}}`, hostileSize) + `}`,
		"little":       "1",
		"nothing":      "{}",
	} {
		t.Run(name, func(t *testing.T) {
			body := strings.Repeat(`{"n":0,"m":`, depth) + inner + strings.Repeat(`,"a":[0]}`, depth)
			sorted, err := fingerprint.Canonical([]byte(inner), plain)
			require.NoError(t, err)
			want := strings.Repeat(`{"a":[0],"m":`, depth) + string(sorted) + strings.Repeat(`,"n":0}`, depth)
			cost := allocated(func() {
				got, err := fingerprint.Canonical([]byte(body), plain)
				require.NoError(t, err)
				require.True(t, want == string(got))
			})
			t.Logf("%.1f bytes for each byte of the body", float64(cost)/float64(len(body)))
			require.Less(t, cost, uint64(16*max(len(body), hostileSize)))
		})
	}
}

func TestCheck_LimitsDepth(t *testing.T) {
	for _, depth := range []int{fingerprint.MaxDepth + 1, 9_000, 300_000} {
		for _, open := range []string{"[", `{"a":`} {
			body := []byte(strings.Repeat(open, depth))
			for name, err := range map[string]error{
				"by default":       fingerprint.Check(body, 0),
				"by a large limit": fingerprint.Check(body, 1<<20),
			} {
				p := problemOf(t, err)
				require.Equal(t, reason.TooDeep, p.Reason, name)
				require.Equal(t, fingerprint.MaxDepth, p.Limit, name)
			}
			_, err := fingerprint.Restore(body, []fingerprint.Exact{{Path: "/a", Text: "1"}})
			require.Equal(t, reason.TooDeep, problemOf(t, err).Reason)
			require.NotEmpty(t, fingerprint.Compare(body, body, plain, 1), "they have no canonical form")
		}
	}

	require.NoError(t, fingerprint.Check([]byte(nest(fingerprint.MaxDepth, 1, "1")), 0))
}
