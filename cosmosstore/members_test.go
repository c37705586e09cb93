package cosmosstore

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMembers_RoundTrip(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:              `{}`,
		` {"b":1,"a":2} `: `{"a":2,"b":1}`,
		`{"a":1,"a":2}`:   `{"a":2}`,
		`{"Id":1,"id":2}`: `{"Id":1,"id":2}`,
		`{"n":12345678901234567890.10,"o":{"x":[1, {"y":null}],"h":"<&>"}}`: `{"n":12345678901234567890.10,` +
			`"o":{"x":[1,{"y":null}],"h":"<&>"}}`,
		"{\"\\u0061\\n\":\"\\ud83d\\ude00\"}": `{"a\n":"\ud83d\ude00"}`,
	} {
		require.Equal(t, want, string(valueOf[document]([]byte(text)).encode()), text)
	}

	for _, text := range []string{
		``, `[]`, `null`, `1`, `{"a":1}{"b":2}`, `{"a":1}x`, `{"a":}`, `{"a"}`, `{"a":1`, `{"a":tru}`,
		`{`, "{\"a\":\"\x01\"}",
	} {
		require.Nil(t, valueOf[document]([]byte(text)), text)
	}
}

func TestMembers_KeepOrderOfOriginal(t *testing.T) {
	d := valueOf[document]([]byte(`{"a":1,"b":2,"y":3,"z":4}`))
	original := `{"z":{"b":"a"}, "gone":["a"], "\u0079":0, "z":0}`
	require.Equal(t, `{"z":4,"y":3,"a":1,"b":2}`, string(d.encodeLike([]byte(original))))
}

func FuzzMembers(f *testing.F) {
	f.Add([]byte(`{"a":{"b":[1,2.50,"x<&>"]},"a":null,"":true}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if d := valueOf[document](text); d != nil {
			require.Equal(t, d, valueOf[document](d.encode()))
			require.Equal(t, d, valueOf[document](d.encodeLike(text)))
		}
	})
}
