package manifest

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// ProcessingSetting is the entry of [Generation.Settings] that holds a [Processing] as JSON.
//
// It is one entry, and not one per variable, because Go allows values that no variable can express,
// such as a pointer with a comma. The commands of earlier releases would stop at those, but ignore
// this entry. Their workers drop it when they start, which tells a command that it may be outdated.
const ProcessingSetting = "processing"

// OriginSetting is the entry of [Generation.Settings] that says where the worker had those values of
// its [Processing] from that no variable has set. It is no member of that JSON, because the commands
// of 7b9e69f5 stop at an unknown one. The workers of that release record no origin.
const OriginSetting = "origin"

// The values of [OriginSetting].
const (
	// FromDefaults is the origin of a program of package app.
	FromDefaults = "defaults"
	// FromConfig is the origin of a worker that was configured in code.
	FromConfig = "config"
)

// InheritedSetting is never stored. In a command's pipeline, it holds the ProcessingSetting that the
// command has inherited, which may be empty.
const InheritedSetting = "inherited"

// Processing holds the settings, besides the [Identity], that a command needs to treat a message as
// the worker does. They are the values in effect, however the worker was given them.
type Processing struct {
	Admission Admission `json:"admission"`
	// PartitionLevels is the number of functions in a partition function.
	PartitionLevels int `json:"partitionLevels,omitempty"`

	Sessions         bool          `json:"sessions,omitempty"`
	StopSessions     bool          `json:"stopSessions,omitempty"`
	LockDuration     time.Duration `json:"lockDuration,omitempty"`
	MaxDeliveryCount int           `json:"maxDeliveryCount,omitempty"`
	HandlerTimeout   time.Duration `json:"handlerTimeout,omitempty"`
	// StoreTimeout is zero if it follows from LockDuration, which an operator may override.
	StoreTimeout time.Duration `json:"storeTimeout,omitempty"`
	Defer        bool          `json:"defer,omitempty"`

	Destinations    []string `json:"destinations,omitempty"`
	MaxMessageBytes int      `json:"maxMessageBytes,omitempty"`
	UUIDs           bool     `json:"uuids,omitempty"`

	ClaimLease time.Duration `json:"claimLease,omitempty"`
	Intervene  bool          `json:"intervene,omitempty"`
	AtMostOnce bool          `json:"atMostOnce,omitempty"`
	OnceOnly   bool          `json:"onceOnly,omitempty"`
	Reconciler bool          `json:"reconciler,omitempty"`

	// Store holds the store's options, by variable name.
	Store map[string]string `json:"store,omitempty"`
}

// Admission holds the body and hash settings of an [admission.Config].
type Admission struct {
	Content            admission.Content  `json:"content,omitempty"`
	Envelope           admission.Envelope `json:"envelope,omitempty"`
	CloudEventData     bool               `json:"cloudEventData,omitempty"`
	UnwrapJSONString   bool               `json:"unwrapJSONString,omitempty"`
	MaxBytes           int                `json:"maxBytes,omitempty"`
	RefuseDataContract bool               `json:"refuseDataContract,omitempty"`
	AllowEmpty         bool               `json:"allowEmpty,omitempty"`
	Form               string             `json:"form,omitempty"`
	Ignore             []string           `json:"ignore,omitempty"`
	Only               []string           `json:"only,omitempty"`
}

// AdmissionOf returns the body and hash settings of c.
func AdmissionOf(c admission.Config) Admission {
	return Admission{
		Content:            cmp.Or(c.Content, admission.Object),
		Envelope:           cmp.Or(c.Envelope, admission.NoEnvelope),
		CloudEventData:     c.CloudEventData,
		UnwrapJSONString:   c.UnwrapJSONString,
		MaxBytes:           cmp.Or(c.Body.MaxBytes, body.DefaultMaxBytes),
		RefuseDataContract: c.Body.RefuseDataContract,
		AllowEmpty:         c.Body.AllowEmpty,
		Form:               c.Form,
		Ignore:             sorted(c.Ignore),
		Only:               sorted(c.Only),
	}
}

// sorted keeps a list that is built from a map from adding a generation at every start.
func sorted(list []string) []string { return slices.Sorted(slices.Values(list)) }

// Equal reports whether both have the same settings.
func (a Admission) Equal(other Admission) bool {
	return reflect.DeepEqual(a.withForm(), other.withForm())
}

// withForm fills in the default form. It is not recorded, because it depends on the content, which
// an operator may override.
func (a Admission) withForm() Admission {
	if a.Content == admission.Bytes {
		a.Form = cmp.Or(a.Form, fingerprint.FormBytes)
	}
	a.Form = cmp.Or(a.Form, fingerprint.FormJSON)
	return a
}

// ParseProcessing parses a [ProcessingSetting]. An unknown member is an error, because it is a
// setting that this release would not apply.
func ParseProcessing(text string) (Processing, error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()

	var p Processing
	err := decoder.Decode(&p)
	return p, err
}

// String returns the value of [ProcessingSetting].
func (p Processing) String() string {
	p.Destinations = sorted(p.Destinations)
	text, _ := json.Marshal(p) // every field can be encoded
	return string(text)
}

// WithSetting returns a copy of settings with one more entry.
func WithSetting(settings map[string]string, name, value string) map[string]string {
	with := map[string]string{}
	maps.Copy(with, settings)
	with[name] = value
	return with
}

// WithProcessing returns a copy of a worker's settings with p and its origin, which is [FromConfig]
// unless the settings name one.
func WithProcessing(settings map[string]string, p Processing) map[string]string {
	with := WithSetting(settings, ProcessingSetting, p.String())
	with[OriginSetting] = cmp.Or(with[OriginSetting], FromConfig)
	return with
}

// LastProcessing returns the newest generation of one source's history that has a
// [ProcessingSetting], or the zero Generation.
func (l Log) LastProcessing() Generation {
	for _, g := range slices.Backward(l) {
		if g.Settings[ProcessingSetting] != "" {
			return g
		}
	}
	return Generation{}
}

// KeepProcessing returns settings with the [ProcessingSetting] and [OriginSetting] of the history's
// last generation, if they are otherwise the same as that one's.
func (l Log) KeepProcessing(settings map[string]string) map[string]string {
	if len(l) == 0 {
		return settings
	}

	last := l.Last().Settings
	variables := maps.Clone(last)
	delete(variables, ProcessingSetting)
	delete(variables, OriginSetting)

	if maps.Equal(variables, settings) {
		return last
	}
	return settings
}
