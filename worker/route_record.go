package worker

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// The keys of [Commit.Route]. Naming the source lets any process compare a message with a record,
// even if middleware hides the router or the program now routes differently.
const (
	sourceSubject   = "subject"
	sourceEventType = "eventType"
	sourceProperty  = "property:" // followed by the name
	sourceHeader    = "header:"   // followed by the name of an HTTP header
	sourceRouter    = "router:"   // followed by the nesting level, for any other TypeSource
)

// A routeChoice is the type that one router found, and its source if that is known.
type routeChoice struct {
	source, name string
	// byAssembly is true if the router has handlers for this .NET type in several assemblies.
	byAssembly bool
}

// A route lists the choices for a message, outermost router first.
type route []routeChoice

// locate determines which field of m the type name came from. A TypeSource is an opaque function,
// so locate alters each field that equals the name and checks whether the result follows.
func (r *Router) locate(m Message, name string) routeChoice {
	if name == "" {
		return routeChoice{}
	}

	if m.Subject == name {
		altered := m
		altered.Subject += "x"
		if r.by(altered) == altered.Subject {
			return routeChoice{source: sourceSubject, name: name}
		}
	}

	for key, value := range m.ApplicationProperties {
		if value != name {
			continue
		}

		altered := m
		altered.ApplicationProperties = maps.Clone(m.ApplicationProperties)
		altered.ApplicationProperties[key] = name + "x"
		// A copy of a CloudEvent may carry its type in the body instead of this property.
		if r.by(altered) == name+"x" && altered.EventType() != name+"x" {
			return routeChoice{source: sourceProperty + key, name: name}
		}
	}

	if header := r.locateHeader(m, name); header != "" {
		return routeChoice{source: sourceHeader + header, name: name}
	}

	if m.EventType() == name {
		return routeChoice{source: sourceEventType, name: name}
	}
	return routeChoice{name: name}
}

// locateHeader returns the HTTP header that the type name came from, or "".
func (r *Router) locateHeader(m Message, name string) string {
	request := body.HTTPOf(m.ApplicationProperties)
	if request == nil {
		return ""
	}

	var found string
	watched := *request
	watched.Header = func(header string) []string {
		values := request.Header(header)
		if slices.Contains(values, name) {
			found = strings.ToLower(header)
		}
		return values
	}

	m.ApplicationProperties = maps.Clone(m.ApplicationProperties)
	m.ApplicationProperties[body.HTTPProperty] = &watched
	r.by(m)
	return found
}

// followsFromRequest reports whether the type at a source is determined by an HTTP request's URL and
// body. If those are equal, only a deployment can have changed it. The outermost router is that of
// [Request.handlerFor], which compares the URL.
func followsFromRequest(source string) bool {
	return source != sourceRouter+"0" && !strings.HasPrefix(source, sourceHeader)
}

// recorded returns the route as [Commit.Route], and its names joined by slashes.
func (path route) recorded() (sources map[string]string, joined string) {
	names := make([]string, len(path))
	sources = make(map[string]string, len(path))
	for level, choice := range path {
		if choice.source == "" {
			choice.source = sourceRouter + strconv.Itoa(level)
		}
		sources[choice.source] = textfmt.Clip(choice.name, maxProperty)
		names[level] = choice.name
	}
	return sources, strings.Join(names, "/")
}

// comparableTo returns the types of m at the sources that a record has stored. own is the
// [Commit.Route] of m. Another spelling of a recorded .NET type becomes the recorded one. Records
// keep the sender's spelling, because earlier releases compare it byte by byte.
func (path route) comparableTo(stored, own map[string]string, m Message) map[string]string {
	arrived := map[string]string{}
	for source, recorded := range stored {
		name, ok := own[source]
		property, isProperty := strings.CutPrefix(source, sourceProperty)
		header, isHeader := strings.CutPrefix(source, sourceHeader)
		switch {
		case source == sourceSent:
			continue
		case ok:
		case isHeader:
			name = ByProperty(header)(m)
		case source == sourceSubject:
			name = m.Subject
		case source == sourceEventType:
			name = m.EventType()
		case isProperty:
			name = typeNames(ByProperty(property)(m))[0]
		default:
			if name, ok = path.qualifiedAt(source, recorded); !ok {
				continue
			}
		}

		if name != recorded && path.sameDotNetType(m, name, recorded, property) {
			name = recorded
		}
		arrived[source] = textfmt.Clip(name, maxProperty)
	}
	return arrived
}

// qualifiedAt returns the type at a router's level if it has an assembly and the recorded one is a
// .NET type too. A type with a version is recorded by level, since its field is not its name.
func (path route) qualifiedAt(source, recorded string) (string, bool) {
	for level, choice := range path {
		if source == sourceRouter+strconv.Itoa(level) {
			arrived, _ := firstDotNetType(choice.name, false)
			known, _ := firstDotNetType(recorded, false)
			return choice.name, arrived.conventional && arrived.assembly != "" && known.conventional
		}
	}
	return "", false
}

// sameDotNetType reports whether the message's type and a recorded one are the same .NET type.
func (path route) sameDotNetType(m Message, name, recorded, property string) bool {
	certain := property == headerRebus || property == headerNServiceBus || fromDotNetHeader(m, name)
	arrived, ok := firstDotNetType(name, certain)
	known, _ := firstDotNetType(recorded, certain)
	byAssembly := slices.ContainsFunc(path, func(c routeChoice) bool { return c.byAssembly })

	return ok && arrived.same(known) && (!byAssembly || !differentAssemblies(arrived, known))
}

// routeMismatch returns a source at which both routes have a type and the types differ, or "".
func routeMismatch(arrived, stored map[string]string) string {
	for _, source := range slices.Sorted(maps.Keys(stored)) {
		if name, ok := arrived[source]; ok && name != stored[source] {
			return source
		}
	}
	return ""
}
