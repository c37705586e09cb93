package worker

import (
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"
)

func TestSenderSpans_PropertiesPrecedeTheCloudEvent(t *testing.T) {
	t.Parallel()

	parent := func(digit string) string { return "00-" + strings.Repeat(digit, 32) + "-b7ad6b7169203331-01" }
	event := `{"specversion":"1.0","data":{},"traceparent":"` + parent("e") + `","tracestate":"by=event"}`
	type properties = map[string]any

	for name, c := range map[string]struct {
		properties properties
		body       string
		want       []string // the first digit of each trace ID, and its state
	}{
		"structured":       {nil, event, []string{"e by=event"}},
		"byte order mark":  {nil, "\ufeff" + event, []string{"e by=event"}},
		"encoded twice":    {nil, strconv.Quote(event), []string{"e by=event"}},
		"both":             {properties{"traceparent": parent("a")}, event, []string{"a ", "e by=event"}},
		"Diagnostic-Id":    {properties{"Diagnostic-Id": parent("d")}, event, []string{"d ", "e by=event"}},
		"the same span":    {properties{"traceparent": parent("e")}, event, []string{"e "}},
		"invalid property": {properties{"traceparent": "00-zz", "tracestate": "by=hop"}, event, []string{"e by=event"}},
		"not an event":     {nil, `{"traceparent":"` + parent("e") + `"}`, nil},
		"in the data":      {nil, `{"specversion":"1.0","data":` + event + `}`, nil},
		"not a string":     {nil, `{"specversion":"1.0","traceparent":7}`, nil},
		"not JSON":         {nil, "traceparent\xff", nil},
		"binary, whose data looks like an event": {
			properties{"cloudEvents:specversion": "1.0"}, event, nil,
		},
		"binary": {
			properties{"cloudEvents_id": "1", "cloudEvents_traceparent": parent("b"), "cloudEvents_tracestate": "by=b"},
			event,
			[]string{"b by=b"},
		},
	} {
		var got []string
		m := &azservicebus.ReceivedMessage{ApplicationProperties: c.properties, Body: []byte(c.body)}
		for _, span := range senderSpans(m) {
			got = append(got, span.TraceID().String()[:1]+" "+span.TraceState().String())
		}
		assert.Equal(t, c.want, got, name)
	}
}
