package worker

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/orderworker/orderworker/worker/fingerprint"
)

// A TypeSource returns the type of a message for [Route]: "" if it has none, [UnreadableType] if it
// has one that cannot be read, and the result of [TypeList] if it has several.
type TypeSource func(Message) string

// UnreadableType makes a [Router] dead-letter the message even with [IgnoreUnknown], because it may
// be of a type that has a handler.
const UnreadableType = "\x00unreadable"

// typeSeparator is the ASCII unit separator, which type names do not contain.
const typeSeparator = "\x1f"

// TypeList combines the types of a polymorphic message, most specific first, into the result of a
// [TypeSource]. A [Router] uses the first that has a handler. An empty list or name is unreadable.
func TypeList(names ...string) string {
	if len(names) == 0 || slices.Contains(names, "") {
		return UnreadableType
	}
	return strings.Join(names, typeSeparator)
}

// BySubject uses the subject (label) of a message as its type.
func BySubject(m Message) string { return m.Subject }

// ByProperty uses a string application property as the type. Any other value is unreadable.
func ByProperty(name string) TypeSource {
	return func(m Message) string {
		switch value := m.ApplicationProperties[name].(type) {
		case nil:
			return ""
		case string:
			return value
		case amqp.Symbol:
			return string(value)
		}
		return UnreadableType
	}
}

// ByBody uses the string, or array of strings, at a JSON pointer such as "/type" as the type. Any
// other value is unreadable, and so is a body that is not JSON.
func ByBody(pointer string) TypeSource {
	return func(m Message) string { return typeAt(m.Body, pointer) }
}

func typeAt(body []byte, pointer string) string {
	raw, found := fingerprint.Extract(body, pointer)
	if string(raw) == "null" || !found && (len(body) == 0 || json.Valid(body)) {
		return ""
	}
	if name, ok := fingerprint.Unquote(raw); ok {
		return string(name)
	}

	var names []string
	if json.Unmarshal(raw, &names) != nil {
		return UnreadableType
	}
	return TypeList(names...)
}

// ByCloudEventType uses the type of a CloudEvent in binary or structured mode.
func ByCloudEventType(m Message) string {
	name, err := m.EventAttribute("type")
	if err != nil {
		return UnreadableType
	}
	return name
}

// ByNServiceBusType uses the types in the NServiceBus.EnclosedMessageTypes header, without their
// assemblies and versions. Register handlers by full name, such as "Shop.OrderPlaced".
func ByNServiceBusType(m Message) string {
	header := ByProperty("NServiceBus.EnclosedMessageTypes")(m)
	if header == "" || header == UnreadableType {
		return header
	}
	return TypeList(dotNetNames(header)...)
}

// ByMassTransitType uses the MT-MessageType header of a raw JSON message, or else the messageType
// of a MassTransit envelope. Register handlers by URN, such as "urn:message:Shop:OrderPlaced".
func ByMassTransitType(m Message) string {
	header := ByProperty("MT-MessageType")(m)
	if header == "" {
		return typeAt(m.Envelope(), "/messageType")
	}
	return TypeList(splitTypes(header)...)
}

func splitTypes(header string) []string {
	var names []string
	for name := range strings.SplitSeq(header, ";") {
		if trimmed := strings.TrimSpace(name); trimmed != "" {
			names = append(names, trimmed)
		}
	}
	return names
}

// typeNames splits the result of a [TypeSource] into at least one name. Assembly-qualified .NET
// names are recognised from any source, so a sender's new version is not mistaken for a new type.
func typeNames(found string) []string {
	if strings.Contains(found, ", Version=") {
		found = TypeList(dotNetNames(strings.ReplaceAll(found, typeSeparator, ";"))...)
	}
	return strings.Split(found, typeSeparator)
}

func dotNetNames(header string) []string {
	names := splitTypes(header)
	for i, name := range names {
		names[i] = withoutAssembly(name)
	}
	return names
}

// withoutAssembly removes the assemblies from a .NET type name and its generic arguments:
// "A`1[[B, Lib]], Lib" becomes "A`1[[B]]". It returns "" if the brackets do not match.
func withoutAssembly(name string) string {
	var out strings.Builder
	depth, inAssembly := 0, false

	for _, r := range name {
		switch {
		case r == '[':
			depth++
		case r == ']':
			depth--
			inAssembly = false
		case r == ',' && depth%2 == 0: // at odd depths, commas separate generic arguments
			inAssembly = true
		}

		if depth < 0 {
			return ""
		}
		if !inAssembly {
			out.WriteRune(r)
		}
	}

	if depth != 0 {
		return ""
	}
	return strings.TrimSpace(out.String())
}
