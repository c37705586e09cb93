package source

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/textfmt"
)

// Settings describe the entity and its worker. They are configured because reading them from
// Service Bus needs the Manage permission. Unknown values are treated as the worst case.
type Settings struct {
	// Program is the name of the program whose pipeline is used. Empty accepts the messages of any
	// program.
	Program string
	// Version is the version of that program.
	Version string
	// Claims is true if the program claims messages because its handler has external side effects.
	Claims bool
	// ManualClaims is true if only an operator can settle a claim that is in doubt.
	ManualClaims bool
	// RawBodies is true if the program accepts any bytes as a body, not only JSON.
	RawBodies bool
	// ArchiveRetention is how long removed messages can be restored. Defaults to 30 days.
	ArchiveRetention time.Duration
	// Commands maps program names to their command lines, where the two differ.
	Commands map[string]string
	// Suggest, if set, returns the command line for a claims command with an argument and flags.
	Suggest func(command, argument string, flags ...string) string
	// Queue is the entity path, such as "orders".
	Queue string
	// Scope determines where messages and their inbox records are.
	Scope Scope
	// Containers are the store's location followed by those its data was moved from. Empty
	// disables the comparison with the dead letters.
	Containers []string
	// StoreVariables names the environment variables that select the store.
	StoreVariables string
	// DataNoun is the store's plural for what a handler writes. Defaults to "documents".
	DataNoun string
	// Unpartitioned is true if a key has one inbox record, whatever its partition.
	Unpartitioned bool
	// Owners are the program names in the source's manifest, the current one last.
	Owners []string
	// Missing, unless empty, says which of the worker's settings this program cannot reproduce, and
	// which program can. No message is then judged, and no key is changed.
	Missing string
	// OverlapUntil is the enqueue time up to which the pipeline also looks under earlier settings.
	OverlapUntil time.Time
	// Duplicates is the duplicate detection of the queue.
	Duplicates DuplicateDetection
	// KeyMemory is the time to live of inbox records. Zero means that they never expire.
	KeyMemory time.Duration
	// RequiresSession is true for a session-enabled entity.
	RequiresSession bool
	// NoSessions is true if the entity is known to have no sessions. If neither field is set, a
	// message with a SessionId is taken to belong to a session.
	NoSessions bool
	// StopsSessions is true if a dead letter stops its session.
	StopsSessions bool
	// Forwarded is true if the dead letters were forwarded to the queue itself.
	Forwarded bool
	// MaxDeliveries is the queue's maximum delivery count, or zero for none. It matters only with
	// Forwarded.
	MaxDeliveries int
	// Lock is the lock duration of the queue. Defaults to one minute.
	Lock time.Duration
}

// Retention returns how long removed messages can be restored.
func (s Settings) Retention() time.Duration { return cmp.Or(s.ArchiveRetention, 30*24*time.Hour) }

// ExplicitPartition returns partition, or "" if the key determines it.
func (s Settings) ExplicitPartition(partition string) string {
	if !s.NeedsPartition() {
		return ""
	}
	return partition
}

// Partitioned reports whether several messages can share a partition.
func (s Settings) Partitioned() bool { return s.Scope.Partition != "" && s.Scope.Partition != "key" }

// Owner returns the program that the consumer manifest names, or "" without a manifest.
func (s Settings) Owner() string {
	if len(s.Owners) == 0 {
		return ""
	}
	return s.Owners[len(s.Owners)-1]
}

// OwnedByOther reports whether the consumer manifest names another program than this one.
func (s Settings) OwnedByOther() bool { return s.Owner() != "" && s.Owner() != s.Program }

// NeedsPartition reports whether a lookup needs a partition value in addition to the key.
func (s Settings) NeedsPartition() bool {
	return s.Partitioned() && !s.Unpartitioned
}

// NeedsEventSource reports whether a lookup needs a CloudEvent source.
func (s Settings) NeedsEventSource() bool {
	return strings.HasPrefix(s.Scope.Key, "cloudevent") && !strings.Contains(s.Scope.Key, ",")
}

// HistoryDays returns how many days of the journal are searched. They cover the whole archive.
func (s Settings) HistoryDays() int { return max(30, int(math.Ceil(s.Retention().Hours()/24))) }

// Data returns the noun for what a handler writes. It is for the details in the journal, whose
// wording is promised. Other texts say "records".
func (s Settings) Data() string { return cmp.Or(s.DataNoun, "documents") }

// CommandOf returns the command line that runs a program.
func (s Settings) CommandOf(program string) string {
	return cmp.Or(s.Commands[program], textfmt.ShellWord(program))
}

// LockDuration returns the lock duration of the queue.
func (s Settings) LockDuration() time.Duration {
	if s.Lock <= 0 {
		return time.Minute
	}
	return s.Lock
}

// DuplicateDetection is a queue's duplicate detection setting. The zero value means unknown.
type DuplicateDetection struct {
	Known bool
	// Window is how long the queue remembers a MessageId; zero when duplicate detection is off.
	Window time.Duration
}

// maxDuplicateWindow is the service's maximum, which is assumed if the window is unknown.
const maxDuplicateWindow = 7 * 24 * time.Hour

// Longest returns the longest window that the queue may have.
func (d DuplicateDetection) Longest() time.Duration {
	if !d.Known {
		return maxDuplicateWindow
	}
	return d.Window
}

// A Scope holds the settings that determine where messages and their inbox records are. A plan is
// valid only in the scope in which it was made: in any other, applied messages look new.
type Scope struct {
	Key       string `json:"key"`
	Partition string `json:"partition"`
	Consumer  string `json:"consumer"`
	// Endpoint and Container are set for Cosmos DB, and Server and Schema for PostgreSQL.
	Endpoint  string `json:"endpoint,omitempty"`
	Server    string `json:"server,omitempty"`
	Database  string `json:"database"`
	Container string `json:"container,omitempty"`
	Schema    string `json:"schema,omitempty"`
	Namespace string `json:"namespace"`
}
