package admission_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

func keyedBy(t testing.TB, text string) *admission.Admitter {
	t.Helper()
	source, err := admission.ParseKeySource(text)
	require.NoError(t, err)
	return newAdmitter(t, admission.Config{KeySource: source})
}

func TestParseKeySource_SplitsOnlyBeforeASource(t *testing.T) {
	body, property, composite := admission.FromBody, admission.FromProperty, admission.CompositeKey
	event := admission.FromCloudEvents()

	for text, want := range map[string]admission.KeySource{
		"body:/a,b":                          body("/a,b"),
		"body:/a,/b":                         body("/a,/b"),
		"body:/a,":                           body("/a,"),
		"body:/a,string:b":                   body("/a,string:b"),
		"property:a, message-ids":            property("a, message-ids"),
		"body:/a,body:/b":                    composite(body("/a"), body("/b")),
		"body:/a,b, property:c,d":            composite(body("/a,b"), property("c,d")),
		"body:/a,,body:/b":                   composite(body("/a,"), body("/b")),
		"verbatim:body:/a,verbatim:body:/b":  composite(body("/a"), body("/b")),
		"property:a,message-id,cloudevents":  composite(property("a"), admission.KeySource{}, event),
		"message-id,body:/a,body:/b,body:/c": composite(admission.KeySource{}, body("/a"), body("/b"), body("/c")),
	} {
		for _, spelling := range []string{text, want.String()} {
			got, err := admission.ParseKeySource(spelling)
			require.NoError(t, err, spelling)
			require.Equal(t, want, got, spelling)
		}
	}

	for _, text := range []string{
		",body:/a", "body:/a,body:", "body:/a,body:b", "body:/a,body:/a", "message-id,", "verbatim:", "composite",
		"body:/a,number:body:/b", "body:/a,session-id", "body:/a,body:/b,body:/c,body:/d,body:/e",
	} {
		_, err := admission.ParseKeySource(text)
		require.Error(t, err, text)
	}
}

func TestCompositeKey_IsValidated(t *testing.T) {
	a, b := admission.FromProperty("a"), admission.FromBody("/b")

	for want, c := range map[string]admission.Config{
		"0 parts":           {KeySource: admission.CompositeKey()},
		"list its parts":    {KeySource: admission.CompositeKey(a, admission.CompositeKey(a, b))},
		"reads as two":      {KeySource: admission.CompositeKey(a, admission.FromBody("/x,body:/y"))},
		"needs a JSON body": {KeySource: admission.CompositeKey(a, b), Content: admission.Bytes},
	} {
		require.ErrorContains(t, c.Validate(), want)
	}
}

func TestCompositeKey_IsAJSONArray(t *testing.T) {
	const two = "body:/a,body:/b"

	for _, c := range []struct{ source, body, want string }{
		{two, `{"b":"t","a":"e-7"}`, `["e-7","t"]`},
		{two, `{"a":4.2e1,"b":"42"}`, `[42,"42"]`},
		{two, `{"a":"x\",\"y","b":"\u00e9<\/\u2028\n\u0001"}`, `["x\",\"y","é</` + "\u2028" + `\n\u0001"]`},
		{"message-id,body:/a", `{"a":1}`, `["m",1]`},
		{"cloudevents,body:/time", `{"specversion":"1.0","source":"s","id":"i","time":"t"}`, `["s","i","t"]`},
		{"body:/a,b", `{"a,b":"x"}`, "x"},
	} {
		require.Equal(t, identity.Text(c.want), admit(t, keyedBy(t, c.source), simple("m", c.body)).Key)
	}

	half := strings.Repeat("x", admission.MaxKeyBytes/2)
	for body, want := range map[string]string{
		`{"a":"x"}`:         reason.MissingMessageID,
		`{"a":"x","b":" "}`: reason.MissingMessageID,
		`{"a":"x","b":1.5}`: reason.MissingMessageID,
		`{"a":"x","b":"y"`:  reason.NotJSON,
		`{"a":"` + half + `","b":"` + half + `"}`: reason.KeyTooLong,
	} {
		key, _, refusal := keyedBy(t, two).Key(simple("m", body))
		require.NotNil(t, refusal, body)
		require.Equal(t, want, refusal.Reason, body)
		require.Zero(t, key)
	}
}

func TestKeyValue_AcceptsAnySpelling(t *testing.T) {
	a := keyedBy(t, "body:/a,body:/b")

	got, err := a.KeyValue(` [ "\u00e9", 4.2e1 ] `)
	require.NoError(t, err)
	require.Equal(t, `["é",42]`, got)

	for _, text := range []string{"e-7", `["e-7"]`, `["a","b","c"]`, `["a",null]`, `["a",1.5]`, `["a","\ud800"]`} {
		_, err := a.KeyValue(text)
		require.ErrorContains(t, err, "JSON array of 2", text)
	}
}

// A key from which its values can be read back belongs to no other values.
func FuzzCompositeKey_IsReversible(f *testing.F) {
	f.Add(`a","b`, `\`)
	a := keyedBy(f, "property:a,property:b")

	f.Fuzz(func(t *testing.T, first, second string) {
		m := simple("m", "{}")
		m.ApplicationProperties = map[string]any{"a": first, "b": second}
		key, _, refusal := a.Key(m)
		if refusal != nil {
			return
		}

		var values []string
		require.NoError(t, json.Unmarshal([]byte(key.Value), &values))
		require.Equal(t, []string{first, second}, values)

		typed, err := a.KeyValue(key.Value)
		require.NoError(t, err)
		require.Equal(t, key.Value, typed)
	})
}
