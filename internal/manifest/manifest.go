// Package manifest defines the consumer manifest: the settings that decide where each source's
// inbox records are stored, and the rules for changing them.
//
// A container has one append-only log of generations for all its sources. Creating entry n+1 is a
// compare-and-swap on the whole log, so rules that span sources hold with only the create and read
// permissions.
package manifest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Generation is the settings of one source from some point in time.
type Generation struct {
	Version int `json:"version"`
	// Source is the entity path in lower case, since Service Bus ignores case.
	Source    string `json:"source"`
	Namespace string `json:"namespace,omitempty"`
	Identity
	// Settings, by variable name, are defaults for operator commands. They may change freely.
	// Two entries are no variables: [ProcessingSetting] and [OriginSetting].
	Settings     map[string]string `json:"settings,omitempty"`
	Claims       bool              `json:"claims"`
	InboxRecords bool              `json:"inboxRecords"`
	Changes      bool              `json:"changes,omitempty"`
	// Unconfirmed is true while only requests and migrations, which need no broker, have named the
	// source. Their settings are binding, but the name may be a typo, so it reserves no consumer name.
	Unconfirmed bool `json:"unconfirmed,omitempty"`

	At time.Time `json:"at"`
	// Actor, Reason and OverlapUntil are set by a migration. Messages enqueued before OverlapUntil
	// are also looked up under the preceding generation.
	Actor        string    `json:"actor,omitempty"`
	Reason       string    `json:"reason,omitempty"`
	OverlapUntil time.Time `json:"overlapUntil,omitzero"`
}

// DefaultOverlap is how long senders are assumed to repeat a message.
const DefaultOverlap = 14 * 24 * time.Hour

// Identity holds the settings that decide whether two messages are the same.
type Identity struct {
	Program   string `json:"program"`
	Consumer  string `json:"consumer"`
	Key       string `json:"key"`
	Partition string `json:"partition"`
	// CloudEventData and Envelope move the root of a JSON pointer. They are set only if the key or
	// the partition is read from the body.
	CloudEventData bool   `json:"cloudEventData,omitempty"`
	Envelope       string `json:"envelope,omitempty"`
}

// Host returns the canonical form of a host name. All loopback addresses are one host.
func Host(name string) string {
	address, err := netip.ParseAddr(name)
	if err == nil && address.IsLoopback() {
		return "localhost"
	}
	return strings.TrimSuffix(strings.ToLower(name), ".")
}

// derived reports whether the consumer is named after the source's subscription.
func (g Generation) derived() bool {
	return strings.HasSuffix(g.Source, "/subscriptions/"+strings.ToLower(g.Consumer))
}

func (g Generation) sameSource(other Generation) bool {
	return g.Source == other.Source && g.Namespace == other.Namespace
}

// Equivalent reports whether two generations have the same settings.
func (g Generation) Equivalent(other Generation) bool {
	return g.Identity == other.Identity && g.Claims == other.Claims && g.InboxRecords == other.InboxRecords &&
		g.Changes == other.Changes && g.Unconfirmed == other.Unconfirmed && maps.Equal(g.Settings, other.Settings)
}

// Following returns g as a successor of current. It keeps the first spelling of a consumer named
// after its subscription: Service Bus ignores case, but document ids do not.
func (g Generation) Following(current Generation) Generation {
	g.Namespace = current.Namespace
	if g.derived() && current.derived() {
		g.Consumer = current.Consumer
	}
	return g
}

// Differences describes each setting in which i differs from the recorded identity.
func (i Identity) Differences(recorded Identity) []string {
	var found []string
	compare := func(setting, here, there string) {
		if here != there {
			found = append(found, fmt.Sprintf("%s is %q, but the manifest has %q", setting, here, there))
		}
	}

	compare("the program", i.Program, recorded.Program)
	compare("WORKER_CONSUMER", i.Consumer, recorded.Consumer)
	compare("WORKER_KEY", i.Key, recorded.Key)
	compare("WORKER_PARTITION", i.Partition, recorded.Partition)
	if i.Key == recorded.Key && i.Partition == recorded.Partition {
		compare("WORKER_CLOUDEVENT_DATA",
			strconv.FormatBool(i.CloudEventData), strconv.FormatBool(recorded.CloudEventData))
		compare("WORKER_ENVELOPE", i.Envelope, recorded.Envelope)
	}

	return found
}

// A Log is a sequence of generations, oldest first.
type Log []Generation

// Last returns the newest generation. The log must not be empty.
func (l Log) Last() Generation { return l[len(l)-1] }

// Where returns the generations that match.
func (l Log) Where(match func(Generation) bool) Log {
	return slices.DeleteFunc(slices.Clone(l), func(g Generation) bool { return !match(g) })
}

// Current returns the newest generation of every source.
func (l Log) Current() Log {
	var current Log
	for _, g := range l {
		current = append(slices.DeleteFunc(current, g.sameSource), g)
	}
	return current
}

// History returns the generations of g's source. The same path in another namespace is the same
// source, as after a failover, unless it also has another consumer name.
func (l Log) History(g Generation) Log {
	if history := l.Where(g.sameSource); len(history) > 0 {
		return history
	}

	for _, other := range l.Current() {
		separate := g.Namespace != "" && other.Namespace != "" && g.Following(other).Consumer != other.Consumer
		if other.Source == g.Source && !separate {
			return l.Where(other.sameSource)
		}
	}

	return nil
}

// Propose returns the generation that a source would append, and the history it would follow.
func (l Log) Propose(path, namespace string, i Identity) (next Generation, history Log) {
	next = Generation{Source: Source(path), Namespace: Host(namespace), Identity: i}
	history = l.History(next)
	if len(history) > 0 {
		next = next.Following(history.Last())
	}
	return next, history
}

// Confirmed reports whether a source with this history is known to exist.
func (l Log) Confirmed() bool { return len(l) > 0 && !l.Last().Unconfirmed }

// Reserver returns another confirmed source that has used g's consumer name, if either of them takes
// that name from its subscription. Such sharing is usually an accident of two topics with the same
// subscription names.
func (l Log) Reserver(g Generation) (source string, reserved bool) {
	// Another source may have taken the name from an unconfirmed one. That one's requests go on,
	// because their keys are never a message's, but it cannot be confirmed.
	holds := func(own Generation) bool { return own.Consumer == g.Consumer && (g.Unconfirmed || !own.Unconfirmed) }
	if slices.ContainsFunc(l.History(g), holds) {
		return "", false
	}

	for _, other := range l {
		if other.Consumer == g.Consumer && !other.Unconfirmed && (g.derived() || other.derived()) {
			return other.Source, true
		}
	}

	return "", false
}

// Programs returns the program names in the log.
func (l Log) Programs() []string {
	var names []string
	for _, g := range l {
		names = append(names, g.Program)
	}
	return slices.Compact(names)
}

// An Overlap is a replaced identity that still applies to messages enqueued before Until.
type Overlap struct {
	Identity
	// Since is when it was replaced.
	Since time.Time
	Until time.Time
}

// Overlaps returns the replaced identities in one source's history that put records somewhere other
// than the current one does, newest first.
func (l Log) Overlaps() []Overlap {
	var overlaps []Overlap
	for i := len(l) - 1; i > 0; i-- {
		replaced := l[i-1].Identity
		replaced.Program = l.Last().Program // not part of a document id
		if !l[i].OverlapUntil.IsZero() && replaced != l.Last().Identity {
			overlaps = append(overlaps, Overlap{Identity: replaced, Since: l[i].At, Until: l[i].OverlapUntil})
		}
	}
	return overlaps
}
