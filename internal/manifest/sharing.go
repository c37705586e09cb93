package manifest

import "fmt"

// A Sharing is a pair of sources with one consumer name, and therefore one set of keys. It can be
// intended, as when one queue replaces another.
type Sharing struct{ Source, Other string }

func (s Sharing) String() string {
	return fmt.Sprintf("%s and %s have the same consumer name, so a message of one can be taken for a duplicate "+
		"or a conflict if the other has had its key", s.Source, s.Other)
}

// Fix describes how to end the sharing.
func (Sharing) Fix() string {
	return "Unless both carry the same messages, declare them in Program.Sources and give each its own " +
		`WORKER_CONSUMER; see docs/guides/programs.md. A source that has run needs "manifest migrate" for that, ` +
		"and keeps finding the other's keys until the overlap has ended."
}

// Sharing returns a sharing between g and the current generation of another source. An unconfirmed
// source has committed no message, and the same path in another namespace is a failover.
func (l Log) Sharing(g Generation) (Sharing, bool) {
	for _, other := range l.Current() {
		if other.Consumer == g.Consumer && other.Source != g.Source && !other.Unconfirmed {
			return Sharing{Source: g.Source, Other: other.Source}, true
		}
	}
	return Sharing{}, false
}
