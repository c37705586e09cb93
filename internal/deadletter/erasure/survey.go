package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/deadletter"
	"github.com/orderworker/orderworker/internal/erasable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// An Archived is an archived dead letter or outbox.
type Archived struct {
	// ID is the archive in the journal.
	ID     string `json:"id"`
	Outbox bool   `json:"outbox,omitempty"`
	// DocumentID is empty if the message has no readable key.
	DocumentID string `json:"documentId,omitempty"`
	Sequence   int64  `json:"sequence,omitempty"`

	key string
}

// A survey makes one plan.
type survey struct {
	*Eraser

	plan Plan
	// ids holds the document IDs of the target.
	ids map[string]bool
	// actions holds every action in the journal by its ID, and byArchive those that archived data.
	actions, byArchive map[string]*action

	// unconfirmed is true if a replica may have lagged. unplaced counts the archived data that may
	// or may not belong to the target.
	unconfirmed bool
	unplaced    int
}

// A place is where a message is recorded. An empty field is unknown.
type place struct{ documentID, partition string }

// An action is what the journal says about one action.
type action struct {
	// correction is where an edited message was applied instead of the original.
	original, correction place
	hasDetail            bool
	// concerned is true if it is about the target.
	concerned bool
}

func (s *survey) matches(at place) bool {
	switch t := s.plan.Target; {
	case at.partition == "" || t.Partition == "":
		return s.ids[at.documentID]
	case t.whole():
		return at.partition == t.Partition
	default:
		return at.partition == t.Partition && s.ids[at.documentID]
	}
}

func (s *survey) readRecords(ctx context.Context) error {
	t := s.plan.Target
	s.ids = map[string]bool{}

	var found []erasable.Holding
	if t.whole() {
		current, err := s.Store.Partition(ctx, t.Partition, func(h erasable.Holding) { found = append(found, h) })
		if err != nil {
			return err
		}
		s.unconfirmed = !current
	}

	for _, id := range t.DocumentIDs {
		h, err := s.Store.Key(ctx, t.Partition, id)
		if err != nil {
			return err
		}
		if h != nil {
			found = append(found, *h)
		}
		s.ids[id] = true
	}

	slices.SortFunc(found, func(a, b erasable.Holding) int { return cmp.Compare(a.DocumentID, b.DocumentID) })
	for _, h := range found {
		if err := s.addRecord(ctx, h); err != nil {
			return err
		}
	}

	return nil
}

func (s *survey) addRecord(ctx context.Context, h erasable.Holding) error {
	s.ids[h.DocumentID] = true

	switch {
	case h.Claim && !h.Unsent && h.Unknown == "":
		r, err := s.Inbox.Find(ctx, h.Partition, h.DocumentID)
		if err != nil && !errors.Is(err, worker.ErrNotFound) {
			return err
		}
		s.plan.Pending = append(s.plan.Pending, Pending{Holding: h, Abandonable: abandonable(r)})
	case h.Blocked():
		s.plan.Pending = append(s.plan.Pending, Pending{Holding: h})
	case h.Erasable():
		s.plan.Records = append(s.plan.Records, h)
	default:
		s.plan.Clean++
	}

	return nil
}

// readJournal reads all of the journal, because an archive may outlive any retention: that can be
// shortened, and a container may have no time to live.
func (s *survey) readJournal(ctx context.Context) error {
	s.actions = map[string]*action{}
	s.byArchive = map[string]*action{}

	current, err := s.Store.Journal(ctx, func(text json.RawMessage) error {
		var e struct {
			deadletter.Entry
			Sequence json.Number `json:"sequence"` // Cosmos DB may return one with an exponent
		}
		if err := json.Unmarshal(text, &e); err != nil {
			return fmt.Errorf("decode an entry: %w", err)
		}

		a := cmp.Or(s.actions[e.ActionID], &action{})
		a.original = place{e.DocumentID, e.Partition}
		a.correction = place{e.ReplacedBy, e.ReplacedIn}
		a.hasDetail = a.hasDetail || e.Detail != ""
		a.concerned = s.matches(a.original) || s.matches(a.correction) ||
			e.DocumentID == "" && e.MessageID != "" && e.MessageID == s.plan.Target.messageID

		s.actions[e.ActionID] = a
		if e.Archive != "" {
			s.byArchive[e.Archive] = a
		}
		return nil
	})

	s.unconfirmed = s.unconfirmed || !current
	return err
}

