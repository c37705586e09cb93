package settings

import (
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestScope_ChecksOnlyItsSettings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		// setting makes a valid environment invalid for the scopes in rejectedBy.
		setting    string
		rejectedBy []Scope
	}{
		{"SERVICEBUS_CONNECTION_STRING=", []Scope{Everything, Sending, Receiving}},
		{"SERVICEBUS_TOPIC=events", []Scope{Everything, Receiving, Lookup}},
		{"COSMOS_ENDPOINT=", []Scope{Everything, Storing, Lookup}},
		{"WORKER_RETRY_BASE=20s", []Scope{Everything}},
		{"WORKER_RETRY_BASE=soon", []Scope{Everything, Receiving, Storing, Lookup, Local}},
	} {
		in := Input{Program: declare("shop"), Environ: withEmulator(tt.setting), Flags: &pflag.FlagSet{}}

		var rejectedBy []Scope
		for _, scope := range []Scope{Everything, Sending, Receiving, Storing, Lookup, Local} {
			if _, err := Load(in, scope); err != nil {
				rejectedBy = append(rejectedBy, scope)
			}
		}

		require.Equal(t, tt.rejectedBy, rejectedBy, tt.setting)
	}
}
