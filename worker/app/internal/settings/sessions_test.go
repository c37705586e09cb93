package settings

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/manifest"
)

func TestKnownWithoutSessions_NeedsEvidence(t *testing.T) {
	t.Parallel()
	unset, off := operatorWith(t), operatorWith(t, "SERVICEBUS_SESSIONS=false")
	plain := generationOf(unset, &manifest.Processing{}, nil)
	sessions := generationOf(unset, &manifest.Processing{Sessions: true}, nil)
	silent := generationOf(unset, nil, nil)

	for name, tt := range map[string]struct {
		operator Values
		history  manifest.Log
		want     bool
	}{
		"no manifest":                 {unset, nil, false},
		"an earlier release":          {unset, manifest.Log{silent}, false},
		"a worker with sessions":      {unset, manifest.Log{sessions}, false},
		"a worker without":            {unset, manifest.Log{plain}, true},
		"workers that disagree":       {unset, manifest.Log{sessions, plain}, false},
		"the operator settles that":   {off, manifest.Log{sessions, plain}, true},
		"the operator alone":          {off, nil, true},
		"the operator and the worker": {off, manifest.Log{sessions}, false},
		"the operator asks for order": {operatorWith(t, "SERVICEBUS_SESSIONS=true"), manifest.Log{plain}, false},
	} {
		require.Equal(t, tt.want, tt.operator.KnownWithoutSessions(tt.history), name)
	}
}
