package supportcmd

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

func TestGet_ShowsSteps(t *testing.T) {
	t.Parallel()
	s := newGetOutput("1", driver.Inspection{Record: worker.Record{
		Ignored: "Moved",
		Steps:   []worker.Step{{Name: "charge", Result: []byte(`"ch_1"`)}, {Name: "ship"}},
	}})

	encoded, err := json.Marshal(s)
	require.NoError(t, err)
	require.Contains(t, string(encoded), `"steps":[{"name":"charge","result":"ch_1"},{"name":"ship"}]`)
}
