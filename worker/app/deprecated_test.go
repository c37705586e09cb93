package app

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMarkers_AreReadOnlyWhereTheyMayExist(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]bool{
		"":                             false,
		"WORKER_PARTITION=property:id": false,
		"WORKER_MARKERS=true":          true,
		"WORKER_INBOX_RECORD=true":     true,
		"WORKER_READ_MARKERS=true":     true,
		"WORKER_INBOX_RECORD=true WORKER_READ_MARKERS=false": false,
	} {
		c, err := loadConfig(t, withEmulator(strings.Fields(settings)...))
		require.NoError(t, err)
		require.Equal(t, want, c.storeOptions(noopTelemetry()).ReadMarkers, settings)
	}
}

func TestRenamedVariables_SetTheCurrentSettings(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, withEmulator("WORKER_MARKERS=true", "WORKER_MARKER_TTL=2160h"))
	require.NoError(t, err)
	require.True(t, c.store.InboxRecords)
	require.Equal(t, 2160*time.Hour, c.store.InboxRecordTTL)
}

func TestKey_EncodesAndDecodes(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"encode --consumer billing a/b":           "~for.billing.a~2Fb\n",
		"encode --kind number 1.7e1":              "~number.17\n",
		"encode --kind cloudevent --source /s e1": "~event.~2Fs.e1\n",
		"decode ~ulong.42":                        "ulong(42)\n",
		"decode k~part.line-1":                    "k\npart \"line-1\"\n",
	} {
		_, stdout, stderr := execute(t, nil, "", strings.Fields("key "+command)...)
		require.Equal(t, want, stdout, stderr)
	}

	code, _, _ := execute(t, nil, "", "key", "decode", "~sha256."+strings.Repeat("a", 64))
	require.Equal(t, exitAbsent, code)
	code, _, _ = execute(t, nil, "", "key", "encode", "--kind", "uuid", "x")
	require.Equal(t, exitUsage, code)

	_, help, _ := execute(t, nil, "", "--help")
	require.NotContains(t, help, "\n  key ")
}
