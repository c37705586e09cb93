package worker

import (
	"regexp"
	"slices"
	"strings"
)

// The headers that always hold .NET type names.
const (
	headerNServiceBus = "NServiceBus.EnclosedMessageTypes"
	headerRebus       = "rbs2-msg-type"
)

// maxGenericDepth bounds the recursion over generic arguments.
const maxGenericDepth = 32

var (
	// A class is capitalised and follows a namespace or an outer class, or has generic arguments.
	conventionalClass = regexp.MustCompile(
		`^(?:(?:[\pL_][\pL\pN_\x60]*[.+])+[\p{Lu}\p{Lo}_][\pL\pN_\x60]*|[\pL_][\pL\pN_]*\x60\d+)(?:$|\[)`)
	conventionalAssembly = regexp.MustCompile(`^[\pL\pN_.-]*$`)
)

// A dotNetType is a parsed .NET type name, such as "Shop.Batch`1[[Shop.Order, Shop]], Shop".
type dotNetType struct {
	// name has no assemblies, and one spelling of generic arguments: "Shop.Batch`1[Shop.Order]".
	name     string
	assembly string
	// certain is true if the text has a version or comes from a .NET header. conventional is true
	// if it merely looks like a type, which "Hello, world" does not.
	certain, conventional bool
}

// parseDotNetType returns false if text cannot be a .NET type name.
func parseDotNetType(text string, certain bool) (dotNetType, bool) {
	name, rest, ok := cutType(text, 0)
	qualifier, qualified := strings.CutPrefix(rest, ",")
	assembly, details, detailed := strings.Cut(qualifier, ",")
	assembly = strings.TrimSpace(assembly)
	if !ok || rest != "" && (!qualified || assembly == "") {
		return dotNetType{}, false
	}

	return dotNetType{
		name:     name,
		assembly: assembly,
		certain:  certain || strings.Contains(details, "Version="),
		conventional: text == strings.TrimSpace(text) && conventionalClass.MatchString(name) &&
			conventionalAssembly.MatchString(assembly) && (!detailed || strings.Contains(details, "=")),
	}, true
}

// cutType reads a type with its generic arguments and array ranks, but not its assembly.
func cutType(text string, depth int) (name, rest string, ok bool) {
	end := strings.IndexAny(text, "[],")
	if end < 0 {
		end = len(text)
	}

	name, rest = strings.TrimSpace(text[:end]), text[end:]
	if name == "" || depth > maxGenericDepth {
		return "", "", false
	}

	out := []byte(name)
	for strings.HasPrefix(rest, "[") {
		for delimiter := byte('['); delimiter != ']'; delimiter = rest[0] {
			var argument string
			argument, rest, ok = cutArgument(strings.TrimLeft(rest[1:], " "), depth+1)
			if !ok || rest == "" || rest[0] != ',' && rest[0] != ']' {
				return "", "", false
			}
			out = append(append(out, delimiter), argument...)
		}
		out, rest = append(out, ']'), rest[1:]
	}

	return string(out), rest, true
}

// cutArgument reads one generic argument, or the empty dimension of an array.
func cutArgument(text string, depth int) (name, rest string, ok bool) {
	inner, bracketed := strings.CutPrefix(text, "[")
	switch {
	case strings.HasPrefix(text, ","), strings.HasPrefix(text, "]"):
		return "", text, true
	case !bracketed:
		return cutType(text, depth)
	}

	name, rest, ok = cutType(inner, depth)
	_, rest, closed := strings.Cut(rest, "]") // skips the assembly

	return name, rest, ok && closed
}

// same reports whether t, which has arrived, is evidently the .NET type that known names.
func (t dotNetType) same(known dotNetType) bool {
	bothConventional := t.conventional && known.conventional
	sameAssembly := t.assembly != "" && t.assembly == known.assembly
	fitsCertainType := known.certain && (t.conventional || sameAssembly)

	return t.name == known.name && (t.certain || bothConventional || fitsCertainType)
}

// fromDotNetHeader reports whether a type source has found the types of a .NET framework's header.
func fromDotNetHeader(m Message, found string) bool {
	return found != "" && (found == ByProperty(headerRebus)(m) || found == ByNServiceBusType(m))
}

// typeEntries splits the result of a [TypeSource] like [typeNames], but keeps the assemblies, and
// also splits a list of .NET types that has no versions. There is at least one entry.
func typeEntries(found string, certain bool) []string {
	if !certain && !strings.Contains(found, ", Version=") {
		unconventional := func(entry string) bool {
			t, ok := parseDotNetType(entry, false)
			return !ok || !t.certain && !t.conventional
		}
		if !strings.Contains(found, ";") || !strings.Contains(found, ",") ||
			slices.ContainsFunc(splitTypes(found), unconventional) {
			return strings.Split(found, typeSeparator)
		}
	}

	if entries := splitTypes(strings.ReplaceAll(found, typeSeparator, ";")); len(entries) > 0 {
		return entries
	}
	return []string{found}
}

// firstDotNetType parses the most specific type in the result of a [TypeSource].
func firstDotNetType(found string, certain bool) (dotNetType, bool) {
	return parseDotNetType(typeEntries(found, certain)[0], certain)
}

// dotNetHandlers finds a handler however the registration and the message spell a .NET type.
type dotNetHandlers struct {
	byName map[string][]dotNetHandler
	// ambiguous holds the names that are registered with several assemblies.
	ambiguous []string
}

type dotNetHandler struct {
	dotNetType
	handler Handler
}

func (d *dotNetHandlers) add(registered string, h Handler) {
	t, ok := firstDotNetType(registered, false)
	if !ok {
		return
	}

	if d.byName == nil {
		d.byName = map[string][]dotNetHandler{}
	}
	for _, other := range d.byName[t.name] {
		if differentAssemblies(t, other.dotNetType) {
			d.ambiguous = append(d.ambiguous, t.name)
		}
	}
	d.byName[t.name] = append(d.byName[t.name], dotNetHandler{t, h})
}

// byAssembly reports whether the assembly selects the handler of a type.
func (d *dotNetHandlers) byAssembly(name string) bool {
	if len(d.ambiguous) == 0 {
		return false
	}
	t, _ := firstDotNetType(name, true)
	return slices.Contains(d.ambiguous, t.name)
}

func differentAssemblies(a, b dotNetType) bool {
	return a.assembly != "" && b.assembly != "" && a.assembly != b.assembly
}

// find prefers the registration with the entry's assembly, and then one without an assembly. It
// returns nil if there is none at all, or if the others name several assemblies.
func (d *dotNetHandlers) find(entry string, certain bool) Handler {
	t, ok := parseDotNetType(entry, certain)
	if !ok {
		return nil
	}

	candidates := slices.DeleteFunc(slices.Clone(d.byName[t.name]), func(c dotNetHandler) bool {
		return !t.same(c.dotNetType)
	})
	for _, assembly := range [...]string{t.assembly, ""} {
		if i := slices.IndexFunc(candidates, func(c dotNetHandler) bool { return c.assembly == assembly }); i >= 0 {
			return candidates[i].handler
		}
	}

	otherAssembly := func(c dotNetHandler) bool { return c.assembly != candidates[0].assembly }
	if len(candidates) == 0 || slices.ContainsFunc(candidates, otherAssembly) {
		return nil
	}
	return candidates[0].handler
}
