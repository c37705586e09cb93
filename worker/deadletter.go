package worker

import (
	"encoding/json"
	"strings"
	"unicode"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/internal/consumer"
)

// Names of the machine-readable properties that the worker sets on dead letters.
const (
	PropertyReason     = "orderworker-reason"
	PropertyDocumentID = "orderworker-document-id"
	// PropertyPartition is the partition of the inbox record. It is omitted if it equals the
	// document ID.
	PropertyPartition   = "orderworker-partition"
	PropertyStoredHash  = "orderworker-stored-hash"
	PropertyArrivedHash = "orderworker-arrived-hash"
	// PropertyPaths lists the JSON pointers at which conflicting contents differ, one per line. A
	// pointer containing a control character is written as a quoted JSON string; all others begin
	// with a slash.
	PropertyPaths = "orderworker-paths"
	// PropertyProgram and PropertyVersion name the program that dead-lettered the message.
	PropertyProgram = "orderworker-program"
	PropertyVersion = "orderworker-version"
	// PropertyContainer names the store that the message was processed against. For Cosmos DB it
	// is host/database/container. A [TxStore] is named by the property orderworker-store instead.
	PropertyContainer = "orderworker-container"
)

// PropertyStopsSession is the property orderworker-stops-session. It is "true" on a dead letter
// that stops its session. See [Config.StopSessions].
const PropertyStopsSession = consumer.PropertyStopsSession

// Service Bus allows 4096 characters each for reason and description, and 64 KiB for all headers
// and properties. These byte limits leave headroom, so large sender properties do not prevent
// dead-lettering.
const (
	maxReason      = 256
	maxDescription = 4000
	maxProperty    = 1024
)

// noteOf builds the note for a result, with every string sanitised and truncated.
func noteOf(r Result, program, version string) consumer.Note {
	n := consumer.Note{
		Reason:      textfmt.Clip(r.Reason, maxReason),
		Description: textfmt.Clip(r.Detail, maxDescription),
		Properties:  map[string]any{},
	}

	set := func(name, value string) {
		if value != "" {
			n.Properties[name] = textfmt.Clip(value, maxProperty)
		}
	}

	set(PropertyReason, r.Reason)
	set(PropertyProgram, program)
	set(PropertyVersion, version)
	if !r.Admitted {
		return n
	}

	set(PropertyDocumentID, r.Commit.DocumentID)
	if r.Commit.PartitionKey() != r.Commit.DocumentID {
		set(PropertyPartition, r.Commit.PartitionKey())
	}
	if e := r.Outcome.Existing; e != nil && e.Fingerprint != nil && r.Cause == CauseConflict {
		set(PropertyStoredHash, e.Fingerprint.Hash)
		set(PropertyArrivedHash, r.ArrivedHash)
		set(PropertyPaths, strings.Join(paths(r.Differences), "\n"))
	}

	return n
}

// paths returns the differing JSON pointers in the format of [PropertyPaths].
func paths(differences []fingerprint.Difference) []string {
	p := make([]string, 0, len(differences))
	for _, d := range differences {
		if d.Path == "" {
			return []string{"the whole body"}
		}
		p = append(p, quoteControls(d.Path))
	}
	return p
}

// quoteControls returns path as a JSON string if it contains a control character, which could break
// the one-path-per-line format. Other paths are unchanged.
func quoteControls(path string) string {
	if !strings.ContainsFunc(path, unicode.IsControl) {
		return path
	}
	text, _ := json.Marshal(path) // a string cannot fail
	return string(text)
}
