package servicebus

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Checkpoint captures the entities with their rules, messages, session state and duplicate detection
// history, for [Broker.Restore]. It omits locks. It also works on a closed broker.
//
// If during is not nil, it is called while the broker cannot change, so that it can capture another
// service at the same instant. It must not call the broker.
func (b *Broker) Checkpoint(during func()) json.Marshaler {
	n := b.namespace
	n.mu.Lock()
	defer n.mu.Unlock()

	s := &savedBroker{Closed: n.closed}
	declared := b.declaredRules()
	for _, e := range n.allLocked() {
		if e.kind == kindSubscription {
			continue
		}

		s.Entities = append(s.Entities, e.saveLocked(nil))
		for _, subscription := range e.subscriptions {
			s.Entities = append(s.Entities, subscription.saveLocked(declared[normalizePath(subscription.cfg.Name)]))
		}
	}

	if during != nil {
		during()
	}
	return s
}

// declaredRules returns the rules in the broker's options, by subscription path.
func (b *Broker) declaredRules() map[string][]Rule {
	all := map[string][]Rule{}
	for _, t := range b.opts.Config.Topics {
		for _, s := range t.Subscriptions {
			all[normalizePath(t.Name+subscriptionsInfix+s.Name)] = s.Rules
		}
	}
	return all
}

// savedBroker and the types below are a stored format: devenv's state files contain them.
type savedBroker struct {
	// Closed is true if the broker cannot have assigned a sequence number after the checkpoint.
	Closed bool `json:"closed"`
	// Entities lists each topic before its subscriptions.
	Entities []savedEntity `json:"entities"`
}

type savedEntity struct {
	Kind     string            `json:"kind"`
	Topic    string            `json:"topic,omitzero"`
	Settings Queue             `json:"settings"`
	Details  map[string]string `json:"details,omitempty"`
	Status   string            `json:"status"`
	Created  time.Time         `json:"created"`
	Updated  time.Time         `json:"updated"`

	Rules []savedRule `json:"rules,omitempty"`
	// DeclaredRules tells a rule that a client changed from one that the configuration changed.
	DeclaredRules []savedRule `json:"declaredRules,omitempty"`

	Sequence    int64            `json:"sequence"`
	Messages    []savedMessage   `json:"messages,omitempty"`
	DeadLetters []savedMessage   `json:"deadLetters,omitempty"`
	Sessions    []savedSession   `json:"sessions,omitempty"`
	Duplicates  []savedDuplicate `json:"duplicates,omitempty"`
}

type savedMessage struct {
	// Encoded is the AMQP message.
	Encoded       []byte    `json:"encoded"`
	Size          int64     `json:"size"`
	Sequence      int64     `json:"sequence"`
	FirstSequence int64     `json:"firstSequence"`
	State         state     `json:"state,omitzero"`
	Failed        uint32    `json:"failed,omitzero"`
	Hops          int       `json:"hops,omitzero"`
	Source        string    `json:"source,omitzero"`
	Session       string    `json:"session,omitzero"`
	Enqueued      time.Time `json:"enqueued"`
	Expires       time.Time `json:"expires,omitzero"`
	// Due is in Unix milliseconds, because a sender can choose a year that RFC 3339 cannot express.
	Due int64 `json:"due,omitzero"`

	// content is encoded later, so that clients do not wait for it.
	content *message
}

type savedSession struct {
	ID      string    `json:"id"`
	State   []byte    `json:"state"`
	Updated time.Time `json:"updated"`
}

type savedDuplicate struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
}

func (e *entity) saveLocked(declared []Rule) savedEntity {
	s := savedEntity{
		Kind:          e.kind.String(),
		Settings:      e.cfg,
		Details:       e.details, // replaced, never modified
		Status:        statusNames[e.status],
		Created:       e.created,
		Updated:       e.updated,
		DeclaredRules: saveDeclaredRules(declared),
		Sequence:      e.sequence,
		Messages:      e.main.saveLocked(),
		DeadLetters:   e.dead.saveLocked(),
	}
	if e.topic != nil {
		s.Topic = e.topic.cfg.Name
	}

	for _, r := range e.rules {
		s.Rules = append(s.Rules, saveRule(r.Rule, r.created))
	}
	for _, id := range e.duplicates.order {
		s.Duplicates = append(s.Duplicates, savedDuplicate{ID: id, Expires: e.duplicates.seen[id]})
	}

	if e.main.sessions == nil {
		return s
	}
	for _, id := range slices.Sorted(maps.Keys(e.main.sessions.byID)) {
		if n := e.main.sessions.byID[id]; n.state != nil {
			s.Sessions = append(s.Sessions, savedSession{ID: id, State: n.state, Updated: n.updated})
		}
	}
	return s
}

func (s *store) saveLocked() []savedMessage {
	all := make([]savedMessage, 0, s.all.live)
	s.all.each(0, func(m *message) bool {
		saved := savedMessage{
			Size: m.size, Sequence: m.seq, FirstSequence: m.firstSeq, State: m.state, Failed: m.failed, Hops: m.hops,
			Source: m.source, Session: m.sessionID, Enqueued: m.enqueued, Expires: m.expires, content: m.copy(),
		}
		if m.state == scheduled {
			saved.Due = m.due.UnixMilli()
		}

		all = append(all, saved)
		return true
	})
	return all
}

// MarshalJSON implements [json.Marshaler].
func (s *savedBroker) MarshalJSON() ([]byte, error) {
	for _, e := range s.Entities {
		for _, r := range slices.Concat(e.Rules, e.DeclaredRules) {
			if r.err != nil {
				return nil, fmt.Errorf("servicebus: rule %q of %s: %w", r.Name, e.Settings.Name, r.err)
			}
		}

		for _, messages := range [][]savedMessage{e.Messages, e.DeadLetters} {
			for i, m := range messages {
				messages[i].Encoded = m.content.encodeTo(nil, false)
			}
		}
	}

	type plain savedBroker
	return json.Marshal((*plain)(s))
}
