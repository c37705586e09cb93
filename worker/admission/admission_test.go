package admission_test

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/fixture/scenario"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

func newAdmitter(t testing.TB, cfg admission.Config) *admission.Admitter {
	t.Helper()
	a, err := admission.New(cfg)
	require.NoError(t, err)
	return a
}

func admit(t testing.TB, a *admission.Admitter, m *azservicebus.ReceivedMessage) admission.Message {
	t.Helper()
	msg, refusal := a.Admit(m)
	require.Nil(t, refusal)
	return msg
}

func simple(id, text string) *azservicebus.ReceivedMessage {
	return &azservicebus.ReceivedMessage{MessageID: id, Body: []byte(text)}
}

func TestAdmit_CopiesMetadata(t *testing.T) {
	at, sequence := time.Date(2024, 5, 1, 10, 0, 0, 0, time.UTC), int64(7)
	m := simple("1042", "\ufeff{\"amount\":40.0}")
	m.CorrelationID = new("c")
	m.Subject = new("s")
	m.ContentType = new("application/json")
	m.SessionID = new("g")
	m.EnqueuedTime = &at
	m.SequenceNumber = &sequence
	m.DeliveryCount = 3
	m.ApplicationProperties = map[string]any{"tenant": "t"}
	msg := admit(t, newAdmitter(t, admission.Config{}), m)
	want, err := fingerprint.Compute([]byte(`{"amount":40}`), fingerprint.Parameters{
		Version:   1,
		Algorithm: "sha256",
		Form:      "json",
	})

	require.NoError(t, err)
	require.Equal(t, identity.Text("1042"), msg.Key)
	require.Equal(t, "1042", msg.DocumentID)
	require.Equal(t, `{"amount":40.0}`, string(msg.Body))
	require.Equal(t, want, msg.Fingerprint)
	require.Equal(t, []any{"1042", "c", "s", "application/json", "g"},
		[]any{msg.MessageID, msg.CorrelationID, msg.Subject, msg.ContentType, msg.SessionID})
	require.Equal(t, []any{at, int64(7), uint32(3), m.ApplicationProperties},
		[]any{msg.EnqueuedAt, msg.SequenceNumber, msg.DeliveryCount, msg.ApplicationProperties})

	bare := admit(t, newAdmitter(t, admission.Config{}), simple("1", "{}"))
	require.Equal(t, []any{time.Time{}, int64(0), uint32(0), ""},
		[]any{bare.EnqueuedAt, bare.SequenceNumber, bare.DeliveryCount, bare.Subject})
}

func TestAdmit_FallsBackToRawMessage(t *testing.T) {
	m := &azservicebus.ReceivedMessage{RawAMQPMessage: &azservicebus.AMQPAnnotatedMessage{
		Header: &azservicebus.AMQPAnnotatedMessageHeader{DeliveryCount: 4},
		Properties: &azservicebus.AMQPAnnotatedMessageProperties{
			MessageID:     uint64(42),
			CorrelationID: amqp.UUID{1},
		},
		ApplicationProperties: map[string]any{"tenant": "t"},
		Body:                  azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte("{"), []byte("}")}},
	}}

	msg := admit(t, newAdmitter(t, admission.Config{}), m)
	require.Equal(t, "ulong(42)", msg.MessageID)
	require.Equal(t, "uuid(01000000-0000-0000-0000-000000000000)", msg.CorrelationID)
	require.Equal(t, uint32(5), msg.DeliveryCount)
	require.Equal(t, "t", msg.ApplicationProperties["tenant"])
	require.Equal(t, "{}", string(msg.Body))
}

func TestAdmit_ScopesKeysByConsumer(t *testing.T) {
	m := simple("x1", `{"a":1}`)
	none := admit(t, newAdmitter(t, admission.Config{}), m)
	billing := admit(t, newAdmitter(t, admission.Config{Consumer: "billing"}), m)
	shipping := admit(t, newAdmitter(t, admission.Config{Consumer: "shipping"}), m)
	require.Equal(t, []string{"x1", "~for.billing.x1", "~for.shipping.x1"},
		[]string{none.DocumentID, billing.DocumentID, shipping.DocumentID})
	require.Equal(t, identity.Key{Consumer: "billing", Kind: identity.String, Value: "x1"}, billing.Key)
}

