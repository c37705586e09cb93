package app_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var stopsSessions = fleetConfig{
	claim:        guideClaim,
	restartDelay: 10 * time.Second,
	settings:     []string{"WORKER_SESSION_ON_FAILURE=stop", "WORKER_DUPLICATE_DETECTION_WINDOW=0s"},
}

// stopSession runs two replicas until the second of three messages is a dead letter.
func (f *fleet) stopSession(body string) {
	f.Helper()
	f.send("a-1", `{}`)
	f.send("a-2", body)
	f.send("a-3", `{}`)
	f.start()
	f.start()
	f.await(10*time.Minute, "the dead letter", func() bool { return len(f.deadLetters()) > 0 })
}

// act returns the command line of an action on the dead letter of [fleet.stopSession].
func (f *fleet) act(action string) []string {
	args := slices.Concat([]string{"deadletter"}, strings.Fields(action), []string{"2", "--reason=checked"})
	if action == "discard" {
		args = append(args, "--accept-warning", "--archive", filepath.Join(f.TempDir(), "discarded.jsonl"))
	}
	return args
}

func TestStopSessions_WaitThroughRestartsUntilAnOperatorActs(t *testing.T) {
	t.Parallel()

	const (
		done    = "resolve --attempt=1 --as=done --outcome=ch_1"
		notDone = "resolve --attempt=1 --as=not-done"
	)
	inPlace, skipped, last := []string{"a-1", "a-2", "a-3"}, []string{"a-1", "a-3"}, []string{"a-1", "a-3", "a-2"}

	for name, tt := range map[string]struct {
		body    string
		actions []string
		applied []string
		charges int
	}{
		"rejected and reprocessed": {`{"reject":"before"}`, []string{"reprocess"}, inPlace, 1},
		"rejected and discarded":   {`{"reject":"after"}`, []string{"discard"}, skipped, 1},
		"fatal and reprocessed":    {`{"crash":"after"}`, []string{"reprocess"}, inPlace, 1},
		"fatal and resubmitted":    {`{"crash":"after"}`, []string{"resubmit"}, last, 1},
		"fatal and discarded":      {`{"crash":"after"}`, []string{"discard"}, skipped, 1},
		"in doubt and done":        {`{"crash":"inside"}`, []string{done}, inPlace, 1},
		"in doubt and not done":    {`{"lose":true}`, []string{notDone, "reprocess"}, inPlace, 2},
		"in doubt and discarded":   {`{"lose":true}`, []string{"discard"}, skipped, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			runFleet(t, stopsSessions, func(f *fleet) {
				f.stopSession(tt.body)
				f.stopAll()
				killed := f.start()
				time.Sleep(time.Minute)
				f.start()
				killed.kill()
				f.send("b-1", `{}`)

				f.fixed.Store(true)
				for _, action := range tt.actions {
					time.Sleep(2 * time.Minute)
					require.Equal(f, []string{"a-1", "b-1"}, f.applied())
					f.run(f.act(action)...)
				}

				f.awaitSettled(31 * time.Second) // half a lock duration
				require.Empty(f, f.deadLetters())
				require.Equal(f, slices.Insert(slices.Clone(tt.applied), 1, "b-1"), f.applied())
				require.Equal(f, tt.charges, f.charged("a-2"))

				uncommitted := !slices.Contains(tt.applied, "a-2")
				require.Equal(f, uncommitted, strings.Contains(f.run("claims", "list"), "a-2"), "the charge is listed")
			})
		})
	}
}

func TestStopSessions_StopAgainAtTheNextDeadLetter(t *testing.T) {
	t.Parallel()

	runFleet(t, stopsSessions, func(f *fleet) {
		f.stopSession(`{"reject":"before"}`)
		f.send("a-4", `{"crash":"before"}`)
		f.send("a-5", `{}`)

		f.run(f.act("discard")...)
		time.Sleep(10 * time.Minute)
		require.Equal(f, map[string]string{"a-4": "HandlerPanic"}, f.deadLetters())
		require.Equal(f, []string{"a-1", "a-3"}, f.applied())

		f.stopAll()
		f.start("WORKER_SESSION_ON_FAILURE=continue")
		f.awaitSettled(time.Minute)
		require.Equal(f, []string{"a-1", "a-3", "a-5"}, f.applied())
	})
}
