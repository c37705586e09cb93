package settings

import (
	"slices"
	"strings"
)

// VariablePrefix returns the prefix of a source's variables, such as SHOP_PAYMENTS_.
func VariablePrefix(source string) string {
	if source == "" {
		return ""
	}
	return strings.ToUpper(strings.ReplaceAll(source, "-", "_")) + "_"
}

// selected returns the selected sources, or the program if it has none.
func (in Input) selected() []Declaration {
	if len(in.Program.Sources) == 0 {
		return []Declaration{in.Program}
	}
	return slices.DeleteFunc(slices.Clone(in.Program.Sources), func(p Declaration) bool {
		return in.Source != "" && p.Name != in.Source || in.Store != "" && p.store().Table().Name != in.Store
	})
}

// ownSettings returns one source's variables and removes the shared ones that they exclude. For
// example, a source with its own queue does not inherit the topic.
func ownSettings(values map[string]string, prefix string) map[string]string {
	own := map[string]string{}
	for name, value := range values {
		if rest, ok := strings.CutPrefix(name, prefix); ok && prefix != "" && value != "" {
			own[rest] = value
		}
	}

	for _, either := range [][2]string{
		{"SERVICEBUS_QUEUE", "SERVICEBUS_TOPIC"}, {"SERVICEBUS_QUEUE", "SERVICEBUS_SUBSCRIPTION"},
		{"SERVICEBUS_NAMESPACE_FQDN", "SERVICEBUS_CONNECTION_STRING"}, {"WORKER_HASH_IGNORE", "WORKER_HASH_ONLY"},
	} {
		for i, name := range either {
			if own[name] != "" {
				delete(values, either[1-i])
			}
		}
	}

	return own
}

// sourceConflicts finds sources that would compete for messages or mistake each other's keys.
func sourceConflicts(all []Values) errorList {
	var l errorList
	for i, v := range all {
		for _, other := range all[:i] {
			prefix := VariablePrefix(v.Source)
			sameConsumer := v.Worker.Admission.Consumer == other.Worker.Admission.Consumer
			sameNamespace := strings.EqualFold(v.Broker.Host(), other.Broker.Host())
			sameStore := v.Place.ID == other.Place.ID
			sameDestination := shareName(v.Worker.Outbox.Destinations, other.Worker.Outbox.Destinations)

			l.add(sameNamespace && strings.EqualFold(v.Broker.Queue, other.Broker.Queue), prefix+"SERVICEBUS_QUEUE",
				"%s and %s both receive from %s and would compete for its messages. Give %s a separate queue "+
					"with this variable, or a subscription with %sSERVICEBUS_TOPIC and %[5]sSERVICEBUS_SUBSCRIPTION",
				other.Source, v.Source, v.Broker.Queue, v.Source, prefix)
			l.add(sameStore && sameConsumer, prefix+"WORKER_CONSUMER",
				"%s and %s share a %s and the consumer name %q, so their keys would collide. Set a "+
					"distinct name, such as %[2]s, for the source that has stored nothing yet",
				other.Source, v.Source, v.Place.Noun, v.Worker.Admission.Consumer)
			l.add(!sameStore && sameNamespace && sameDestination && sameConsumer,
				prefix+"WORKER_CONSUMER",
				"%s and %s share a destination and the consumer name %q, so their outgoing message IDs could "+
					"collide. Set a distinct name, such as %[2]s, for the source that has stored nothing yet",
				other.Source, v.Source, v.Worker.Admission.Consumer)

			l.add(sameStore && !sameNamespace && sameDestination,
				prefix+v.Place.Variable,
				"%s and %s share a %s and a destination name in two namespaces, so each would relay the "+
					"other's messages to the wrong namespace. Give %[2]s a separate %[3]s",
				other.Source, v.Source, v.Place.Noun)
		}
	}

	return l
}

// shareName reports whether two lists of entities have one in common.
func shareName(these, those []string) bool {
	return slices.ContainsFunc(these, func(a string) bool {
		return slices.ContainsFunc(those, func(b string) bool { return strings.EqualFold(a, b) })
	})
}