// Admits a message under each configuration, and rehashes it under every other with the same key.
func TestRehash_UsesStoredParameters(t *testing.T) {
	configs := map[string]admission.Config{
		"plain":          {Content: admission.JSON},
		"ignoring":       {Content: admission.JSON, Ignore: []string{"/sentAt", "/data/at"}},
		"another ignore": {Content: admission.JSON, Ignore: []string{"/time"}},
		"only":           {Content: admission.JSON, Only: []string{"/data", "/id"}},
		"bytes":          {Content: admission.JSON, Form: "bytes"},
		"data":           {Content: admission.JSON, CloudEventData: true},
		"data and only":  {Content: admission.JSON, CloudEventData: true, Only: []string{"/a"}},
		"unwrapping":     {Content: admission.JSON, UnwrapJSONString: true},
		"all options": {
			Content:          admission.JSON,
			CloudEventData:   true,
			UnwrapJSONString: true,
			Ignore:           []string{"/at"},
		},
	}

	event := `{"specversion":"1.0","id":"e1","source":"/s","time":"10:00","data":{"a":1,"at":2}}`
	binary := simple("m", `{"a":1,"data":1,"at":2}`)
	binary.ApplicationProperties = map[string]any{"cloudEvents:id": "e1", "cloudEvents:specversion": "1.0"}
	for text, m := range map[string]*azservicebus.ReceivedMessage{
		"event":                  simple("m", event),
		"an event in a string":   simple("m", `"`+strings.ReplaceAll(event, `"`, `\"`)+`"`),
		"an event in properties": binary,
	} {
		for before, first := range configs {
			for after, second := range configs {
				stored, refusal := newAdmitter(t, first).Admit(m)
				if refusal != nil {
					continue // a double-encoded event has no data unless it is unwrapped
				}

				later := newAdmitter(t, second)
				arrived, refusal := later.Admit(m)
				if refusal != nil {
					continue
				}

				again, err := later.Rehash(arrived, stored.Fingerprint.Parameters)
				require.NoError(t, err, "%s: %s, then %s", text, before, after)
				require.Equal(t, stored.Fingerprint, again, "%s: %s, then %s", text, before, after)
				content, err := later.Content(arrived, stored.Fingerprint.Parameters)
				require.NoError(t, err)
				require.Equal(t, string(stored.Body), string(content))
			}
		}
	}
}

func TestRehash_Errors(t *testing.T) {
	a := newAdmitter(t, admission.Config{})
	msg := admit(t, a, simple("1", `{"a":1}`))
	_, err := a.Rehash(msg, fingerprint.Parameters{Version: 9, Algorithm: "sha256", Form: "json"})
	require.ErrorIs(t, err, fingerprint.ErrUnknownParameters)

	parameters, err := fingerprint.NewParameters("json", nil, []string{"/b"})
	require.NoError(t, err)
	_, err = a.Rehash(msg, parameters)
	_, ok := errors.AsType[*fingerprint.Problem](err)
	require.True(t, ok, "%v", err)

	parameters = msg.Fingerprint.Parameters
	parameters.Part = fingerprint.PartData
	_, err = a.Rehash(msg, parameters)
	refusal, ok := errors.AsType[*reason.Refusal](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, reason.MissingSelection, refusal.Reason)

	made := admission.Message{Body: []byte(`{"a":1.0}`)}
	f, err := a.Rehash(made, msg.Fingerprint.Parameters)
	require.NoError(t, err, "a message built in code has only Body")
	require.Equal(t, msg.Fingerprint, f)
}

