package settings

import "slices"

// A Scope is the part of the settings that a command depends on. Each value that is read must
// parse, but only the scope's settings must be complete and consistent.
type Scope int

// The scopes.
const (
	// Everything is for commands that run the worker or its pipeline.
	Everything Scope = iota
	// Sending is the broker and its queue or topic. No other settings are read.
	Sending
	// Receiving is the broker and its queue or subscription.
	Receiving
	// Storing is the store alone.
	Storing
	// Connecting is the connection to the store. No other settings are read.
	Connecting
	// Lookup is the store and the subscription, which names the consumer. The broker is optional.
	Lookup
	// Local is for commands that use neither the broker nor the store.
	Local
)

// table returns the settings to read, bound to d.
func (s Scope) table(d *draft) []Setting {
	switch store := d.store.Table(); s {
	case Sending:
		return store.adapt(d.brokerSettings())
	case Connecting:
		return store.adapt(append(withPrefix(d.brokerSettings(), "WORKER_ALLOW_KEYS"), store.Connection...))
	}
	return d.table()
}

// check validates the scope's settings against each other.
func (s Scope) check(d *draft) errorList {
	switch s {
	case Everything:
		return slices.Concat(d.checkBroker(), d.checkSubscription(), d.checkStore(), d.checkWorker())
	case Sending:
		return d.checkBroker()
	case Receiving:
		return slices.Concat(d.checkBroker(), d.checkSubscription())
	case Storing, Connecting:
		return d.checkStore()
	case Lookup:
		return slices.Concat(d.checkSubscription(), d.checkStore())
	}

	return nil
}
