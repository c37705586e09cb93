package traffic

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// A document is a stored document without system properties.
type document map[string]any

// parseDocument returns nil if text is not a JSON object.
func parseDocument(text []byte) document {
	var d document
	if json.Unmarshal(text, &d) != nil {
		return nil
	}
	maps.DeleteFunc(d, func(name string, _ any) bool { return strings.HasPrefix(name, "_") })
	return d
}

// apply returns the document after the command, or false if the command must be rejected.
func (c Command) apply(messageID string, before document) (after document, ok bool) {
	if before == nil && c.Do != Project && c.Do != Price {
		return nil, false
	}

	after = maps.Clone(before)
	number := func(member string) float64 { n, _ := before[member].(float64); return n }
	switch c.Do {
	case Debit:
		after["balance"] = number("balance") - float64(c.Amount)
		after["debits"] = number("debits") + 1
		return after, number("balance") >= float64(c.Amount)
	case Capture:
		after["status"] = "PAID"
		after["paid"] = float64(c.Amount)
		return after, before["status"] == "NEW"
	case Ship:
		list, _ := before["history"].([]any)
		after["shipped"] = number("shipped") + float64(c.Amount)
		after["history"] = append(slices.Clone(list), messageID)
		return after, true
	case Revise:
		after["version"] = float64(c.Amount)
		after["note"] = c.Note
		return after, true
	case Project:
		return document{"id": c.Entity, "pk": c.Entity, "version": float64(c.Amount), "note": c.Note}, true
	case Price:
		return document{
			"id":     c.Entity,
			"pk":     c.Entity,
			"do":     c.Do,
			"entity": c.Entity,
			"amount": float64(c.Amount),
			"note":   c.Note,
		}, true
	}

	return nil, false
}
