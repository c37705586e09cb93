package app_test

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestContent_AnyBodySurvivesReview(t *testing.T) {
	t.Parallel()
	type blob struct{ Bytes []byte }

	fixed := app.Program{Name: "blobs", Types: []string{"blob"}}
	fixed.Handler = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		content, err := json.Marshal(blob{m.Body})
		return worker.Create(worker.Document{Type: "blob", Content: content}), err
	})
	broken := fixed
	broken.Handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Reject("Bug", errors.New("not implemented"))
	})

	t.Run("bytes edit", func(t *testing.T) {
		t.Parallel()
		env := apptest.Start(t, nil)
		env.Send("m", "\xff")
		w := env.Work(broken, "--content", "bytes")
		env.WaitUntilSettled(time.Minute)
		w.Stop()

		edit := []string{"deadletter", "edit", "1", "--body-file", "-", "--reason", "x"}
		code, _, stderr := env.Command(fixed, string(make([]byte, 16<<20+1)), edit...)
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "limit of 16 MiB")

		const body = "\x08\xff\x00\r\n// kept"
		code, _, stderr = env.Command(fixed, body, edit...)
		require.Zero(t, code, stderr)

		var stored struct{ Blob blob }
		env.Document("m", &stored)
		require.Equal(t, body, string(stored.Blob.Bytes))
	})

	for content, bodies := range map[string][]string{
		"bytes": {"\x08\x96\x01\x12\x02\xff\x00", "<order/>", "plain text\r\n", ""},
		"json":  {"[1,2]", ""},
	} {
		for _, action := range []string{"reprocess", "resubmit"} {
			t.Run(content+" "+action, func(t *testing.T) {
				t.Parallel()
				env := apptest.Start(t, nil)
				process := func(p app.Program, suffix string) map[string]int {
					for i, body := range bodies {
						env.Send(strconv.Itoa(i), body+suffix)
					}
					w := env.Work(p, "--content", content, "--empty-bodies", "allow")
					env.WaitUntilSettled(time.Minute)
					return w.Stop()
				}

				// The review gets no content flags: it takes them from the manifest.
				process(broken, "")
				for i := range bodies {
					sequence := strconv.Itoa(i + 1)
					require.Contains(t, env.Run(fixed, "deadletter", "show", sequence, "-o", "json"), "never-applied")

					env.Run(fixed, "deadletter", action, sequence, "--reason", "handler fixed")
				}

				require.Equal(t, len(bodies), process(fixed, "")["duplicate"])
				require.Empty(t, env.DeadLetters())

				process(fixed, "1")
				require.Len(t, env.DeadLetters(), len(bodies), "other content is never a duplicate")

				for i, body := range bodies {
					var stored struct{ Blob blob }
					env.Document(strconv.Itoa(i), &stored)
					require.Equal(t, body, string(stored.Blob.Bytes))
				}
			})
		}
	}
}
