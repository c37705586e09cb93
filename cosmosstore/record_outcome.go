package cosmosstore

import (
	"bytes"
	"encoding/json"

	"github.com/orderworker/orderworker/worker/fingerprint"
)

// outcomeLevel is the most levels that enclose an outcome: the document, a receipt and the request.
const outcomeLevel = 3

// maxPlainDigits is the number of digits that a float64 always preserves.
const maxPlainDigits = 15

// storedOutcome returns the two forms in which an outcome is stored. The value is for queries, and
// is nil if Cosmos DB cannot hold it. The text is for replays, and is empty if the value comes back
// unchanged.
func storedOutcome(outcome []byte) (value json.RawMessage, text string) {
	switch {
	case len(outcome) == 0:
		return nil, ""
	case fingerprint.Check(outcome, fingerprint.MaxDepth-outcomeLevel) != nil:
		return nil, string(outcome)
	case hasOneSpelling(outcome):
		return outcome, ""
	}

	return outcome, string(outcome)
}

// hasOneSpelling reports whether a JSON writer that keeps the order of members would reproduce a
// valid text. Cosmos DB stores values, and does not specify how it writes a fraction or which
// characters it escapes.
func hasOneSpelling(text []byte) bool {
	inString := false
	digits := 0

	for i, c := range text {
		switch {
		case c == '"':
			inString = !inString
		case mayBeEscaped(rune(c)):
			return false
		case inString:
		case '0' <= c && c <= '9':
			digits++
		case digits > 0 && (c == '.' || c == 'e' || c == 'E'), c == ' ', bytes.HasPrefix(text[i:], []byte("-0")):
			return false
		default:
			digits = 0
		}

		if digits > maxPlainDigits {
			return false
		}
	}

	return true
}
