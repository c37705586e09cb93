package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// warnOfSettings reports settings that are legal but probably do not have the intended effect.
func (s system) warnOfSettings(flags *pflag.FlagSet) {
	if !slices.ContainsFunc(new(config).settings(), func(s setting) bool { return flags.Lookup(s.flag) != nil }) {
		return // the command takes no settings
	}

	warn := func(name, problem string) {
		if problem != "" {
			fmt.Fprintf(s.Stderr, "%s: warning: %s %s\n", s.program.Name, name, problem)
		}
	}

	values, _ := s.variables()
	known := s.variableNames()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		warn(name, s.variableWarning(name, values, known))
	}

	for _, name := range []string{"hash-ignore", "hash-only"} {
		if f := flags.Lookup(name); f != nil {
			warn("--"+name, pointerWarning(f.Value.String()))
		}
	}
}

// variableWarning returns the warning for one variable, or "". It never quotes the value of an
// unknown variable, which may be a secret.
func (s system) variableWarning(name string, values map[string]string, known []string) string {
	own := name
	for _, p := range s.program.Sources {
		if rest, ok := strings.CutPrefix(name, variablePrefix(p.Name)); ok {
			own = rest
		}
	}

	current, renamed := renamedVariables[name]
	switch {
	case values[name] == "":
		return ""
	case renamed && values[current] != values[name]:
		return "is ignored because " + current + " is set"
	case renamed:
		return "is deprecated; use " + current
	case own == "WORKER_HASH_IGNORE", own == "WORKER_HASH_ONLY":
		return pointerWarning(values[name])
	case own == "COSMOS_CONNECTION_STRING":
		return "is ignored. " + fixCosmosConnectionString
	case !strings.HasPrefix(own, "WORKER_"), slices.Contains(known, name), isKubernetesServiceVar(name, values):
		return ""
	case intendedSetting(name, known) != "":
		return "" // reported as an error
	}

	nearest := slices.MinFunc(known, func(a, b string) int { return editDistance(name, a) - editDistance(name, b) })
	return "is not a setting and is ignored; the nearest name is " + nearest
}

// pointerWarning detects a wrong separator or a trailing comment in a list of JSON pointers. Both
// are legal in a member name, so the pointer would silently match nothing.
func pointerWarning(list string) string {
	for p := range strings.SplitSeq(list, ",") {
		p = strings.TrimSpace(p)
		if strings.ContainsAny(p, ";#|*[\"' \t") || strings.Contains(p, ":/") || strings.HasSuffix(p, "/") {
			return fmt.Sprintf("has %q, which is matched literally as one JSON pointer. "+
				"Separate pointers with commas, without comments or wildcards", p)
		}
	}
	return ""
}
