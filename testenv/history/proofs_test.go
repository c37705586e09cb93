package history_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
)

// copies returns a history of copies of one message. The word "+A" locks copy A and "-A" completes
// it. The other words are requests to the store.
func copies(words []string) []history.Event {
	conflict := store(history.ExecuteBatch, "r1", 207)
	conflict.RolledBack = true

	requests := map[string]history.Event{
		"commit":       store(history.ExecuteBatch, "r1", 200, "r1", "1"),
		"conflict":     conflict,
		"read":         readBatch("r1", ""),
		"miss":         store(history.ExecuteBatch, "r1", 207),
		"replica-miss": store(history.ReadDocument, "r1", 404),
		"carrier":      readBatch("1", ""),
	}

	var events []history.Event
	sequences := map[string]int64{}
	for _, word := range words {
		switch name := word[1:]; word[0] {
		case '+':
			sequences[name] = int64(len(sequences) + 1)
			events = append(events, broker(history.Lock, "1", sequences[name], name))
		case '-':
			events = append(events, broker(history.Complete, "1", sequences[name], name))
		default:
			events = append(events, requests[word])
		}
	}

	return script(events...).Events()
}

// countUnproven returns the number of completions for which the checker finds no proof.
func countUnproven(events []history.Event) (n int) {
	for _, promise := range history.Examine(events, carried) {
		for _, v := range promise.Broken {
			if strings.Contains(v.What, "without writing or reading") {
				n++
			}
		}
	}

	return n
}

func TestExamine_MatchesProofsToOverlappingCopies(t *testing.T) {
	t.Parallel()

	tests := []struct {
		name, history string
		unproven      int
	}{
		{"first to complete read the carrier", "+A miss +B commit carrier -A -B", 0},
		{"one of three read the carrier", "+A miss +B +C commit conflict read carrier -A -B -C", 0},
		{"two of three read the carrier", "+A +B miss replica-miss +C commit carrier carrier -A -B -C", 0},
		{"two proofs change their owner", "+A miss +B commit +C read carrier -A -B -C", 0},

		{"two proofs for three copies", "+A +B +C miss commit carrier -A -B -C", 1},
		{"one proof for three copies", "+A +B +C commit conflict conflict -A -B -C", 2},
		{"spare proofs fit only one copy", "+A miss +B +C commit carrier carrier -A -B -C", 1},
		{"carrier read after the completion", "+A miss +B +C commit read -A carrier -B -C", 1},
		{"carrier read before the miss", "commit +A carrier replica-miss -A", 1},
		{"miss before the lock", "miss commit +A carrier -A", 1},
		{"failed write instead of a miss", "commit +A conflict carrier -A", 1},
		{"failed write lends a copy's second read", "commit +A +B conflict read carrier -A -B", 1},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.unproven, countUnproven(copies(strings.Fields(tt.history))))
		})
	}
}

func TestExamine_ProvesAsManyCompletionsAsBruteForce(t *testing.T) {
	t.Parallel()

	const seeds = 3000

	valid := 0
	for seed := range uint64(seeds) {
		words, names := randomCopies(rand.New(rand.NewPCG(seed, 0)))
		want := fewestUnproven(words, names, map[int]bool{})
		require.Equal(t, want, countUnproven(copies(words)), "seed %d: %s", seed, words)

		if want == 0 {
			valid++
		}
	}

	require.InDelta(t, 0.5, float64(valid)/seeds, 0.4, "both verdicts must be common")
}

// randomCopies returns the words of a history, and the names of its copies.
func randomCopies(r *rand.Rand) (words, names []string) {
	requests := []string{"read", "read", "carrier", "carrier", "carrier", "miss", "replica-miss", "conflict"}
	for range 4 + r.IntN(8) {
		words = append(words, requests[r.IntN(len(requests))])
	}
	words = slices.Insert(words, r.IntN(3), "commit")

	names = []string{"A", "B", "C", "D", "E"}[:2+r.IntN(4)]
	for _, name := range names {
		lock := r.IntN(len(words) / 2)
		words = slices.Insert(words, lock+1+r.IntN(len(words)-lock), "-"+name)
		words = slices.Insert(words, lock, "+"+name)
	}

	return words, names
}

// fewestUnproven tries every way to give the named copies the proofs that are not taken.
func fewestUnproven(words, names []string, taken map[int]bool) int {
	if len(names) == 0 {
		return 0
	}

	fewest := 1 + fewestUnproven(words, names[1:], taken)
	missed := false
	for i := slices.Index(words, "+"+names[0]); words[i] != "-"+names[0]; i++ {
		missed = missed || strings.HasSuffix(words[i], "miss")
		direct := words[i] == "commit" || words[i] == "read"
		byCarrier := words[i] == "carrier" && missed && slices.Contains(words[:i], "commit")

		if (direct || byCarrier) && !taken[i] {
			taken[i] = true
			fewest = min(fewest, fewestUnproven(words, names[1:], taken))
			taken[i] = false
		}
	}

	return fewest
}

// BenchmarkExamine_CopiesOfOneMessage is harder than a torture, whose completions are spread over
// many documents.
func BenchmarkExamine_CopiesOfOneMessage(b *testing.B) {
	const total, overlapping = 20_000, 100

	for name, requests := range map[string][]string{
		"direct":   {"read", "read"},
		"carried":  {"miss", "read", "carrier"},
		"unproven": {"miss", "read"},
	} {
		words := []string{"commit"}
		for i := range total + overlapping {
			if i < total {
				words = append(words, fmt.Sprint("+", i))
			}
			if i%2 == 1 {
				words = append(words, requests...)
			}
			if i >= overlapping {
				words = append(words, fmt.Sprint("-", i-overlapping))
			}
		}
		events := copies(words)

		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				require.Equal(b, name == "unproven", countUnproven(events) > 0)
			}
		})
	}
}
