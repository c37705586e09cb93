package app_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCompositeKey_WorksThroughAMigrationAndTheCommands(t *testing.T) {
	t.Parallel()
	const key = "--key=body:/orderId,body:/at"
	d, p := newDeployment(t), subscriber()
	d.consume(p, "m1")

	d.rejects(p, 2, "consumer manifest", "run", key)
	d.Run(p, "manifest", "migrate", key, "--execute", "--reason=t")

	d.Send("m2", `{"orderId":"A-2","at":1}`)
	d.Send("m3", `{"at":1.0,"orderId":"A-2"}`)
	d.Send("m4", `{"orderId":"A-2"}`)
	require.Contains(t, d.Run(p, "check", key, "--peek=5"), "duplicate of message 2")

	w := d.Work(p, key, "--concurrency=1")
	d.WaitUntilSettled(20 * time.Second)
	require.Equal(t, 1, w.Stop()["duplicate"])

	// The other commands take the key source from the manifest.
	require.Contains(t, d.Run(p, "deadletter", "show", "4"), `"/at"`)
	code, stdout, stderr := d.Command(p, `{"orderId":"A-2","at":2}`,
		"deadletter", "edit", "4", "--body-file=-", "--reason=t")
	require.Zero(t, code, stdout+stderr)

	for _, typed := range []string{`["A-2",1]`, `[ "A-2", 2 ]`} {
		require.Contains(t, d.Run(p, "get", typed), "committed", typed)
	}
	d.rejects(p, 4, "needs a JSON array of 2", "get", "A-2")
}
