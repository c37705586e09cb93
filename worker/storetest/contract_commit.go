package storetest

import (
	"fmt"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func createsOne(f *fixture) {
	c, rehash := f.commit("1042", `{"orderId":"1042","amount":40}`, 0)
	o := f.requireJudgement(worker.Created, c, rehash)
	f.must(o.Existing == nil, "a created outcome has an existing record: %+v", o.Existing)
	r := f.find(c)
	f.sameJSON(c.Documents[0].Content, r.Content)
	f.must(c.EnqueuedAt.Equal(r.EnqueuedAt), "enqueued at %v, stored %v", c.EnqueuedAt, r.EnqueuedAt)
	f.must(r.Fingerprint != nil, "the fingerprint is not stored")
	f.equal(c.Fingerprint.Hash, r.Fingerprint.Hash, "the stored hash")
	f.must(c.Fingerprint.Parameters.Equal(r.Fingerprint.Parameters),
		"the parameters must be stored with the hash: got %+v",
		r.Fingerprint.Parameters)
	f.equal(0, len(r.Parts)+len(r.MissingParts), "Parts and MissingParts")
	f.equal(worker.Record{
		DocumentID:     c.DocumentID,
		Key:            c.Key.String(),
		Attempt:        c.Attempt,
		Program:        c.Program,
		ProgramVersion: c.ProgramVersion,
		Type:           "order",
		MessageID:      c.MessageID,
		SequenceNumber: c.SequenceNumber,
		Content:        r.Content,
		EnqueuedAt:     r.EnqueuedAt,
		CommittedAt:    r.CommittedAt,
		Fingerprint:    r.Fingerprint,
		Parts:          r.Parts,
		MissingParts:   r.MissingParts,
	}, r, "the stored record")
}

func createsSeveral(f *fixture) {
	c, rehash := f.commit("several", `{"amount":40}`, 3)
	f.requireJudgement(worker.Created, c, rehash)
	r := f.find(c)
	f.equal([]string{"line-1", "line-2", "line-3"}, r.Parts, "Parts")
	f.equal(0, len(r.MissingParts), "MissingParts")

	again, rehash := f.commit("several", `{"amount":40}`, 3)
	f.requireJudgement(worker.Duplicate, again, rehash)
}

func recognisesOwnWrite(f *fixture) {
	for _, lines := range []int{0, 2} {
		c, rehash := f.commit(fmt.Sprintf("own-%d", lines), `{"amount":40}`, lines)
		f.requireJudgement(worker.Created, c, rehash)
		o := f.requireJudgement(worker.Own, c, rehash)
		f.must(!o.Created, "a repeated commit reports Created")
	}
}

func recognisesDuplicate(f *fixture) {
	c, rehash := f.commit("dup", `{"amount":40,"items":[1,2]}`, 0)
	f.judge(c, rehash)
	for _, body := range []string{`{"amount":40,"items":[1,2]}`, `{ "items" : [1, 2.0], "amount": 4e1 }`} {
		again, rehash := f.commit("dup", body, 0)
		f.requireJudgement(worker.Duplicate, again, rehash)
	}
}

func recognisesConflict(f *fixture) {
	first, rehash := f.commit("conflict", `{"amount":40}`, 1)
	f.judge(first, rehash)
	for _, lines := range []int{0, 1, 2} {
		other, rehash := f.commit("conflict", `{"amount":41}`, lines)
		o := f.requireJudgement(worker.Conflict, other, rehash)
		f.equal(first.Fingerprint.Hash, o.Existing.Fingerprint.Hash, "the hash of the existing record")
		f.sameJSON([]byte(`{"amount":40}`), o.Existing.Content)
	}
	r := f.find(first)
	f.equal(first.Attempt, r.Attempt, "the stored Attempt")
	f.sameJSON([]byte(`{"amount":40}`), r.Content)
	f.equal([]string{"line-1"}, r.Parts, "the stored Parts")
}

func judgesByStoredParameters(f *fixture) {
	id := f.prefix + "parameters"
	c, rehash := f.commitWith(admission.Config{Ignore: []string{"/sentAt"}}, id, `{"amount":40,"sentAt":"10:00"}`, 0)
	f.judge(c, rehash)
	again, rehash := f.commitWith(admission.Config{}, id, `{"amount":40,"sentAt":"10:05"}`, 0)
	f.requireJudgement(worker.Duplicate, again, rehash)
}
