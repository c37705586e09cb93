package admission

import (
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/identity"
)

// isRequest reports whether m was built from a worker.Request. Its MessageId is then an
// [identity.Key], a type that no message from a broker can have.
func isRequest(m *azservicebus.ReceivedMessage) bool {
	if m.RawAMQPMessage == nil || m.RawAMQPMessage.Properties == nil {
		return false
	}
	_, ok := m.RawAMQPMessage.Properties.MessageID.(identity.Key)
	return ok
}

// forRequests keeps the settings that requests share with messages. Key source, envelope and hash
// selections describe the queue's senders, so they do not apply.
func (c Config) forRequests() Config {
	return Config{
		Consumer:  c.Consumer,
		Partition: c.Partition,
		Content:   c.Content,
		Body:      BodyOptions{MaxBytes: c.Body.MaxBytes, AllowEmpty: true, RefuseDataContract: true},
	}
}
