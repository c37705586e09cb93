package servicebus

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// sequenceGap is skipped after a checkpoint of a running broker, whose clients may have seen later
// sequence numbers.
const sequenceGap = 1_000_000

// Restore loads a marshalled [Broker.Checkpoint] into a new broker, before clients connect. After an
// error, close the broker.
//
// A configured entity keeps the settings of the configuration, and takes the saved rules unless its
// configured rules have changed. Its kind and RequiresSession can change only if it was empty. Other
// saved entities are created. Locked messages become available with the same delivery count, as
// after a restart of Service Bus. Times to live and schedules have kept running.
func (b *Broker) Restore(checkpoint []byte) error {
	var saved savedBroker
	if err := json.Unmarshal(checkpoint, &saved); err != nil {
		return fmt.Errorf("servicebus: invalid checkpoint: %w", err)
	}

	n := b.namespace
	n.mu.Lock()
	defer n.mu.Unlock()

	for _, e := range n.entities {
		if e.sequence > 0 {
			return errors.New("servicebus: cannot restore a broker that has received messages")
		}
	}

	seen := names{}
	for _, s := range saved.Entities {
		if !saved.Closed {
			s.Sequence += sequenceGap
		}
		if seen.reserve(normalizePath(s.Settings.Name)) != nil {
			return fmt.Errorf("servicebus: invalid checkpoint: %q occurs twice", s.Settings.Name)
		}
		if err := b.restoreEntityLocked(s); err != nil {
			return fmt.Errorf("%s %q: %w", strings.ToLower(s.Kind), s.Settings.Name, err)
		}
	}

	n.resumeLocked(time.Now())
	return nil
}

func (b *Broker) restoreEntityLocked(s savedEntity) error {
	e := b.namespace.entities[normalizePath(s.Settings.Name)]
	rulesChanged := false

	switch {
	case e == nil:
		var err error
		if e, err = b.recreateLocked(s); err != nil {
			return err
		}
	case e.kind.String() != s.Kind:
		if !s.empty() || s.Kind == kindTopic.String() {
			return fmt.Errorf("it is now declared as a %s; declare it as before", strings.ToLower(e.kind.String()))
		}
		return nil
	case e.cfg.RequiresSession != s.Settings.RequiresSession && len(s.Messages)+len(s.Sessions) > 0:
		if e.cfg.RequiresSession {
			return errors.New("it holds messages without sessions and is now declared with them; declare it as before")
		}
		return errors.New("it holds sessions and is now declared without them; declare it as before")
	default:
		declared := saveDeclaredRules(b.declaredRules()[normalizePath(e.cfg.Name)])
		rulesChanged = !reflect.DeepEqual(declared, s.DeclaredRules)
	}

	if !rulesChanged {
		e.rules = nil
		for _, saved := range s.Rules {
			r, err := saved.restore()
			if err != nil {
				return fmt.Errorf("rule %q: %w", saved.Name, err)
			}
			e.rules = append(e.rules, r)
		}
	}

	return e.restoreContentLocked(s)
}

func (s savedEntity) empty() bool { return len(s.Messages)+len(s.DeadLetters)+len(s.Sessions) == 0 }

// recreateLocked adds a saved entity that the configuration lacks.
func (b *Broker) recreateLocked(s savedEntity) (*entity, error) {
	k := slices.Index([]string{kindQueue.String(), kindTopic.String(), kindSubscription.String()}, s.Kind)
	status := slices.Index(statusNames, s.Status)
	if k < 0 || status < 0 {
		return nil, fmt.Errorf("unknown kind %q or status %q", s.Kind, s.Status)
	}
	if problems := s.Settings.problems(); len(problems) > 0 {
		return nil, errors.New(strings.Join(problems, "; "))
	}

	e := newEntity(b, kind(k), s.Settings)
	e.details = s.Details
	e.status = Status(status)
	e.updated = s.Updated
	if e.kind == kindSubscription {
		e.topic = b.namespace.entities[normalizePath(s.Topic)]
		if e.topic == nil || e.topic.kind != kindTopic {
			return nil, fmt.Errorf("there is no topic %q", s.Topic)
		}
	}

	b.addLocked(e)
	return e, nil
}

// restoreContentLocked stores the messages without making them available.
func (e *entity) restoreContentLocked(s savedEntity) error {
	e.created = s.Created
	e.sequence = s.Sequence

	longer := e.duplicates.window - s.Settings.DuplicateDetectionHistoryTimeWindow
	for _, d := range s.Duplicates {
		e.duplicates.seen[d.ID] = d.Expires.Add(longer)
		e.duplicates.order = append(e.duplicates.order, d.ID)
	}

	for _, saved := range s.Sessions {
		if e.main.sessions == nil {
			return errors.New("it has session state but no sessions")
		}
		n := e.main.sessions.getOrCreate(&e.main, saved.ID)
		n.state = saved.State
		n.updated = saved.Updated
	}

	return errors.Join(e.main.restoreLocked(s.Messages), e.dead.restoreLocked(s.DeadLetters))
}

func (s *store) restoreLocked(messages []savedMessage) error {
	var previous int64
	for _, saved := range messages {
		m, err := newMessage(saved.Encoded)
		switch {
		case err != nil:
			return fmt.Errorf("message %d: %w", saved.Sequence, err)
		case saved.Sequence <= previous || saved.Sequence > s.entity.sequence:
			return fmt.Errorf("message %d is out of sequence", saved.Sequence)
		case saved.State < active || saved.State > scheduled || saved.State == scheduled && s.dead:
			return fmt.Errorf("message %d has the invalid state %d", saved.Sequence, saved.State)
		}

		m.size = saved.Size
		m.seq = saved.Sequence
		m.firstSeq = saved.FirstSequence
		m.state = saved.State
		m.failed = saved.Failed
		m.hops = saved.Hops
		m.source = saved.Source
		m.sessionID = saved.Session
		m.enqueued = saved.Enqueued
		m.expires = saved.Expires
		if m.state == scheduled {
			m.due = time.UnixMilli(saved.Due)
		}

		s.addLocked(m)
		previous = m.seq
	}
	return nil
}

// resumeLocked makes the restored messages available. It comes last, because forwarding and
// scheduled messages need their targets.
func (n *namespace) resumeLocked(now time.Time) {
	var restored []*message
	for _, e := range n.allLocked() {
		for _, s := range []*store{&e.dead, &e.main} {
			s.all.each(0, func(m *message) bool {
				restored = append(restored, m)
				return true
			})
		}
	}

	for _, m := range restored {
		if m.home.all.get(m.seq) == m { // otherwise it has expired with its session
			m.home.requeueLocked(m, now)
		}
	}
	n.advanceLocked(now)
}
