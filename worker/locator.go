package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

// A location is the key and partition under which one generation of settings stores a message's
// inbox record. A message has several only after a manifest migration.
type location struct {
	key       identity.Key
	partition string
}

// An earlierLocation is where replaced settings would have stored a message's record.
type earlierLocation struct {
	location

	refinement *refinement // nil unless the current key has parts that this one lacks
	err        error       // why the location is unknown
	// superseded is true if it holds a claim that must not be continued here.
	superseded bool
}

// A locator finds a message's inbox record under the current settings and, during the overlap
// period of a manifest migration, under the earlier ones. It is immutable.
type locator struct {
	pipeline *Pipeline
	// home is the location under the current settings, and homeID its document ID.
	home    location
	homeID  string
	earlier []earlierLocation
}

// located is the result of [locator.find].
type located struct {
	record Record
	// earlier is the record's location if it is stored under replaced settings.
	earlier *earlierLocation
	// other is a former key of the message under which another message is committed, or zero.
	other identity.Key
}

// find returns the inbox record of a, from the first earlier location that has one, or else from
// the current location. a is nil if the message cannot be read.
//
// Other content under a coarser key comes last, and counts only if a is a copy of it. An operator
// may have decided that a is not, and its duplicates must then find the record that a has left.
func (l *locator) find(ctx context.Context, m *incomingMessage) (located, error) {
	p := l.pipeline

	var other identity.Key
	var original located // of which a is a changed copy
	for _, at := range l.earlier {
		if at.err != nil {
			return located{}, &MisconfiguredError{
				Cause: fmt.Errorf("a message may have a record under earlier settings, but %w", at.err),
				Fix:   "Restore the replaced partition function in PreviousPartitions.",
			}
		}

		record, err := p.find(ctx, at.partition, at.key.DocumentID())
		switch {
		case errors.Is(err, ErrNotFound):
		case err != nil:
			return located{}, err
		case record.outside(cmp.Or(at.partition, record.DocumentID)), record.ordinary(), p.manifest.foreign(&record):
			// It belongs to another partition or program, or is no inbox record.
		case m != nil && l.refines(at) && holdsOtherContent(*m, at.location, record):
			other = at.key
			if at.refinement.isCopy(*m, record) {
				original = located{record: record, earlier: &at}
			}
		default:
			at.superseded, err = l.supersedes(ctx, at, record)
			if err != nil {
				return located{}, err
			}
			return located{record: record, earlier: &at}, nil
		}
	}

	record, err := p.find(ctx, l.home.partition, l.homeID)
	absent := errors.Is(err, ErrNotFound)
	ordinary := err == nil && record.ordinary()
	if original.earlier != nil && (absent || ordinary) {
		return original, nil
	}
	return located{record: record, other: other}, err
}

// refines reports whether messages that share the key at an earlier location can have different
// keys now. A request's key is the same under every key source.
func (l *locator) refines(at earlierLocation) bool {
	former := at.key
	former.Consumer = l.home.key.Consumer
	return at.refinement != nil && former != l.home.key
}

// supersedes reports whether an unfinished claim at an earlier location has a counterpart at the
// current one, which a copy from after the overlap may have left. Both could otherwise commit.
//
// A claim without calls is also superseded if it may be another message's. It is released and not
// passed over, because a replica of an earlier release could take it over for a copy of this one.
func (l *locator) supersedes(ctx context.Context, at earlierLocation, earlier Record) (bool, error) {
	// A [TxStore] has one record per key, whatever the partition.
	sameRecord := at.key == l.home.key && (at.partition == l.home.partition || l.pipeline.txs != nil)
	if earlier.Claim == nil || sameRecord {
		return false, nil
	}

	madeNoCall := len(earlier.Steps) == 0 && !earlier.InDoubt()
	if madeNoCall && l.refines(at) && l.pipeline.claimsOn() {
		return true, nil
	}

	record, err := l.pipeline.find(ctx, l.home.partition, l.homeID)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil && !record.ordinary() && record.Attempt != earlier.Attempt, err
}

