package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker"
)

// inheritable returns the settings that the manifest passes on to operator commands: those that
// affect a verdict or a commit without being part of the source's identity.
func (d *draft) inheritable() []Setting {
	marked := slices.DeleteFunc(d.table(), func(s Setting) bool { return !s.Inherited })
	return append(marked, withPrefix(d.table(),
		"SERVICEBUS_SESSIONS", "WORKER_SESSION_ON_FAILURE", "WORKER_LOCK_DURATION", "WORKER_MAX_DELIVERY_COUNT",
		"WORKER_HASH_", "WORKER_BODY_", "WORKER_LEGACY_BODIES", "WORKER_UNWRAP_STRINGS", "WORKER_CLOUDEVENT_DATA",
		"WORKER_CONTENT", "WORKER_EMPTY_BODIES", "WORKER_ENVELOPE", "WORKER_INBOX_RECORD", "WORKER_READ_MARKERS",
		"WORKER_DESTINATIONS", "WORKER_OUTGOING_IDS", "WORKER_MESSAGE_", "WORKER_REVIEW_WINDOW",
		"WORKER_DUPLICATE_DETECTION_WINDOW", "WORKER_STORE_TIMEOUT", "WORKER_ARCHIVE_RETENTION",
		"WORKER_RETRY_DEFER", "WORKER_HANDLER_TIMEOUT")...)
}

// manifestConfig returns what the worker records: the inheritable settings that it was given. One
// that equals its default counts too, because it will override the default of a later build.
func (d *draft) manifestConfig() worker.ManifestConfig {
	recorded := map[string]string{}
	for _, s := range d.inheritable() {
		if value := d.explicit[s.Variable]; value != "" {
			recorded[cmp.Or(s.Former, s.Variable)] = value
		}
	}

	return worker.ManifestConfig{
		Source:             d.broker.Queue,
		Settings:           recorded,
		Changes:            d.program.Changes,
		PreviousPartitions: d.program.PreviousPartitions,
	}
}

// Inherit returns the values with one source's history applied, in the order of [precedence]. A
// setting that contradicts the source's identity is a [worker.ErrManifestMismatch].
func (v Values) Inherit(history manifest.Log) (Values, error) {
	current := history.Last()
	r, unreadable := recordOf(history)

	var inheritance Inheritance
	own := v.from
	if _, given := own.explicit["WORKER_PARTITION"]; !given && strings.HasPrefix(current.Partition, functionPrefix) {
		inheritance.Missing = own.inheritFunction(current, r.PartitionLevels)
	}
	if unreadable != nil {
		inheritance.Missing = fmt.Sprintf("The worker of %s has recorded settings that this release does not know. "+
			"Use the commands of %s, from the worker's release.", current.Source, current.Program)
	}

	p := own.precedenceOver(r)
	d, outdated, err := own.inherit(p)
	if err != nil {
		return Values{}, err
	}

	inheritance.Outdated = outdated
	inheritance.Differences = p.differences(&own, d)

	if _, given := d.explicit["WORKER_CONSUMER"]; !given {
		d.worker.Admission.Consumer = current.Consumer
	}

	d.needsInboxRecords = d.needsInboxRecords || current.InboxRecords
	d.addDeclaredDestinations()

	// Another program may still read: the review attributes every message to the owner.
	here := current
	here.Identity = manifest.IdentityOf(current.Program, d.worker.Admission)
	here = here.Following(current)
	if differences := here.Differences(current.Identity); len(differences) > 0 {
		return Values{}, fmt.Errorf("%w of %s: %s. Unset the setting to use the recorded value, or record an intended "+
			`change with "manifest migrate"`, worker.ErrManifestMismatch,
			current.Source, strings.Join(differences, "; "))
	}

	d.worker.Admission.Consumer = here.Consumer

	inherited := d.values()
	inherited.Worker.Manifest.Source = current.Source
	inherited.Inheritance = inheritance
	return inherited, nil
}

// inherit returns a copy of d with the values that p takes from the manifest, and
// [Inheritance.Outdated].
func (d *draft) inherit(p precedence) (inherited *draft, outdated bool, err error) {
	inherited = new(*d)
	inherited.store = d.store.Clone()
	if err := inherited.inheritVariables(p); err != nil {
		return nil, false, err
	}
	if !p.found {
		return inherited, false, nil
	}

	without := manifest.AdmissionOf(inherited.worker.Admission)
	if err := inherited.inheritProcessing(p); err != nil {
		return nil, false, err
	}

	with := manifest.AdmissionOf(inherited.worker.Admission)
	isCurrent := p.current.Settings[manifest.ProcessingSetting] != ""
	return inherited, !isCurrent && !with.Equal(without), nil
}

// inheritVariables applies the source's identity and the variables of its deployment.
func (d *draft) inheritVariables(p precedence) error {
	current := p.current
	recorded := map[string]string{"WORKER_KEY": current.Key}
	for _, s := range d.inheritable() {
		recorded[s.Variable] = s.in(current.Settings)
	}

	recorded["WORKER_ENVELOPE"] = cmp.Or(current.Envelope, recorded["WORKER_ENVELOPE"])
	if current.CloudEventData {
		recorded["WORKER_CLOUDEVENT_DATA"] = "true"
	}
	if !strings.HasPrefix(current.Partition, functionPrefix) {
		recorded["WORKER_PARTITION"] = current.Partition
	}

	// List settings accumulate, so the program's defaults must make way for recorded ones.
	if !p.isGiven("WORKER_HASH_IGNORE") && recorded["WORKER_HASH_IGNORE"]+recorded["WORKER_HASH_ONLY"] != "" {
		d.worker.Admission.Ignore = nil
		d.worker.Admission.Only = nil
	}

	for _, s := range d.table() {
		if p.isGiven(s.Variable) || recorded[s.Variable] == "" {
			continue
		}
		if err := s.apply(recorded[s.Variable]); err != nil {
			return errUnusable(s.Variable, current, err)
		}
	}

	return nil
}

func errUnusable(variable string, g manifest.Generation, err error) error {
	return fmt.Errorf("cannot use %s from the consumer manifest of %s, written by %s: %w",
		variable, g.Source, g.Program, err)
}