func TestKey_ToleratesUnreadableBody(t *testing.T) {
	m := simple("1042", "<order/>")
	key, _, refusal := newAdmitter(t, admission.Config{}).Key(m)
	require.Nil(t, refusal)
	require.Equal(t, identity.Text("1042"), key)

	_, _, refusal = newAdmitter(t, admission.Config{KeySource: admission.FromBody("/id")}).Key(m)
	require.Equal(t, reason.NotJSON, refusal.Reason)
	partition, err := admission.ParsePartitionSource("body:/id")
	require.NoError(t, err)
	_, refusal = newAdmitter(t, admission.Config{Partition: partition}).Admit(m)
	require.Equal(t, reason.NotJSON, refusal.Reason, "the body error takes precedence over the missing partition")

	byBody := newAdmitter(t, admission.Config{KeySource: admission.FromBody("/id")})
	key, _, refusal = byBody.Key(simple("x", `{"id":"7"}`))
	require.Nil(t, refusal)
	require.Equal(t, identity.Text("7"), key)
}

func TestCloudEvent_LimitsApplyToData(t *testing.T) {
	a := newAdmitter(t, admission.Config{KeySource: admission.FromCloudEvents(), CloudEventData: true})
	event := func(source, data string) *azservicebus.ReceivedMessage {
		return simple("m",
			`{"specversion":"1.0","id":"`+strings.Repeat("i", 600)+`","source":"`+source+`","data":`+data+`}`)
	}
	const deepest = fingerprint.MaxDepth - 1
	nested := strings.Repeat(`{"a":`, deepest) + "1" + strings.Repeat("}", deepest)
	require.Equal(t, nested, string(admit(t, a, event("/s", nested)).Body))

	_, refusal := a.Admit(event("/s", `{"a":`+nested+`}`))
	require.Equal(t, reason.TooDeep, refusal.Reason)
	_, refusal = a.Admit(event(strings.Repeat("s", 600), "{}"))
	require.Equal(t, reason.KeyTooLong, refusal.Reason, "source and id together are the key")
}

func TestCloudEvent_NamesMissingAttribute(t *testing.T) {
	a := newAdmitter(t, admission.Config{KeySource: admission.FromCloudEvents()})
	for text, want := range map[string]string{
		`{"id":"1","source":"/s"}`:            `its body has no "specversion"`,
		`{"specversion":"1.0","id":"1"}`:      "CloudEvent's source as the key: it is missing",
		`{"specversion":"1.0","source":1}`:    "CloudEvent's source as the key: it is a number and not a string",
		`{"specversion":"1.0","source":"/s"}`: "CloudEvent's id as the key: it is missing",
	} {
		_, refusal := a.Admit(simple("m", text))
		require.Equal(t, reason.MissingMessageID, refusal.Reason)
		require.Contains(t, refusal.Detail, want)
	}
}

func TestAdmit_NilMessage(t *testing.T) {
	for _, source := range []admission.KeySource{
		{}, admission.FromProperty("id"), admission.FromBody("/id"), admission.FromCloudEvents(),
	} {
		a := newAdmitter(t, admission.Config{KeySource: source})
		_, refusal := a.Admit(nil)
		require.NotNil(t, refusal)

		_, _, refusal = a.Key(nil)
		require.NotNil(t, refusal)
	}
}

func TestAdmit_RejectsUnsupportedIDType(t *testing.T) {
	m := simple("", "{}")
	m.RawAMQPMessage = &azservicebus.AMQPAnnotatedMessage{
		Properties: &azservicebus.AMQPAnnotatedMessageProperties{MessageID: int32(7)},
	}
	_, refusal := newAdmitter(t, admission.Config{}).Admit(m)
	require.Equal(t, reason.UnsupportedMessageIDType, refusal.Reason)
	require.Contains(t, refusal.Detail, "int")
}

func TestAdmit_DoesNotModifyMessage(t *testing.T) {
	text := ` {"b":[2,1],"a":"\u0041"} `
	m := simple("1", text)
	m.RawAMQPMessage = &azservicebus.AMQPAnnotatedMessage{
		Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{m.Body}},
	}
	msg := admit(t, newAdmitter(t, admission.Config{}), m)
	require.Equal(t, text, string(m.Body))
	require.Equal(t, text, string(msg.Body), "the body is passed verbatim")
}