// readArchive opens everything in the archive. The journal alone would not do: data is archived
// before its entry is written, and an entry may lack the partition.
func (s *survey) readArchive(ctx context.Context) error {
	current, err := s.Store.Archive(ctx, func(key string, data []byte) {
		if parsed, known := s.Reviewer.ParseArchiveKey(key); known {
			s.addArchived(key, parsed, data)
		}
	})

	slices.SortFunc(s.plan.Archived, func(a, b Archived) int {
		return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), cmp.Compare(a.ID, b.ID))
	})
	s.unconfirmed = s.unconfirmed || !current
	return err
}

func (s *survey) addArchived(key string, parsed deadletter.ArchiveKey, data []byte) {
	found := Archived{ID: parsed.ID, Outbox: parsed.Outbox, key: key}
	named := false

	var places []place
	if parsed.Outbox {
		places = s.outboxPlaces(data)
	} else {
		l := deadletter.Parse(data)
		id, _ := l.MessageID()
		places = s.messagePlaces(l, parsed.Own)
		found.Sequence = l.Sequence
		named = parsed.Own && len(places) == 0 && id != "" && id == s.plan.Target.messageID
	}

	a := cmp.Or(s.byArchive[parsed.ID], &action{})
	places = mostPrecise(append(places, a.original, a.correction))
	if len(places) > 0 {
		found.DocumentID = places[0].documentID
	}

	partitioned := slices.ContainsFunc(places, func(at place) bool { return at.partition != "" })
	switch {
	case named, slices.ContainsFunc(places, s.matches):
		s.plan.Archived = append(s.plan.Archived, found)
		a.concerned = true
	case parsed.Own && (len(places) == 0 || s.plan.Target.whole() && !partitioned):
		s.unplaced++
	}
}

// mostPrecise drops the places that say nothing, or less than another.
func mostPrecise(places []place) (precise []place) {
	for _, at := range places {
		better := func(other place) bool { return other.documentID == at.documentID && other.partition != "" }
		if at.documentID != "" && (at.partition != "" || !slices.ContainsFunc(places, better)) {
			precise = append(precise, at)
		}
	}
	return precise
}

// messagePlaces returns where the worker has placed a dead letter, and where the current settings
// would. Those apply only to this source's messages.
func (s *survey) messagePlaces(l *deadletter.DeadLetter, own bool) (places []place) {
	id, _ := l.Message.ApplicationProperties[worker.PropertyDocumentID].(string)
	partition, _ := l.Message.ApplicationProperties[worker.PropertyPartition].(string)
	if id != "" {
		places = append(places, place{id, cmp.Or(partition, id)})
	}
	if !own {
		return places
	}

	switch key, partition, refusal := s.Admitter.Key(l.Received()); {
	case refusal == nil:
		places = append(places, place{key.DocumentID(), cmp.Or(partition, key.DocumentID())})
	case key.Value != "":
		places = append(places, place{documentID: key.DocumentID()})
	}
	return places
}

// outboxPlaces returns the commit that the IDs of archived outgoing messages name. A UUID or a
// digest names none, so it is compared with those that the target would have derived.
func (s *survey) outboxPlaces(data []byte) (places []place) {
	var messages []deadletter.OutgoingJSON
	_ = json.Unmarshal(data, &messages) // the journal identifies one that is cut short

	for _, m := range messages {
		if d, ok := deadletter.ParseDerivedID(m.MessageID); ok {
			return []place{{d.DocumentID, d.Partition}}
		}

		for id := range s.ids {
			scope := identity.Scope(id, s.plan.Target.Partition)
			if strings.EqualFold(m.MessageID, identity.OutgoingUUID(scope, m.Name)) ||
				m.MessageID == identity.OutgoingMessageID(scope, m.Name) {
				return []place{{id, s.plan.Target.Partition}}
			}
		}
	}

	return nil
}
