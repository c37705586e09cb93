package storetest

import (
	"fmt"
	"sync"

	"github.com/orderworker/orderworker/worker"
)

// manifestEnd returns the store's manifest and the number of its first free entry.
func (f *fixture) manifestEnd() (worker.ManifestStore, int) {
	f.Helper()
	store, ok := f.store.(worker.ManifestStore)
	f.must(ok, "Options.Manifest is set, but %T does not implement worker.ManifestStore", f.store)

	n := 1
	for f.manifestEntry(store, n) != nil {
		n++
	}
	return store, n
}

func (f *fixture) manifestEntry(store worker.ManifestStore, n int) []byte {
	f.Helper()
	entry, err := store.ReadManifest(f.ctx, n)
	f.succeeds(err, "read manifest entry %d", n)
	return entry
}

func keepsManifestEntries(f *fixture) {
	store, n := f.manifestEnd()
	f.must(store.Location() != "", "Location is empty")

	entry := []byte(`{"source":"Müller <&> 東京","settings":{"A":"b"}}`)
	f.succeeds(store.CreateManifest(f.ctx, n, entry), "create the entry")
	f.sameJSON(entry, f.manifestEntry(store, n))

	f.succeeds(store.CreateManifest(f.ctx, n, []byte(`{"source":"other"}`)), "create an existing entry")
	f.sameJSON(entry, f.manifestEntry(store, n))
	f.must(f.manifestEntry(store, n+1) == nil, "the next entry exists")

	// This is not a test of its own, because two tests would compete for the free entry.
	racesManifestEntries(f, store, n+1)
}

// racesManifestEntries checks that concurrent writers of entry n all read back the same one.
func racesManifestEntries(f *fixture, store worker.ManifestStore, n int) {
	const writers = 10
	var seen [writers][]byte
	var errs [writers]error

	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			errs[i] = store.CreateManifest(f.ctx, n, fmt.Appendf(nil, `{"source":"q%d"}`, i))
			if errs[i] == nil {
				seen[i], errs[i] = store.ReadManifest(f.ctx, n)
			}
		})
	}
	wg.Wait()

	for i := range writers {
		f.succeeds(errs[i], "writer %d", i)
		f.sameJSON(f.manifestEntry(store, n), seen[i])
	}
}
