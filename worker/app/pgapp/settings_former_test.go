package pgapp_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeepBodies_AcceptsItsFormerNameInDefaults(t *testing.T) {
	t.Parallel()
	f := migrated(t)
	f.program.Defaults = map[string]string{"POSTGRES_KEEP_BODIES": "true"}

	f.deliver("m1", `{"id":"a","cents":5}`)
	require.Equal(t, 1, f.count("SELECT count(body) FROM orderworker.inbox"))
}

// Earlier releases read the manifest.
func TestKeepBodies_IsRecordedUnderItsFormerName(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_KEEP_BODIES=true")

	f.deliver("m1", `{"id":"a","cents":5}`)
	require.Equal(t, 1, f.count(`SELECT count(*) FROM orderworker.manifest WHERE entry::text ~ 'POSTGRES_KEEP_BODIES'`))
}
