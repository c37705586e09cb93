package settings

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/partitionkey"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// functionPrefix begins the recorded name of a partition function.
const functionPrefix = "func:"

// An Inheritance says how far a command has the settings of the worker.
type Inheritance struct {
	// Missing, unless empty, names what the command cannot reproduce, and the program to use. The
	// command may look, but must not judge or apply a message.
	Missing string
	// Outdated is true if the body or hash settings come from a generation that is not the current
	// one, and differ from those that the command would have had without it.
	Outdated bool
	// Differences has a line for each setting on which command and worker differ. It says which value
	// is used.
	Differences []string
}

// A record holds the values that were in effect in the source's last worker.
type record struct {
	manifest.Processing
	// found is false if no worker has recorded them in a form that this release can read.
	found bool
	// in is the generation that holds the record. It precedes current if an earlier release has
	// written since.
	in, current manifest.Generation
}

// recordOf returns the record of a history. It is also usable after an error.
func recordOf(history manifest.Log) (record, error) {
	r := record{in: history.LastProcessing(), current: history.Last()}
	text := r.in.Settings[manifest.ProcessingSetting]
	if text == "" {
		return r, nil
	}

	var err error
	r.Processing, err = manifest.ParseProcessing(text)
	r.found = err == nil
	return r, err
}

// A precedence decides where a command takes each setting from. The first of these that has a value
// wins, so a corrected build gets the values that its own worker will have:
//
//  1. The command's flags and variables.
//  2. The source's identity, and the flags and variables of the deployment.
//  3. The record, for a value that the worker has changed in its [worker.Config].
//  4. The command's Program.Defaults, if it is the worker's program.
//  5. The record, for the worker's defaults.
//  6. The command's other defaults.
//
// [Load] has applied 1, 4 and 6. [draft.inheritVariables] applies 2, and [draft.inheritProcessing]
// applies 3 and 5.
type precedence struct {
	record
	// given, configured and declared hold the settings of 1, 3 and 4, by [unitOf].
	given, configured, declared map[string]bool
}

// hashUnit stands for all hash settings. They exclude each other, so they come from one place.
const hashUnit = "WORKER_HASH_"

// unitOf returns the name under which a variable's precedence is decided.
func unitOf(variable string) string {
	if strings.HasPrefix(variable, hashUnit) {
		return hashUnit
	}
	return variable
}

// precedenceOver returns the precedence between a command's settings and r.
func (d *draft) precedenceOver(r record) precedence {
	p := precedence{record: r, given: map[string]bool{}, configured: d.configuredIn(r), declared: map[string]bool{}}
	for variable := range d.explicit {
		p.given[unitOf(variable)] = true
	}
	for _, s := range d.inheritable() {
		if r.current.Program == d.program.Name && s.in(d.program.Defaults) != "" {
			p.declared[unitOf(s.Variable)] = true
		}
	}
	return p
}

// configuredIn returns the settings that a worker from [worker.New] has changed from their built-in
// defaults.
func (d *draft) configuredIn(r record) map[string]bool {
	if r.in.Settings[manifest.OriginSetting] != manifest.FromConfig {
		return nil
	}

	builtIn := newDraft(d.program)
	for _, s := range builtIn.inheritable() {
		if s.Default != "" {
			_ = s.apply(s.Default) // every built-in default is valid
		}
	}

	configured := map[string]bool{}
	defaults := builtIn.texts()
	for variable, text := range builtIn.workerTexts(r) {
		if text != defaults[variable] {
			configured[unitOf(variable)] = true
		}
	}
	return configured
}

func (p precedence) isGiven(variable string) bool { return p.given[unitOf(variable)] }

// fromRecord reports whether a setting takes the record's value. For a variable of the deployment,
// that is the variable's value as the worker has parsed it.
func (p precedence) fromRecord(variable string) bool {
	unit := unitOf(variable)
	changedSince := p.in.Settings[variable] != p.current.Settings[variable]

	switch {
	case p.given[unit], changedSince:
		return false
	case p.configured[unit]:
		return true
	default:
		return !p.declared[unit]
	}
}

// fromRecordUnlessDeployed is like fromRecord, but lets [worker.ManifestConfig.Settings] give
// commands another value than the worker has, such as a longer timeout. Body and hash settings do not
// allow that, because they decide what is stored.
func (p precedence) fromRecordUnlessDeployed(variable string) bool {
	return p.fromRecord(variable) && p.current.Settings[variable] == ""
}

func setIf[T any](condition bool, field *T, value T) {
	if condition {
		*field = value
	}
}

