package admission

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// maxKeyParts limits the sources of a composite key.
const maxKeyParts = 4

// nextKeyPart matches a comma that a source follows. It includes the forms that only a partition
// source has, so that they are refused and not taken for the end of a name.
var nextKeyPart = regexp.MustCompile(`, *((?:verbatim:|string:|number:)*` +
	`(?:property:|body:|(?:message-id|cloudevents|session-id|partition-key) *(?:,|$)))`)

// CompositeKey combines up to four sources, for senders whose IDs are unique only together with
// another value. The key is a string: the JSON array of the values in order, without whitespace,
// such as ["e-7",42]. [FromCloudEvents] adds two values, the source and the id. A message must have
// every value. One source is returned unchanged.
func CompositeKey(parts ...KeySource) KeySource {
	if len(parts) == 1 {
		return parts[0]
	}

	s := KeySource{source: source{form: formComposite}, count: len(parts)}
	for i := range min(len(parts), maxKeyParts) {
		s.parts[i] = parts[i].source
	}

	return s
}

func splitKeySource(text string) []string {
	var parts []string
	for {
		at := nextKeyPart.FindStringSubmatchIndex(text)
		if at == nil || at[0] == 0 {
			return append(parts, text)
		}

		parts = append(parts, text[:at[0]])
		text = text[at[2]:]
	}
}

// Parts returns the sources that a [CompositeKey] combines. Any other source is its own only part.
func (s KeySource) Parts() []KeySource {
	var parts []KeySource
	for _, part := range s.sources() {
		parts = append(parts, KeySource{source: part})
	}
	return parts
}

// sources returns the parts of a composite key, or the only source of another.
func (s KeySource) sources() []source {
	if s.form != formComposite {
		return []source{s.source}
	}
	return s.parts[:min(s.count, maxKeyParts)]
}

func (s KeySource) has(form string) bool {
	return s.form == form || slices.ContainsFunc(s.parts[:], func(part source) bool { return part.form == form })
}

func (s KeySource) validate(setting string) error {
	if s.form != formComposite {
		return s.source.validate(setting)
	}
	if s.count == 0 || s.count > maxKeyParts {
		return fmt.Errorf("%s has %d parts; it needs 1 to %d", setting, s.count, maxKeyParts)
	}

	for i, part := range s.sources() {
		switch text := part.text(formMessageID); {
		case part.form == formComposite:
			return fmt.Errorf("%s has a composite key as a part; list its parts instead", setting)
		case slices.Contains(s.parts[:i], part):
			return fmt.Errorf("%s %q has the part %q twice", setting, s, text)
		case nextKeyPart.MatchString(text): // the manifest could not restore it
			return fmt.Errorf("%s part %q reads as two parts; use a name without a comma", setting, text)
		}

		if err := part.validate(setting); err != nil {
			return err
		}
	}

	return nil
}

// compose extracts a composite key, without the consumer. Its kind is string, so that every tool
// that takes a key takes this one.
func (s KeySource) compose(m *azservicebus.ReceivedMessage, msg *Message) (identity.Key, *reason.Refusal) {
	var values [][]byte
	for _, part := range s.sources() {
		k, refusal := part.key(m, msg)
		if refusal != nil {
			return identity.Key{}, refusal
		}

		switch k.Kind {
		case identity.Number, identity.Ulong:
			values = append(values, []byte(k.Value))
		case identity.CloudEvent:
			values = append(values, quote(k.Source), quote(k.Value))
		case identity.String:
			values = append(values, quote(k.Value))
		case identity.UUID, identity.Binary: // as text, it would equal a string ID
			problem := fmt.Sprintf("it is of type %s, and a composite key needs a string or an integer", k.Kind)
			return identity.Key{}, noKey(reason.MissingMessageID, part.describe(), problem)
		}
	}

	value := joinValues(values)
	if code, problem := unusable(value); problem != "" {
		return identity.Key{}, noKey(code, fmt.Sprintf("values at %+q", s), problem)
	}

	return identity.Text(value), nil
}

// quote uses only the escapes that JSON requires (RFC 8785), so a value has one spelling.
func quote(value string) []byte {
	quoted, _ := jsontext.AppendQuote(nil, value) // the value is valid UTF-8
	return quoted
}

func joinValues(values [][]byte) string { return "[" + string(bytes.Join(values, []byte(","))) + "]" }

// KeyValue returns the [identity.Key.Value] for a key that an operator typed. A composite key is a
// JSON array in any spelling, and any other is returned unchanged.
func (a *Admitter) KeyValue(text string) (string, error) {
	s := a.cfg.KeySource
	if s.form != formComposite {
		return text, nil
	}

	count := s.count
	if s.has(formCloudEvents) {
		count++
	}
	invalid := fmt.Errorf(`the key source %s needs a JSON array of %d strings or integers, such as ["e-7",42]`,
		s, count)

	var typed []json.RawMessage
	if json.Unmarshal([]byte(text), &typed) != nil || len(typed) != count {
		return "", invalid
	}

	values := make([][]byte, count)
	for i, raw := range typed {
		value, isString := fingerprint.Unquote(raw)
		number, isInteger := fingerprint.WholeNumber(raw)
		switch {
		case isString:
			values[i] = quote(string(value))
		case isInteger:
			values[i] = []byte(number)
		default:
			return "", invalid
		}
	}

	return joinValues(values), nil
}