// forbidsRunAt reports whether a claim at an earlier location must move to the current one before
// the handler runs. A run there would miss the message's record at the current location, or the
// documents in its current partition. A partition that is the message's own has no documents, and
// in a [TxStore] no partition has any.
func (l *locator) forbidsRunAt(at earlierLocation) bool {
	homeHasDocuments := l.pipeline.txs == nil && l.home.partition != l.homeID
	missesDocuments := homeHasDocuments && at.partition != l.home.partition
	return at.superseded || missesDocuments
}

// isEarlier reports whether at is an earlier location.
func (l *locator) isEarlier(at location) bool { return len(l.earlier) > 0 && at != l.home }

// mayMissRecord reports whether the message's record may be where its commit does not collide with
// it.
func (l *locator) mayMissRecord() bool {
	return len(l.earlier) > 0 || l.pipeline.manifest.view.Load().movedRecords
}

// earlierWritesLeft returns how much longer a write under replaced settings can land.
func (l *locator) earlierWritesLeft() time.Duration {
	overlaps := l.pipeline.manifest.view.Load().overlaps
	if len(l.earlier) == 0 || len(overlaps) == 0 {
		return 0
	}
	return min(time.Until(overlaps[0].since.Add(lateWriteHorizon)), lateWriteHorizon) // clocks differ
}

// A refinement is the parts that a migration has added to the key. Messages that shared the former
// key may differ in them. Suppose that the key was the order, and is now the order and the
// shipment. The record of the first shipment still proves its duplicates, but is no conflict for
// the second.
type refinement struct {
	added *admission.Admitter // its key is the added parts
}

// newRefinement returns nil if current has no part that former lacks. Messages that shared the
// former key then share the current one too.
func newRefinement(former, current admission.KeySource) *refinement {
	kept := former.Parts()
	parts := slices.DeleteFunc(current.Parts(), func(part admission.KeySource) bool {
		return slices.Contains(kept, part)
	})
	if len(parts) == 0 {
		return nil
	}

	added, _ := admission.New(admission.Config{KeySource: admission.CompositeKey(parts...)}) // current is valid
	return &refinement{added: added}
}

// holdsOtherContent reports whether a record under the former key of a is the commit of another
// message or of a changed copy.
//
// A claim never is, because its calls may be those of a changed copy of a, and it has not ended.
// Neither is a record that cannot be compared as the current settings would compare it: a duplicate
// could differ from it in a member that is now ignored.
func holdsOtherContent(m incomingMessage, former location, r Record) bool {
	if r.Claim != nil || r.Erased || r.Fingerprint == nil {
		return false
	}
	if !r.Fingerprint.Parameters.Equal(m.commit.Fingerprint.Parameters) {
		return false
	}

	m.relocate(former)
	return m.judge(Outcome{Existing: &r}).judgement == Conflict && !sameMessage(m.commit, r)
}

// isCopy reports whether a counts as a changed copy of the message that r records, which is a
// conflict under either key. The added parts decide if r shows them. A record has no properties,
// and often no body. A document that the handler has shaped can show that the parts are equal, but
// not that they differ: it may hold "ab12" for the order "AB12".
//
// Otherwise only the MessageId is left. A sender that retries with a new timestamp and one that
// uses the order's ID for each shipment look the same, so that takes an operator's decision.
func (f *refinement) isCopy(m incomingMessage, r Record) bool {
	body, exact := r.storedBody()
	stored, shown := f.read(r.MessageID, body)
	arrived, _ := f.read(m.message.MessageID, m.message.Body)

	switch {
	case shown && stored == arrived:
		return true
	case shown && exact:
		return false
	}
	return r.MessageID == m.message.MessageID && !m.retriedByOperator()
}

func (f *refinement) read(messageID string, body []byte) (parts identity.Key, ok bool) {
	parts, _, refusal := f.added.Key(&azservicebus.ReceivedMessage{MessageID: messageID, Body: body})
	return parts, refusal == nil
}

// describeOther tells an operator of the message under a former key, or returns "" if key is zero.
func describeOther(key identity.Key) string {
	if key == (identity.Key{}) {
		return ""
	}
	return fmt.Sprintf("Different content was committed under its former key %s. "+
		"If this is a changed copy of that message, reprocessing applies it a second time.", key)
}
