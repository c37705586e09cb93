package workerhttp

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzBind(f *testing.F) {
	for _, body := range []string{"", "{}", `{"a":[1]} `, `{"Shop":"x"}`, `{"shop":null}`, "\uFEFF{ }", "[]", "{"} {
		f.Add([]byte(body), "x")
	}

	f.Fuzz(func(t *testing.T, body []byte, value string) {
		bound, ok, err := wildcards{{"shop", value}}.bind(body)
		if err != nil || !ok {
			return
		}

		var decoded struct{ Shop string }
		require.NoError(t, json.Unmarshal(bound, &decoded))
		require.Equal(t, value, decoded.Shop)
	})
}
