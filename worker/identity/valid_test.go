package identity_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/identity"
)

func TestKeyValidate_RequiresCanonicalForm(t *testing.T) {
	for _, tt := range []struct {
		name string
		key  identity.Key
		want string
	}{
		{"text", identity.Text("1042 "), ""},
		{"empty string", identity.Text(""), "empty"},
		{"whitespace", identity.Text(" \u200b"), "no visible character"},
		{"invalid UTF-8", identity.Text("\xff"), "not UTF-8"},
		{
			"stray source", identity.Key{Kind: identity.String, Source: "s", Value: "1"},
			"only a cloudevent has a source",
		},
		{"unknown kind", identity.Key{Kind: "x", Value: "1"}, "not a kind of key"},
		{"unsigned long", identity.Key{Kind: identity.Ulong, Value: "18446744073709551615"}, ""},
		{
			"unsigned long that is too large", identity.Key{Kind: identity.Ulong, Value: "18446744073709551616"},
			"canonical form of a ulong",
		},
		{"ulong with leading zero", identity.Key{Kind: identity.Ulong, Value: "042"}, "canonical form of a ulong"},
		{"uuid", identity.Key{Kind: identity.UUID, Value: "3f2504e0-4f89-41d3-9a0c-0305e82c3301"}, ""},
		{
			"uuid in upper case", identity.Key{Kind: identity.UUID, Value: "3F2504E0-4F89-41D3-9A0C-0305E82C3301"},
			"canonical form of a uuid",
		},
		{"UUID with misplaced hyphens", identity.Key{
			Kind:  identity.UUID,
			Value: "3f2504e04-f89-41d3-9a0c-0305e82c3301",
		}, "canonical form of a uuid"},
		{"binary", identity.Key{Kind: identity.Binary, Value: "00ff"}, ""},
		{"odd hex length", identity.Key{Kind: identity.Binary, Value: "00f"}, "canonical form of a binary"},
		{"number", identity.Key{Kind: identity.Number, Value: "-17"}, ""},
		{"zero", identity.Key{Kind: identity.Number, Value: "0"}, ""},
		{"minus zero", identity.Key{Kind: identity.Number, Value: "-0"}, "canonical form of a number"},
		{"number with a fraction", identity.Key{Kind: identity.Number, Value: "17.0"}, "canonical form of a number"},
		{"event", identity.Key{Kind: identity.CloudEvent, Source: "/s", Value: "1"}, ""},
		{
			"event without source", identity.Key{Kind: identity.CloudEvent, Value: "1"},
			"the source of a cloudevent is empty",
		},
		{"event without id", identity.Key{Kind: identity.CloudEvent, Source: "/s"}, "the id of a cloudevent is empty"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := tt.key.Validate()
			if tt.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func FuzzPartDocumentID_RoundTrips(f *testing.F) {
	f.Add("1042", "line-1")
	f.Add("~part.x", "~part.y")
	f.Add(strings.Repeat("x", 300), "a.b")
	f.Fuzz(func(t *testing.T, value, part string) {
		guard := identity.Text(value).DocumentID()
		documentID, name, err := identity.ParsePartDocumentID(identity.PartDocumentID(guard, part))
		if err != nil {
			require.ErrorIs(t, err, identity.ErrDigest)
			return
		}
		require.Equal(t, [2]string{guard, part}, [2]string{documentID, name})

		_, _, err = identity.ParsePartDocumentID(guard)
		require.Error(t, err, "the id of a key names no part")
	})
}