func (p precedence) applyAdmission(c *admission.Config) {
	a := p.Admission
	setIf(p.fromRecord("WORKER_CONTENT"), &c.Content, a.Content)
	setIf(p.fromRecord("WORKER_UNWRAP_STRINGS"), &c.UnwrapJSONString, a.UnwrapJSONString)
	setIf(p.fromRecord("WORKER_BODY_MAX_BYTES"), &c.Body.MaxBytes, a.MaxBytes)
	setIf(p.fromRecord("WORKER_LEGACY_BODIES"), &c.Body.RefuseDataContract, a.RefuseDataContract)
	setIf(p.fromRecord("WORKER_EMPTY_BODIES"), &c.Body.AllowEmpty, a.AllowEmpty)

	// A migration may have changed these two since.
	if p.current.ReadsBody(c.Partition) {
		a.CloudEventData = p.current.CloudEventData
		a.Envelope = admission.Envelope(p.current.Envelope)
	}
	setIf(p.fromRecord("WORKER_CLOUDEVENT_DATA"), &c.CloudEventData, a.CloudEventData)
	setIf(p.fromRecord("WORKER_ENVELOPE"), &c.Envelope, a.Envelope)

	if p.fromRecord("WORKER_HASH_FORM") && p.fromRecord("WORKER_HASH_IGNORE") && p.fromRecord("WORKER_HASH_ONLY") {
		c.Form = a.Form
		c.Ignore = a.Ignore
		c.Only = a.Only
	}
}

func (p precedence) applyDelivery(c *worker.Config) {
	setIf(p.fromRecordUnlessDeployed("SERVICEBUS_SESSIONS"), &c.Sessions, p.Sessions)
	setIf(p.fromRecordUnlessDeployed("WORKER_SESSION_ON_FAILURE"), &c.StopSessions, p.StopSessions)
	setIf(p.fromRecordUnlessDeployed("WORKER_LOCK_DURATION"), &c.LockDuration, p.LockDuration)
	setIf(p.fromRecordUnlessDeployed("WORKER_MAX_DELIVERY_COUNT"), &c.MaxDeliveryCount, p.MaxDeliveryCount)
	setIf(p.fromRecordUnlessDeployed("WORKER_HANDLER_TIMEOUT"), &c.HandlerTimeout, p.HandlerTimeout)
	setIf(p.fromRecordUnlessDeployed("WORKER_STORE_TIMEOUT"), &c.StoreTimeout, p.StoreTimeout)
	setIf(p.fromRecordUnlessDeployed("WORKER_RETRY_DEFER"), &c.Retry.Defer, p.Defer)
	setIf(p.fromRecordUnlessDeployed("WORKER_MESSAGE_MAX_BYTES"), &c.Outbox.MaxMessageBytes, p.MaxMessageBytes)
	setIf(p.fromRecordUnlessDeployed("WORKER_OUTGOING_IDS"), &c.Outbox.UUIDs, p.UUIDs)

	// Destinations add to the program's, because an outbox may still hold messages for the worker's.
	const destinations = "WORKER_DESTINATIONS"
	deployed := p.in.Settings[destinations] != "" || p.current.Settings[destinations] != ""
	if !p.isGiven(destinations) && !deployed {
		c.Outbox.Destinations = slices.Concat(c.Outbox.Destinations, p.Destinations)
	}

	// A command receives no sessions, but its idle time must suit a lock of any length.
	c.SessionIdle = min(c.SessionIdle, c.LockDuration/2)
}

// applyClaim takes the more careful of the worker's policy and the command's, whose program may be
// newer. Without the worker's reconciler, a call in doubt is left to the operator, and not repeated.
func (r record) applyClaim(c *worker.ClaimConfig) {
	c.Lease = r.ClaimLease
	c.OnceOnly = r.OnceOnly

	lacksReconciler := r.Reconciler && c.Reconciler == nil
	needsOperator := r.Intervene || lacksReconciler
	switch {
	case r.AtMostOnce:
		c.OnExpired = worker.AtMostOnce().OnExpired
	case needsOperator && c.OnExpired == worker.TakeOver:
		c.OnExpired = worker.Intervene
	}
}

// inheritProcessing applies the settings that the source's worker has recorded last.
func (d *draft) inheritProcessing(p precedence) error {
	p.applyAdmission(&d.worker.Admission)
	p.applyDelivery(&d.worker)
	if p.ClaimLease > 0 && p.current.Claims && p.current.Program == d.program.Name {
		p.applyClaim(&d.worker.Claim)
	}

	for _, s := range d.inheritable() {
		deployed := s.in(p.current.Settings) != ""
		if value := p.Store[s.Variable]; value != "" && p.fromRecord(s.Variable) && !deployed {
			if err := s.apply(value); err != nil {
				return errUnusable(s.Variable, p.in, err)
			}
		}
	}

	return nil
}

// inheritFunction stands in for the partition function of current, so that a command can read
// partition values, and returns [Inheritance.Missing]. One of the program's previous partitions would
// not do, because the handler has changed with it.
func (d *draft) inheritFunction(current manifest.Generation, levels int) (missing string) {
	name := strings.TrimPrefix(current.Partition, functionPrefix)
	absent := func(admission.Message) (any, error) { return nil, errors.New("this program does not have it") }
	levels = min(max(levels, 1), partitionkey.MaxLevels) // an earlier release records none
	standIns := slices.Repeat([]func(admission.Message) (any, error){absent}, levels)
	d.worker.Admission.Partition = admission.PartitionFunc(name, standIns...)

	return fmt.Sprintf("The worker of %s computes the partition in code, with the function %q, which this program "+
		"does not have. Use the commands of %s, with that function as its Program.Partition.",
		current.Source, name, current.Program)
}
