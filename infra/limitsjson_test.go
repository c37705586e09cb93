package infra_test

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// limitsFile mirrors limits.json. The templates read that file at compile time, and these tests
// compare the code, the snapshots and the emulator configuration with it.
type limitsFile struct {
	Queue    queueLimits           `json:"queue"`
	Store    storeLimits           `json:"store"`
	Worker   workerLimits          `json:"worker"`
	Scale    scaleLimits           `json:"scale"`
	Sizes    map[string]sizeLimits `json:"sizes"`
	Emulator emulatorLimits        `json:"emulator"`
}

// queueLimits holds the settings of the Service Bus queue.
type queueLimits struct {
	LockDuration             duration `json:"lockDuration"`
	MaxDeliveryCount         int      `json:"maxDeliveryCount"`
	MessageTimeToLive        duration `json:"messageTimeToLive"`
	DuplicateDetectionWindow duration `json:"duplicateDetectionWindow"`
	MaxSizeMegabytes         int      `json:"maxSizeMegabytes"`
}

// storeLimits holds the container settings and the deduplication window.
type storeLimits struct {
	PartitionKeyPath    string `json:"partitionKeyPath"`
	PartitionKeyVersion int    `json:"partitionKeyVersion"`
	// DefaultTimeToLiveSeconds is -1, so only items with a TTL expire.
	DefaultTimeToLiveSeconds int `json:"defaultTimeToLiveSeconds"`
	// InboxRecordRetention is the TTL of separate inbox records.
	InboxRecordRetention duration `json:"inboxRecordRetention"`
	// ReviewWindow is how long after its arrival a dead letter may still be reprocessed.
	ReviewWindow duration `json:"reviewWindow"`
}

// workerLimits holds the process and probe settings.
type workerLimits struct {
	Concurrency             int    `json:"concurrency"`
	DrainTimeoutSeconds     int    `json:"drainTimeoutSeconds"`
	TerminationGraceSeconds int    `json:"terminationGraceSeconds"`
	HealthPort              int    `json:"healthPort"`
	LivenessPath            string `json:"livenessPath"`
	ReadinessPath           string `json:"readinessPath"`
}

// scaleLimits holds the settings of the scale rule.
type scaleLimits struct {
	MessagesPerReplica     int `json:"messagesPerReplica"`
	ActivationMessages     int `json:"activationMessages"`
	MinReplicas            int `json:"minReplicas"`
	MaxReplicas            int `json:"maxReplicas"`
	PollingIntervalSeconds int `json:"pollingIntervalSeconds"`
	CooldownSeconds        int `json:"cooldownSeconds"`
}

// sizeLimits holds a replica's CPU, memory and GOMEMLIMIT.
type sizeLimits struct {
	CPU           string `json:"cpu"`
	Memory        string `json:"memory"`
	GoMemoryLimit string `json:"goMemoryLimit"`
}

// emulatorLimits overrides the queueLimits that the official emulator does not support.
type emulatorLimits struct {
	MessageTimeToLive        duration `json:"messageTimeToLive"`
	DuplicateDetectionWindow duration `json:"duplicateDetectionWindow"`
}

// duration holds one value in both formats that the templates need.
type duration struct {
	// ISO8601 is for the queue, such as PT1M.
	ISO8601 string `json:"iso8601"`
	// Seconds is for the worker.
	Seconds int64 `json:"seconds"`
}

// Value converts d to a [time.Duration].
func (d duration) Value() time.Duration { return time.Duration(d.Seconds) * time.Second }

// limits reads limits.json and rejects unknown fields.
func limits(t *testing.T) limitsFile {
	t.Helper()
	raw, err := os.ReadFile("limits.json")
	require.NoError(t, err)
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	var l limitsFile
	require.NoError(t, d.Decode(&l))
	return l
}