func TestKeySource_RoundTrips(t *testing.T) {
	for text, want := range map[string]admission.KeySource{
		"":                               {},
		"message-id":                     {},
		"cloudevents":                    admission.FromCloudEvents(),
		"property:NServiceBus.MessageId": admission.FromProperty("NServiceBus.MessageId"),
		"property:a:b":                   admission.FromProperty("a:b"),
		"body:/order/id":                 admission.FromBody("/order/id"),
	} {
		got, err := admission.ParseKeySource(text)
		require.NoError(t, err)
		require.Equal(t, want, got)

		again, err := admission.ParseKeySource(got.String())
		require.NoError(t, err)
		require.Equal(t, want, again)
	}

	for _, text := range []string{
		"messageid", "property", "property:", "property: ", "property:a\n", "body:/a\u0000", "body:/a\u200b", "body:",
		"body:id", "body:/~", "correlation-id", "cloudevents:x",
	} {
		_, err := admission.ParseKeySource(text)
		require.Error(t, err, text)
	}
}

func TestConfig_ReportsAllProblems(t *testing.T) {
	err := admission.Config{
		KeySource: admission.FromBody("id"), Consumer: " x", Content: "xml",
		Body: body.Options{MaxBytes: -1, Binary: true}, Form: "text", Ignore: []string{""}, Only: []string{"x"},
	}.Validate()
	for _, field := range []string{
		"key source", "consumer", "Content", "MaxBytes", "Binary", "form", "ignore", "only",
	} {
		require.ErrorContains(t, err, field)
	}

	err = admission.Config{
		Content:          admission.Bytes,
		Form:             "json",
		KeySource:        admission.FromBody("/id"),
		CloudEventData:   true,
		UnwrapJSONString: true,
	}.Validate()

	for _, field := range []string{"Form", "KeySource", "CloudEventData", "UnwrapJSONString"} {
		require.ErrorContains(t, err, field)
	}

	for _, consumer := range []string{
		"\u200b", "\xff", strings.Repeat("x", 65), "billing\n", "a\tb", "a\u2028b", "a\u200bb", "\x7fa",
	} {
		require.ErrorContains(t, admission.Config{Consumer: consumer}.Validate(), "consumer")
	}

	require.ErrorContains(t, admission.Config{Ignore: []string{"/a"}, Only: []string{"/a/b"}}.Validate(),
		"has no effect")
	_, err = admission.New(admission.Config{Content: "xml"})
	require.ErrorContains(t, err, "xml")
	require.ErrorContains(t, admission.Config{Ignore: []string{"/sentAt\r"}}.Validate(), "invisible character")
	require.ErrorContains(t, admission.Config{Only: []string{"/a\n"}}.Validate(), "invisible character")
	require.NoError(t, admission.Config{Consumer: "Zoë & 二"}.Validate())
	require.NoError(t, admission.Config{}.Validate())
	require.NoError(t, admission.Config{Content: admission.Bytes, KeySource: admission.FromCloudEvents()}.Validate())
}

func TestAdmit_ExplainsOffsetsAfterUnwrapping(t *testing.T) {
	m := simple("1", string(scenario.Gzip(t, []byte(`{"a":NaN}`))))
	m.ApplicationProperties = map[string]any{"Content-Encoding": "gzip"}
	_, refusal := newAdmitter(t, admission.Config{}).Admit(m)
	require.Equal(t, reason.NotJSON, refusal.Reason)
	require.Contains(t, refusal.Detail, "Offsets refer to the content")
}

func TestAdmit_HintsAtPropertyCase(t *testing.T) {
	a, err := admission.New(admission.Config{KeySource: admission.FromProperty("X-Order")})
	require.NoError(t, err)
	for _, tt := range []struct {
		name       string
		properties map[string]any
		says       string
	}{
		{
			"another case", map[string]any{"x-order": "1", "X-ORDER": "2"},
			`there is no application property of this name. It has "X-ORDER", and names are case-sensitive. The sender`,
		},
		{
			"another case, and null", map[string]any{"x-order": nil},
			"there is no application property of this name. The sender",
		},
		{"none", nil, "there is no application property of this name. The sender"},
	} {
		_, refusal := a.Admit(&azservicebus.ReceivedMessage{ApplicationProperties: tt.properties, Body: []byte(`{}`)})
		require.Equal(t, reason.MissingMessageID, refusal.Reason, tt.name)
		require.Contains(t, refusal.Detail, tt.says, tt.name)
	}
}

