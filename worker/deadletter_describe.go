package worker

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/worker/fingerprint"
)

// describe explains an adverse judgement to an operator.
func describe(r Result) string {
	key := r.Commit.Key.String()
	e := r.Outcome.Existing
	switch r.Judgement {
	case Conflict:
		if e.Claim != nil {
			return fmt.Sprintf(
				"Other content has claimed the key %s, and its attempt may have got half way. Nothing is "+
					"stored. Resolve that claim first. %s",
				key, describeHashes(e.Fingerprint.Hash, r.ArrivedHash))
		}
		text := fmt.Sprintf("Other content was stored under the key %s", key)
		if !e.CommittedAt.IsZero() {
			text += " at " + e.CommittedAt.UTC().Format(time.RFC3339)
		}
		text += ". " + describeHashes(e.Fingerprint.Hash, r.ArrivedHash)
		if p := describePaths(r.Differences); len(p) > 0 {
			text += " They differ at " + strings.Join(p, ", ") + "."
		} else {
			text += " Where they differ cannot be told: what is stored was changed since, or is kept in another form."
		}
		return text + " What is stored is unchanged. Compare the two, then discard this message. " +
			"Sending it under a new key creates a second set of documents."
	case HashMissing:
		return fmt.Sprintf(
			"A document is stored under the key %s (id %s) that carries no request hash this version can compare: %s",
			key, r.Commit.DocumentID, describeIncomparable(*e))
	case InProgress:
		return fmt.Sprintf("Another attempt has claimed the key %s since %s and is at work.",
			key, e.Claim.Since.UTC().Format(time.RFC3339))
	case ClaimExpired:
		return fmt.Sprintf(
			"Attempt %d at the key %s%s was claimed at %s and has not ended: what it asked other systems to do may have been done. "+
				"Find out there, and resolve the claim.",
			e.Claim.Number,
			key,
			byProgram(*e),
			e.Claim.Since.UTC().Format(time.RFC3339),
		)
	case UnknownRecord:
		return fmt.Sprintf(
			"The record under the key %s (id %s) was written by another version of this program (%s), which "+
				"this version cannot read. Process this message with that version.",
			key, r.Commit.DocumentID, e.Unknown)
	case OtherKey:
		return fmt.Sprintf(
			"The document under id %s belongs to the key %s, and this message to the key %s. Look for a "+
				"program that writes documents by itself.",
			r.Commit.DocumentID, e.Key, key)
	case Blocked:
		return fmt.Sprintf(
			"Nothing was committed under the key %s, but its document %q is stored already. Nothing was "+
				"changed. Find out who wrote it, remove it, and reprocess this message.",
			key, r.Outcome.Blocking)
	case Incomplete:
		return fmt.Sprintf(
			"What was committed under the key %s is equal, but some of its documents are missing: %s. Restore "+
				"them by hand: a retry cannot.",
			key, strings.Join(e.MissingParts, ", "))
	}

	return ""
}

// byProgram names the program of a record where it is known.
func byProgram(r Record) string {
	if r.Program == "" {
		return ""
	}
	return " (" + strings.TrimSpace(r.Program+" "+r.ProgramVersion) + ")"
}

// describeHashes names the two hashes of a conflict.
func describeHashes(stored, arrived string) string {
	if arrived == "" {
		return fmt.Sprintf(
			"Stored hash %s; this message has none of the values that were compared when it was made (settings "+
				"only and ignore of then).",
			stored)
	}
	return fmt.Sprintf("Stored hash %s, arrived hash %s.", stored, arrived)
}

// describeIncomparable explains why a record cannot be compared with a message, and suggests a fix.
func describeIncomparable(r Record) string {
	switch {
	case r.Fingerprint != nil && r.Key != "" && r.Fingerprint.Parameters.Version <= fingerprint.Version1:
		return fmt.Sprintf(
			"its parameters, of version %d with %q and form %q, is none that any version ever made, so "+
				"somebody changed it since. Compare it with this message by hand.",
			r.Fingerprint.Parameters.Version, r.Fingerprint.Parameters.Algorithm, r.Fingerprint.Parameters.Form)
	case r.Fingerprint != nil && r.Key != "":
		return fmt.Sprintf(
			"it was hashed by parameters of version %d with %q, which this version does not know. A newer "+
				"version wrote it; use that version to judge this message.",
			r.Fingerprint.Parameters.Version, r.Fingerprint.Parameters.Algorithm)
	case r.Key == "" && r.Attempt == "" && r.Fingerprint == nil:
		return "it does not look like one that this worker wrote. Find out who did; if it is this order, discard this message, and if not, free the id or use another container and reprocess."
	case r.Key == "":
		return "it does not say its key, so somebody changed it since. Compare it with this message by hand."
	}

	return "its hash is missing or damaged, so somebody changed it since. Compare it with this message by hand."
}

// describePaths formats the differing JSON pointers. It marks those present on one side only, so an
// omitted member does not read as a changed one. Characters other than visible ASCII are escaped,
// because they may look alike.
func describePaths(differences []fingerprint.Difference) []string {
	p := paths(differences)
	for i := range p {
		if path := differences[i].Path; strings.ContainsFunc(path, func(r rune) bool { return r < ' ' || r > '~' }) {
			p[i] = strconv.QuoteToASCII(path)
		}
		switch differences[i].Kind {
		case fingerprint.Added:
			p[i] += " (only in this message)"
		case fingerprint.Removed:
			p[i] += " (only in what is stored)"
		}
	}

	return p
}
