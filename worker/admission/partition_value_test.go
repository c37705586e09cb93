package admission_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/reason"
)

func admitWith(
	t *testing.T, s admission.PartitionSource, value string, property any,
) (admission.Message, *reason.Refusal) {
	t.Helper()

	a, err := admission.New(admission.Config{Partition: s})
	require.NoError(t, err)

	return a.Admit(&azservicebus.ReceivedMessage{
		MessageID:             "m1",
		Body:                  []byte(`{"v":` + value + `}`),
		ApplicationProperties: map[string]any{"p": property},
	})
}

func TestPartition_Values(t *testing.T) {
	for _, tt := range []struct {
		source, value string
		property      any
		want          []any
		escaped       bool
	}{
		{"body:/v", `"c7"`, nil, []any{"c7"}, false},
		{"body:/v", `"auth0|42"`, nil, []any{"auth0~7C42"}, true},
		{"body:/v", `42`, nil, []any{"42"}, true},
		{"verbatim:body:/v", `"auth0|42"`, nil, []any{"auth0|42"}, false},
		{"verbatim:body:/v", `"[42]"`, nil, []any{"[42]"}, false},
		{"verbatim:body:/v", `4.2e1`, nil, []any{42.0}, false},
		{"verbatim:body:/v", `0`, nil, []any{0.0}, false},
		{"string:body:/v", `12345678901234567890`, nil, []any{"12345678901234567890"}, false},
		{"number:property:p", `0`, "-42", []any{-42.0}, false},
		{"verbatim:property:p", `0`, int32(42), []any{42.0}, false},
		{"verbatim:property:p", `0`, amqp.UUID{15: 0xAB}, []any{"00000000-0000-0000-0000-0000000000ab"}, false},
		{"verbatim:property:p, number:body:/v", `"7"`, "TENANT#ü", []any{"TENANT#ü", 7.0}, false},
	} {
		source := admission.MustParsePartitionSource(tt.source)
		m, refusal := admitWith(t, source, tt.value, tt.property)
		require.Nil(t, refusal, "%+v", tt)
		require.Equal(t, tt.want, m.PartitionValues(), "%+v", tt)
		require.Equal(t, tt.escaped, m.PartitionEscaped(), "%+v", tt)

		if source.Verbatim() {
			typed, err := source.ParseValue(m.Partition)
			require.NoError(t, err)
			require.Equal(t, m.Partition, typed, "an operator can paste a partition")
		}
	}
}

func TestPartition_UnusableValueIsRejected(t *testing.T) {
	long := `"` + strings.Repeat("x", 1000) + `"`

	for _, tt := range []struct{ source, value, detail string }{
		{"verbatim:body:/v", `9007199254740993`, "2^53"},
		{"verbatim:body:/v", `1.5`, "neither"},
		{"verbatim:body:/v", `null`, "neither"},
		{"verbatim:body:/v", `""`, "empty"},
		{"verbatim:body:/v", `"a\u0001"`, "control"},
		{"verbatim:body:/v", `"\ud83d\ude00"`, "U+FFFF"},
		{"verbatim:body:/v", `"~actions.2026-01-01"`, "reserved"},
		{"number:body:/v", `"x"`, "not an integer"},
		{"verbatim:body:/v,verbatim:property:p", `1`, "no application property"},
		{"string:body:/v,string:body:/v,string:body:/v", long, "2048"},
	} {
		_, refusal := admitWith(t, admission.MustParsePartitionSource(tt.source), tt.value, nil)
		require.ErrorContains(t, refusal, tt.detail)
		require.Equal(t, reason.MissingPartition, refusal.Reason)
	}
}

func TestPartitionFunc_ComputesEachLevel(t *testing.T) {
	tenant := func(m admission.Message) (any, error) { return "T#" + m.ApplicationProperties["p"].(string), nil }
	seven := func(admission.Message) (any, error) { return 7, nil }
	failing := func(admission.Message) (any, error) { return nil, errors.New("no customer") }

	source := admission.PartitionFunc("customer", tenant, seven)
	require.Equal(t, "func:customer", source.String())

	m, refusal := admitWith(t, source, "0", "a")
	require.Nil(t, refusal)
	require.Equal(t, `["T#a",7]`, m.Partition)

	_, refusal = admitWith(t, source, "0", nil)
	require.ErrorContains(t, refusal, "panic")
	_, refusal = admitWith(t, admission.PartitionFunc("customer", failing), "0", nil)
	require.ErrorContains(t, refusal, "no customer")

	require.NoError(t, admission.Config{Partition: source, Content: admission.Bytes}.Validate())
	for _, invalid := range []admission.PartitionSource{
		admission.PartitionFunc("", seven),
		admission.PartitionFunc("none"),
		admission.PartitionFunc("nil", nil),
		admission.PartitionFunc("deep", seven, seven, seven, seven),
	} {
		require.ErrorContains(t, admission.Config{Partition: invalid}.Validate(), "PartitionFunc")
	}
}

func TestParsePartitionSource_RejectsAmbiguousLevels(t *testing.T) {
	for _, text := range []string{
		"property:a,body:/b", "verbatim:property:a,body:/b", "property:a,number:body:/b", "verbatim:", "verbatim:key",
		",string:session-id", "func:customer", strings.Repeat("string:session-id,", 3) + "string:session-id",
	} {
		_, err := admission.ParsePartitionSource(text)
		require.Error(t, err, text)
	}
}

func FuzzParsePartitionSource_RoundTrips(f *testing.F) {
	for _, text := range []string{"", "property:a,b", "number:body:/a", "verbatim:session-id, string:property:a,b"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		if s, err := admission.ParsePartitionSource(text); err == nil {
			require.Equal(t, s, admission.MustParsePartitionSource(s.String()))
		}
	})
}

func TestParseValue_TakesAnArrayAsAStringIfThereIsOneLevel(t *testing.T) {
	const text = `["x",1]`
	for _, name := range []string{"string:body:/p", "verbatim:body:/p"} {
		partition, err := admission.MustParsePartitionSource(name).ParseValue(text)
		require.NoError(t, err)
		require.Equal(t, []any{text}, admission.Message{Partition: partition}.PartitionValues())
	}

	_, err := admission.MustParsePartitionSource("number:body:/p").ParseValue(text)
	require.ErrorContains(t, err, "not an integer")
}