func TestCloudEvent_RejectsBatch(t *testing.T) {
	a, err := admission.New(admission.Config{CloudEventData: true})
	require.NoError(t, err)
	_, refusal := a.Admit(&azservicebus.ReceivedMessage{
		MessageID: "1",
		Body:      []byte(` [{"specversion":"1.0","id":"e","source":"/s","type":"t","data":{}}]`),
	})
	require.Equal(t, reason.MissingSelection, refusal.Reason)
	require.Contains(t, refusal.Detail, "each event as a separate message")
}

func TestCloudEvent_AttributesErrorsToData(t *testing.T) {
	a, err := admission.New(admission.Config{CloudEventData: true})
	require.NoError(t, err)
	_, refusal := a.Admit(&azservicebus.ReceivedMessage{
		MessageID: "1",
		Body:      []byte(`{"specversion":"1.0","id":"e","source":"/s","type":"t","data":null}`),
	})
	require.Equal(t, reason.BodyNotObject, refusal.Reason)
	require.Contains(t, refusal.Detail, "the data of the CloudEvent")
}

// Measures total allocations for worst-case messages of 1 MB.
func TestAdmit_MemoryIsLinear(t *testing.T) {
	const size, multiple = 1 << 20, 16
	a := newAdmitter(t, admission.Config{Ignore: []string{"/at"}})
	for name, text := range map[string]string{
		"numbers":      `{"a":[1` + strings.Repeat(",1", size/2) + `]}`,
		"many members": `{"zz":0` + members(size) + `}`,
		"escapes":      `{"a":"` + strings.Repeat(`\u0001`, size/6) + `"}`,
		"brackets":     strings.Repeat("[", size),
		"deep": strings.Repeat(`{"n":0,"m":`, 120) + `"` + strings.Repeat("x", size) + `"` +
			strings.Repeat(`,"a":0}`, 120),
		"long names": strings.Repeat(`{"`+strings.Repeat("n", size/200)+`":`, 100) + `[1` +
			strings.Repeat(",1", size/4) + `]` + strings.Repeat("}", 100),
		"two sections": `{"a":"` + strings.Repeat("x", size) + `"}`,
		"gzip":         string(scenario.Gzip(t, bytes.Repeat([]byte("x"), 2*size))),
	} {
		t.Run(name, func(t *testing.T) {
			half := len(text) / 2
			m := &azservicebus.ReceivedMessage{MessageID: "1", RawAMQPMessage: &azservicebus.AMQPAnnotatedMessage{
				Body: azservicebus.AMQPAnnotatedMessageBody{Data: [][]byte{[]byte(text[:half]), []byte(text[half:])}},
			}}
			if name == "gzip" {
				m.ApplicationProperties = map[string]any{"Content-Encoding": "gzip"}
			}

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, refusal := a.Admit(m)
			runtime.ReadMemStats(&after)
			require.Equal(t, name == "brackets" || name == "gzip", refusal != nil, "%v", refusal)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(multiple*max(len(text), body.DefaultMaxBytes)))
		})
	}
}

// members returns members in descending order, so sorting moves every one.
func members(size int) string {
	var b strings.Builder
	for n := size / 10; n > 0; n-- {
		fmt.Fprintf(&b, `,"%06x":0`, n)
	}
	return b.String()
}

func TestAdmit_BodyIsSafeToAppendTo(t *testing.T) {
	a := newAdmitter(t, admission.Config{CloudEventData: true})
	m := admit(t, a, simple("1", `{"specversion":"1.0","data":{"a":1},"id":"e-1","source":"/shop","type":"t"}`))
	before, err := a.Rehash(m, m.Fingerprint.Parameters)
	require.NoError(t, err)
	require.Equal(t, `{"a":1,"b":2}`, string(append(m.Body[:len(m.Body)-1], `,"b":2}`...)))

	after, err := a.Rehash(m, m.Fingerprint.Parameters)
	require.NoError(t, err)
	require.Equal(t, before, after)
}
