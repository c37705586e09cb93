package jsonmerge

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// An Unmarked is a type in an array whose undeclared members no [Mark] carries. [Source.Merge] can
// mistake a new element for an edit of a removed one, and give it those members.
type Unmarked struct {
	Type reflect.Type
	// Path leads to the array. It has * for each index and map key, so it discloses no data.
	Path string
	// Opaque means that Type has its own JSON methods and contains the array, so that a Mark would
	// have no effect. Path then leads to Type.
	Opaque bool
}

// Unmarked returns the types that need a [Mark] for the document as it was loaded, each once.
func (s *Source) Unmarked() []Unmarked {
	if s.before == nil {
		return nil
	}

	var found unmarkedTypes
	found.visit(s.before, nil, make([]string, 0, 8))
	return found
}

type unmarkedTypes []Unmarked

// visit adds the types of the arrays in n. It returns the outermost struct with undeclared members
// that stay with n only by their place in it, or nil.
func (u *unmarkedTypes) visit(n *node, outer reflect.Type, path []string) (loose reflect.Type) {
	t := cmp.Or(n.goType, outer)
	if n.partial {
		loose = t
	}

	for _, child := range n.children {
		below := path
		switch {
		case n.opaque: // a name may be a map key
		case n.isArray(), n.goMap != nil:
			below = append(below, "*")
		default:
			below = append(below, child.name)
		}

		switch inner := u.visit(child, t, below); {
		case inner == nil:
		case n.isArray():
			u.add(inner, path, n.opaque)
		case n.goMap != nil:
			loose = inner
		default:
			loose = t
		}
	}

	if n.marked {
		return nil
	}
	return loose
}

func (u *unmarkedTypes) add(t reflect.Type, path []string, opaque bool) {
	if !slices.ContainsFunc(*u, func(known Unmarked) bool { return known.Type == t && known.Opaque == opaque }) {
		*u = append(*u, Unmarked{Type: t, Path: "/" + strings.Join(path, "/"), Opaque: opaque})
	}
}

// noteUndeclared records that a stored member has no counterpart in n, which may be nil.
func (n *node) noteUndeclared(member *node) {
	if !n.isObject() || n.goMap != nil || n.partial {
		return
	}

	// A null is no loss, and an opaque type may declare an empty member and omit it.
	if omissible := member.isNull() || n.opaque && member.isEmpty(); !omissible {
		n.partial = true
	}
}
