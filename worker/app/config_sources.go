package app

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// sourceFlag selects one of several sources.
const sourceFlag = "source"

// variablePrefix returns the prefix of a source's variables, such as SHOP_PAYMENTS_.
func variablePrefix(source string) string {
	if source == "" {
		return ""
	}
	return strings.ToUpper(strings.ReplaceAll(source, "-", "_")) + "_"
}

// variableNames lists every setting, with and without each source's prefix.
func (s system) variableNames() []string {
	var names []string
	for _, p := range append([]Program{{}}, s.program.Sources...) {
		for _, known := range new(config).settings() {
			names = append(names, variablePrefix(p.Name)+known.env)
		}
	}
	return names
}

// sources returns the selected source, all sources by default, or the program if it has none.
func (s system) sources(flags *pflag.FlagSet) []Program {
	if len(s.program.Sources) == 0 {
		return []Program{s.program}
	}
	f := flags.Lookup(sourceFlag)
	return slices.DeleteFunc(slices.Clone(s.program.Sources),
		func(p Program) bool { return f != nil && f.Changed && p.Name != f.Value.String() })
}

func (s system) sourceNames() []string {
	var names []string
	for _, p := range s.program.Sources {
		names = append(names, p.Name)
	}
	return names
}

// commandOf returns the command line prefix that selects a source.
func (s system) commandOf(source Program) string {
	command := cmp.Or(s.Command, s.program.Name)
	if len(s.program.Sources) > 0 {
		command += " --" + sourceFlag + " " + source.Name
	}
	return command
}

// commands maps each source name to its command line prefix.
func (s system) commands() map[string]string {
	all := map[string]string{}
	for _, p := range s.program.Sources {
		all[p.Name] = s.commandOf(p)
	}
	return all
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

// resolveSources reads the settings of every selected source and reports all errors together.
func resolveSources(sys system, flags *pflag.FlagSet) ([]config, error) {
	var all []config
	var faults []settingFault
	for _, p := range sys.sources(flags) {
		c, found := readSettings(sys, p, flags, (*config).settings, allChecks()...)

		// Sources share most settings, so report each error once.
		found = slices.DeleteFunc(found, func(f settingFault) bool { return slices.Contains(faults, f) })
		faults = append(faults, found...)
		all = append(all, c)
	}

	if len(faults) == 0 {
		faults = sourceConflicts(all)
	}

	return all, faultsError(faults)
}

// sourceConflicts finds sources that would compete for messages or mistake each other's keys.
func sourceConflicts(all []config) []settingFault {
	var l faultList
	for i, c := range all {
		for _, other := range all[:i] {
			prefix := variablePrefix(c.program.Name)
			sameConsumer := c.worker.Admission.Consumer == other.worker.Admission.Consumer
			l.add(c.sameNamespace(other) && strings.EqualFold(c.queue, other.queue), prefix+"SERVICEBUS_QUEUE",
				"%s and %s both receive from %s and would compete for its messages. Give %s a separate queue "+
					"with this variable, or a subscription with %sSERVICEBUS_TOPIC and %[5]sSERVICEBUS_SUBSCRIPTION",
				other.program.Name, c.program.Name, c.queue, c.program.Name, prefix)
			l.add(c.sameContainer(other) && sameConsumer, prefix+"WORKER_CONSUMER",
				"%s and %s share a container and the consumer name %q, so their keys would collide. Set a "+
					"distinct name, such as %[2]s, for the source that has stored nothing yet",
				other.program.Name, c.program.Name, c.worker.Admission.Consumer)
			l.add(!c.sameContainer(other) && c.sameNamespace(other) && c.sharesDestination(other) && sameConsumer,
				prefix+"WORKER_CONSUMER",
				"%s and %s share a destination and the consumer name %q, so their outgoing message IDs could "+
					"collide. Set a distinct name, such as %[2]s, for the source that has stored nothing yet",
				other.program.Name, c.program.Name, c.worker.Admission.Consumer)

			l.add(c.sameContainer(other) && !c.sameNamespace(other) && c.sharesDestination(other),
				prefix+"COSMOS_CONTAINER",
				"%s and %s share a container and a destination name in two namespaces, so each would relay the "+
					"other's messages to the wrong namespace. Give %[2]s a separate container",
				other.program.Name, c.program.Name)
		}
	}

	return l
}

func (c config) sameNamespace(other config) bool {
	return strings.EqualFold(c.brokerHost(), other.brokerHost())
}

// sameContainer compares accounts by host, because the default port is optional.
func (c config) sameContainer(other config) bool {
	host := func(c config) string {
		u, err := url.Parse(c.store.Endpoint)
		if err != nil {
			return c.store.Endpoint
		}
		return strings.ToLower(u.Hostname()) + ":" + cmp.Or(u.Port(), "443")
	}
	return host(c) == host(other) && c.store.Database == other.store.Database &&
		c.store.Container == other.store.Container
}

func (c config) sharesDestination(other config) bool {
	return slices.ContainsFunc(c.worker.Outbox.Destinations, func(a string) bool {
		return slices.ContainsFunc(other.worker.Outbox.Destinations,
			func(b string) bool { return strings.EqualFold(a, b) })
	})
}

// containerIsChanged reports whether any source changes documents in p's container. It could then
// replace a document that carries one of p's inbox records, so p must keep them separate.
func (s system) containerIsChanged(p Program, values map[string]string) bool {
	container := func(p Program) (location [3]string) {
		for i, setting := range settingsOf("COSMOS_ENDPOINT", "COSMOS_DATABASE", "COSMOS_CONTAINER")(new(config)) {
			name := setting.env
			location[i] = cmp.Or(values[variablePrefix(p.Name)+name], values[name], p.Defaults[name], setting.fallback)
		}
		return location
	}

	return slices.ContainsFunc(s.program.Sources, func(other Program) bool {
		return other.Changes && container(other) == container(p)
	})
}
