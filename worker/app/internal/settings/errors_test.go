package settings

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLoad_DoesNotTakeARefusedSettingForUnset(t *testing.T) {
	t.Parallel()
	const connection = "SERVICEBUS_CONNECTION_STRING="

	var defaults []string
	for _, s := range List() {
		if s.Default != "" {
			defaults = append(defaults, s.Variable+"="+s.Default)
		}
	}

	for _, valid := range [][]string{
		withEmulator(defaults...),
		{namespaceEnv, endpointEnv, "SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing"},
		{connection + azureString, endpointEnv, "COSMOS_KEY=a2V5", "WORKER_ALLOW_KEYS=true"},
		{connection + emulatorString + ";EntityPath=invoices", endpointEnv, "SERVICEBUS_QUEUE=invoices"},
		{
			connection + emulatorString + ";EntityPath=events", endpointEnv,
			"SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing",
		},
		withEmulator("WORKER_INBOX_RECORD=true", "WORKER_INBOX_RECORD_TTL=2160h"),
		withEmulator("WORKER_KEEP_BODIES=true", "WORKER_INBOX_RECORD_TTL=2160h"),
		withEmulator("WORKER_PARTITION=property:customer", "WORKER_INBOX_RECORD_TTL=2160h"),
		withEmulator("SERVICEBUS_SESSIONS=true", "WORKER_SESSION_MAX_CRASHES=3", "WORKER_SESSION_ON_FAILURE=stop"),
		{connection + emulatorString, "COSMOS_ENDPOINT=http://cosmos:8081", "COSMOS_KEY=a2V5", "WORKER_ALLOW_KEYS=true"},
	} {
		_, err := loadOne(t, valid)
		require.NoError(t, err)

		for _, given := range valid {
			name, value, _ := strings.Cut(given, "=")
			_, err := loadOne(t, append(slices.Clone(valid), name+`="`+value+`"`))
			require.ErrorContains(t, err, "1 error:\n  - "+name+": the value is in quotes")
		}
	}
}
