package body

import (
	"bytes"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/fingerprint"
)

// idHeaders repeat the ID in MassTransit's raw JSON, NServiceBus and Rebus messages.
var idHeaders = [...]string{"MessageId", "NServiceBus.MessageId", "rbs2-msg-id"}

// ConfirmsID reports whether a MassTransit envelope or a framework's header repeats the MessageId,
// in any spelling of a GUID. The broker cannot have assigned such an ID.
func ConfirmsID(m *azservicebus.ReceivedMessage) bool {
	same := func(guid string) bool {
		return guid != "" && strings.EqualFold(strings.ReplaceAll(guid, "-", ""), m.MessageID)
	}

	for _, name := range idHeaders {
		if guid, _ := Properties(m)[name].(string); same(guid) {
			return true
		}
	}

	decoded, _ := Decode(m, Options{})
	envelope := decoded.Bytes
	if !bytes.Contains(envelope, []byte("messageId")) {
		return false
	}
	if inner, quoted := fingerprint.Unquote(envelope); quoted {
		envelope = inner
	}

	raw, _ := fingerprint.Extract(envelope, "/messageId")
	guid, _ := fingerprint.Unquote(raw)

	return same(string(guid))
}
