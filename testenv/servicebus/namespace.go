package servicebus

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// A namespace holds a broker's entities. One mutex guards them all, because messages move between
// entities. Methods whose names end in Locked require it. Acquire it before any peer or connection
// mutex.
type namespace struct {
	mu     sync.Mutex
	closed bool
	scheduler
	entities map[string]*entity // by lower-case path
}

func newNamespace() *namespace {
	return &namespace{scheduler: newScheduler(), entities: map[string]*entity{}}
}

// close stops the timer and all further deadline processing.
func (n *namespace) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	if n.timer != nil {
		n.timer.Stop()
	}
}

// lookup returns the store of the entity or dead-letter queue at a lower-case path, or nil.
func (n *namespace) lookup(path string) *store {
	n.mu.Lock()
	defer n.mu.Unlock()
	if e := n.entities[path]; e != nil {
		return &e.main
	}
	p, ok := strings.CutSuffix(path, strings.ToLower(deadLetterSuffix))
	if e := n.entities[p]; ok && e != nil && e.kind != kindTopic {
		return &e.dead
	}
	return nil
}

// all returns the entities, sorted by path.
func (n *namespace) all() []*entity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.allLocked()
}

func (n *namespace) allLocked() []*entity {
	paths := slices.Sorted(maps.Keys(n.entities))
	es := make([]*entity, len(paths))
	for i, p := range paths {
		es[i] = n.entities[p]
	}
	return es
}
