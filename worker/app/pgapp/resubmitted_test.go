package pgapp_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"
)

// expireAndCopy lets a message become a dead letter, and delivers a copy under a new ID.
func (f *fixture) expireAndCopy() {
	f.t.Helper()
	const body = `{"id":"e2","cents":20}`
	f.SendMessages(&azservicebus.Message{MessageID: new("e2"), Body: []byte(body), TimeToLive: new(time.Millisecond)})
	require.Eventually(f.t, func() bool { return len(f.DeadLetters()) == 1 }, patience, 10*time.Millisecond)

	f.deliver("copy", body)
}

// The page on dead letters relies on the behaviour in these tests.
func TestResubmittedElsewhere_OriginalMustBeDiscarded(t *testing.T) {
	t.Parallel()
	f := migrated(t)
	f.expireAndCopy()

	require.Contains(t, f.ok("deadletter", "list"), "never-applied")
	require.Contains(t, f.ok("get", "copy"), "committed")

	f.ok("deadletter", "discard", "1", "--reason", "resubmitted as copy", "--accept-warning",
		"--archive", t.TempDir()+"/archive")
	require.Empty(t, f.DeadLetters())
	require.Equal(t, 1, f.count("SELECT count(*) FROM invoices"))
}

func TestResubmittedElsewhere_IsRecognisedByAKeyInTheBody(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_KEY=body:/id")
	f.expireAndCopy()

	require.Contains(t, f.ok("deadletter", "list"), "already-applied")
}

func TestResubmittedElsewhere_ConflictWithoutAnIDIsStoredToo(t *testing.T) {
	t.Parallel()
	f := migrated(t)
	const conflicting = `{"id":"1042","cents":41}`
	f.deliver("1042", `{"id":"1042","cents":40}`, "1042", conflicting)

	f.SendMessages(&azservicebus.Message{Body: []byte(conflicting)})
	f.deliver()

	require.Contains(t, f.ok("deadletter", "list"), "conflict")
	require.Equal(t, 2, f.count("SELECT count(*) FROM invoices"))
}
