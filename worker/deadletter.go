package worker

import (
	"encoding/json"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/orderworker/orderworker/worker/fingerprint"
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
	// is host/database/container.
	PropertyContainer = "orderworker-container"
)

// Service Bus allows 4096 characters each for reason and description, and 64 KiB for all headers
// and properties. These byte limits leave headroom, so large sender properties do not prevent
// dead-lettering.
const (
	maxReason      = 256
	maxDescription = 4000
	maxProperty    = 1024
)

// A deadLetterNote is the diagnostic information attached to a dead letter.
type deadLetterNote struct {
	reason, description string
	properties          map[string]any
}

// note returns the note for a message that this worker dead-letters.
func (w *Worker) note(r Result) deadLetterNote {
	n := noteOf(r, w.config.Program, w.config.Version)
	if w.pipeline.manifest.location != "" {
		n.properties[PropertyContainer] = clip(w.pipeline.manifest.location, maxProperty)
	}
	return n
}

// noteOf builds the note for a result, with every string sanitised and truncated.
func noteOf(r Result, program, version string) deadLetterNote {
	n := deadLetterNote{
		reason:      clip(r.Reason, maxReason),
		description: clip(r.Detail, maxDescription),
		properties:  map[string]any{},
	}

	set := func(name, value string) {
		if value != "" {
			n.properties[name] = clip(value, maxProperty)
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

// bare returns a minimal note, for use when the broker rejects the full one.
func (n deadLetterNote) bare() deadLetterNote { return deadLetterNote{reason: n.reason} }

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

// clip makes a string safe for a message property: valid UTF-8, no control characters except line
// feeds, and at most limit bytes. It truncates at a rune boundary and adds an ellipsis.
func clip(s string, limit int) string {
	const ellipsis = "…"
	// Input far beyond the limit needs no sanitising: a rune has at most 4 bytes, and sanitising at
	// most triples it.
	if len(s) > 4*limit+utf8.UTFMax {
		s = s[:4*limit+utf8.UTFMax]
	}

	s = strings.Map(func(c rune) rune {
		if c != '\n' && unicode.IsControl(c) {
			return ' '
		}
		return c
	}, strings.ToValidUTF8(s, string(utf8.RuneError)))
	if len(s) <= limit {
		return s
	}

	end := limit - len(ellipsis)
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}

	return s[:end] + ellipsis
}
