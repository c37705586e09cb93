package pgapp_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFinerKey_EndsTheConflicts(t *testing.T) {
	t.Parallel()

	for _, tt := range []struct{ key, overlap string }{
		{"body:/id,body:/cents", "1h"},
		{"body:/id,body:/cents", "0s"},
		{"message-id", "1h"},
	} {
		t.Run(tt.key+" "+tt.overlap, func(t *testing.T) {
			t.Parallel()
			f := migrated(t)
			deliver := func(key string, messages ...string) map[string]int {
				w := f.Work(f.program, "--key="+key)
				for i := 0; i < len(messages); i += 2 {
					f.Send(messages[i], messages[i+1])
					f.WaitUntilSettled(patience)
				}
				return w.Stop()
			}

			deliver("body:/id", "m1", `{"id":"a","cents":1}`, "m2", `{"id":"a","cents":20}`,
				"m3", `{"id":"a","cents":300}`, "m4", `{"id":"a","cents":4000}`)
			require.Len(t, f.DeadLetters(), 3)

			f.ok("manifest", "migrate", "--key="+tt.key, "--overlap="+tt.overlap, "--execute", "--reason=test")
			f.ok("deadletter", "reprocess", "2", "--reason=test")
			f.ok("deadletter", "resubmit", "3", "--reason=test")
			f.ok("deadletter", "edit", "4", "--message-id=edited", "--reason=test", "--accept-warning")

			later := []string{"m5", `{"id":"a","cents":50000}`, "m2", `{"id":"a","cents":20}`}
			if tt.overlap != "0s" {
				later = append(later, "m1", `{"id":"a","cents":1}`)
			}
			deliver(tt.key, later...)

			require.Empty(t, f.DeadLetters())
			require.Equal(t, 54321, f.count("SELECT sum(cents) FROM invoices"))
		})
	}
}
