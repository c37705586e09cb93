package timeline

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// uncommittedEntry returns message n, which arrived at second n.
func uncommittedEntry(session string, n int64) Entry {
	name, at := session+strconv.FormatInt(n, 10), time.Unix(n, 0)
	return Entry{At: at, Readable: name, DocumentID: name, arrival: arrival{session, at, n}}
}

func committedEntry(session string, n, second int64) Entry {
	e := uncommittedEntry(session, n)
	e.At = time.Unix(second, 0)
	e.record = &worker.Record{}
	return e
}

func TestOrdered_PutsAMessageInItsTurn(t *testing.T) {
	dead, commit := uncommittedEntry, committedEntry

	conflict := dead("", 1)
	conflict.DocumentID = "2"
	otherQueue := commit("a", 1, 50)
	otherQueue.arrival.sequence = 900
	sameBatch := commit("a", 3, 51)
	sameBatch.arrival.at = time.Unix(2, 0)

	for name, c := range map[string]struct {
		entries []Entry
		want    string
	}{
		"newest":            {[]Entry{commit("a", 1, 50), dead("a", 2)}, "a1 a2"},
		"overtaken":         {[]Entry{commit("a", 2, 50), dead("a", 1)}, "a1 a2"},
		"no session":        {[]Entry{commit("", 1, 50), commit("", 3, 51), dead("", 2)}, "1 2 3"},
		"slow worker clock": {[]Entry{commit("a", 9, 1), dead("a", 8), dead("a", 7)}, "a7 a8 a9"},
		"two sessions":      {[]Entry{commit("b", 3, 50), commit("a", 1, 51), dead("a", 2)}, "b3 a1 a2"},
		"reprocessed":       {[]Entry{commit("a", 3, 50), commit("a", 1, 90), dead("a", 2)}, "a2 a3 a1"},
		"committed at once": {[]Entry{commit("a", 2, 50), commit("a", 1, 50)}, "a1 a2"},
		"sent at once":      {[]Entry{commit("a", 1, 50), sameBatch, dead("a", 2)}, "a1 a2 a3"},
		"another queue":     {[]Entry{otherQueue, dead("a", 2)}, "a1 a2"},
		"lost its key":      {[]Entry{commit("", 2, 50), conflict}, "2 1"},
	} {
		var names []string
		for _, e := range ordered(c.entries) {
			names = append(names, e.Readable)
		}
		require.Equal(t, c.want, strings.Join(names, " "), name)
	}
}

func TestOrdered_KeepsEverySessionOfABacklogInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))

	var entries []Entry
	for n := int64(1); n <= 2000; n++ {
		session := random.IntN(7)
		e := uncommittedEntry(strconv.Itoa(session)+"-", n)
		if random.IntN(3) > 0 {
			lag := int64(session-1) * 400 // the clock of the first session's worker is behind
			e = committedEntry(e.arrival.session, n, n+lag)
		}
		entries = slices.Insert(entries, random.IntN(len(entries)+1), e)
	}

	sorted := ordered(entries)
	require.Len(t, sorted, len(entries))

	last := map[string]int64{}
	for _, e := range sorted {
		require.Greater(t, e.arrival.sequence, last[e.arrival.session])
		last[e.arrival.session] = e.arrival.sequence
	}
}
