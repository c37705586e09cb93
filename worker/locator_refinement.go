package worker

import (
	"fmt"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
)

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

// separates reports whether a record under the former key of a is the commit of another message.
//
// A claim never is, because its calls may be those of a changed copy of a, and it has not ended.
// Neither is a record that cannot be compared as the current settings would compare it: a duplicate
// could differ from it in a member that is now ignored.
func (f *refinement) separates(a arrival, former location, r Record) bool {
	if r.Claim != nil || r.Erased || r.Fingerprint == nil {
		return false
	}
	if !r.Fingerprint.Parameters.Equal(a.commit.Fingerprint.Parameters) {
		return false
	}

	a.relocate(former)
	return a.judge(Outcome{Existing: &r}).judgement == Conflict && !sameMessage(a.commit, r) && !f.agree(a.message, r)
}

// agree reports whether a record shows that its message had the same added parts as m. Then m is a
// changed copy, which is a conflict under either key. A record has no properties, and often no
// body. A document that the handler has shaped stands in for the body, since at worst that keeps a
// conflict.
func (f *refinement) agree(m Message, r Record) bool {
	body := r.Body
	if body == nil {
		body = r.Content
	}

	stored, known := f.read(r.MessageID, body)
	arrived, _ := f.read(m.MessageID, m.Body)
	return known && stored == arrived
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
	return fmt.Sprintf("Different content was committed under its former key %s, and counts as another message.", key)
}
