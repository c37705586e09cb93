package testenv

import (
	"strconv"
	"strings"
	"time"
)

// A Setting is one worker environment variable.
type Setting struct{ Name, Value string }

// String returns the setting as NAME=value.
func (s Setting) String() string { return s.Name + "=" + s.Value }

// Settings returns the variables that connect a local worker to the emulators and describe its
// queue. They have the same names as in Azure. Call [Env.Serve] first.
func (e *Env) Settings() []Setting {
	e.servers.mu.Lock()
	at := e.servers.served
	e.servers.mu.Unlock()
	source := []Setting{{"SERVICEBUS_QUEUE", e.Queue.Name}}
	if topic, subscription, ok := strings.Cut(e.Queue.Name, subscriptionsInfix); ok {
		source = []Setting{{"SERVICEBUS_TOPIC", topic}, {"SERVICEBUS_SUBSCRIPTION", subscription}}
	}

	return append(source, []Setting{
		{"SERVICEBUS_CONNECTION_STRING", e.Broker.ConnectionString(at.AMQP)},
		{"COSMOS_ENDPOINT", "http://" + at.Cosmos},
		{"COSMOS_KEY", e.Account.Key()},
		{"COSMOS_DATABASE", e.Database},
		{"COSMOS_CONTAINER", e.Container},
		{"WORKER_LOCK_DURATION", e.Queue.LockDuration.String()},
		{"WORKER_MAX_DELIVERY_COUNT", strconv.Itoa(e.Queue.MaxDeliveryCount)},
		{"WORKER_MESSAGE_TTL", min(e.Queue.DefaultMessageTimeToLive, maxMessageTTL).String()},
		{"WORKER_DUPLICATE_DETECTION_WINDOW", e.duplicateWindow().String()},
	}...)
}

// maxMessageTTL is the longest time to live that the worker accepts. It stands for an unlimited one.
const maxMessageTTL = 100 * 365 * 24 * time.Hour

// subscriptionsInfix separates the topic and subscription names in a path.
const subscriptionsInfix = "/Subscriptions/"

// SendsTo returns the entity to send the worker's messages to: its queue, or its subscription's
// topic.
func (e *Env) SendsTo() string {
	to, _, _ := strings.Cut(e.Queue.Name, subscriptionsInfix)
	return to
}

// duplicateWindow returns the queue's duplicate detection window, or zero if detection is off.
func (e *Env) duplicateWindow() time.Duration {
	if !e.Queue.RequiresDuplicateDetection {
		return 0
	}
	return e.Queue.DuplicateDetectionHistoryTimeWindow
}

// Environ returns the settings in the form of os.Environ.
func (e *Env) Environ() []string {
	var environ []string
	for _, s := range e.Settings() {
		environ = append(environ, s.String())
	}
	return environ
}
