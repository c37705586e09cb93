//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/manifest"
)

// releaseWithoutProcessing has workers that record none of their settings in code.
const releaseWithoutProcessing = "643749a3"

// Stopping a worker fails the test if that worker has already exited with an error.
func TestUpgrade_EmbeddedWorkerRecordsItsSettings(t *testing.T) {
	source := read(t, "embedded", "main.go")
	old := deploy(t, buildProgram(t, extract(t, releaseWithoutProcessing), source))
	upgraded := old
	upgraded.version = buildProgram(t, current, source)

	generations := 0
	start := func(d deployment) (stop func() string) {
		stop = d.start()
		generations++
		require.Eventually(t, func() bool {
			_, found := d.Account.Document(d.Database, d.Container, fmt.Sprint(manifest.IDPrefix, generations))
			return found
		}, time.Minute, 10*time.Millisecond)
		return stop
	}

	sequence := 0
	reprocess := func() {
		const event = `{"specversion":"1.0","id":"e1","source":"/shop","type":"placed","data":{"quantity":3}}`
		sequence++
		id := fmt.Sprint("order-", sequence)
		old.run(messages(event, id), "send")
		old.drain()
		require.Contains(t, old.run("", "deadletter list"), "OnHold", "the release's commands still work")

		upgraded.run("", fmt.Sprint("deadletter reprocess ", sequence, audit))
		stored, found := old.Account.Document(old.Database, old.Container, id)
		require.True(t, found)
		require.Contains(t, stored.Body, `"quantity":3`)
		require.NotContains(t, stored.Body, "specversion")
	}

	stopOld := start(old)
	stopNew := start(upgraded)
	reprocess()

	stopNew() // the release goes on alone, with the new generation in the manifest
	reprocess()

	stopOld()
	stopNew = upgraded.start() // its settings are recorded already
	reprocess()

	stopOld = start(old)
	reprocess()

	stopNew() // a rollback
	reprocess()
	stopOld()
}
