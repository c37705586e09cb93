package review

import "strings"

// A Comparison is the account of a dead letter and what is stored under its key. The commands and
// the web UI show nothing else about their differences, so that they cannot disagree.
type Comparison struct {
	// With names what the message is compared with.
	With    string
	Changes []Change
	// Note says why a conflict is not compared with the first message's body, or is empty.
	Note string
}

// Comparison compares the message with the first message's body if that is stored, and otherwise
// with the handler's document.
func (i Item) Comparison() Comparison {
	c := Comparison{With: "stored content"}
	if i.StoredBody {
		c.With = "stored body"
	}

	// An incomplete message has the same content, so only its handler's work could differ.
	if i.Verdict.Kind != Incomplete {
		c.Changes = i.Changes()
	}
	if i.Verdict.Kind != Conflict || i.Verdict.SameBody() || i.NoBody == "" {
		return c
	}

	c.Note = i.NoBody
	if i.Stored != nil {
		c.With = "handler's document"
		if i.storedParts > 0 {
			c.With = "handler's first document"
		}

		// The record does not tell the handler's work from a later change, so neither is blamed.
		c.Note += " This message is compared with the " + c.With + " as it is now, which includes the handler's " +
			"own members. The two messages may differ in fewer or other places."
	}

	c.Note = strings.TrimSpace(c.Note + " " + i.DeveloperHint())
	return c
}
