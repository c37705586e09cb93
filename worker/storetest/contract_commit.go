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
	f.holdsOrder(r, `{"orderId":"1042","amount":40}`)
	f.must(c.EnqueuedAt.Equal(r.EnqueuedAt), "enqueued at %v, stored %v", c.EnqueuedAt, r.EnqueuedAt)
	f.must(r.Fingerprint != nil, "the fingerprint is not stored")
	f.equal(c.Fingerprint.Hash, r.Fingerprint.Hash, "the stored hash")
	f.must(c.Fingerprint.Parameters.Equal(r.Fingerprint.Parameters),
		"the parameters must be stored with the hash: got %+v",
		r.Fingerprint.Parameters)
	f.equal(0, len(r.Parts)+len(r.MissingParts), "Parts and MissingParts")

	want := worker.Record{
		DocumentID:     c.DocumentID,
		Key:            c.Key.String(),
		Attempt:        c.Attempt,
		Program:        c.Program,
		ProgramVersion: c.ProgramVersion,
		Type:           f.orderType(),
		MessageID:      c.MessageID,
		SequenceNumber: c.SequenceNumber,
		Content:        r.Content,
		Body:           r.Body,
		EnqueuedAt:     r.EnqueuedAt,
		CommittedAt:    r.CommittedAt,
		Fingerprint:    r.Fingerprint,
		Parts:          r.Parts,
		MissingParts:   r.MissingParts,
	}
	if f.options.WithoutDocuments {
		want.Outcome = r.Outcome
	}
	if _, ok := f.store.(worker.TxStore); ok {
		want.Partition = c.PartitionKey()
	}
	f.equal(want, r, "the stored record")
}

func keepsResults(f *fixture) {
	c, rehash := f.commit("m", `{"amount":12345678901234567890,"note":"<\u0000>"}`, 0)
	c = f.acquire(c, 1, "")
	c.Steps = []worker.Step{{Name: "charge", Result: []byte(`{"b": "\u0000", "a": 1.0}`)}, {Name: "mail", Within: "charge"}}
	c.Ignored = "Cancelled"
	f.requireJudgement(worker.Created, c, rehash)

	r := f.find(c)
	f.equal(string(c.Outcome), string(r.Outcome), "the stored Outcome")
	f.equal(c.Steps, r.Steps, "the stored Steps")
	f.equal(c.Ignored, r.Ignored, "the stored Ignored")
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
		f.holdsOrder(*o.Existing, `{"amount":40}`)
	}
	r := f.find(first)
	f.equal(first.Attempt, r.Attempt, "the stored Attempt")
	f.holdsOrder(r, `{"amount":40}`)
	f.hasParts(r, "line-1")
}

func judgesByStoredParameters(f *fixture) {
	id := f.prefix + "parameters"
	c, rehash := f.commitWith(admission.Config{Ignore: []string{"/sentAt"}}, id, `{"amount":40,"sentAt":"10:00"}`, 0)
	f.judge(c, rehash)
	again, rehash := f.commitWith(admission.Config{}, id, `{"amount":40,"sentAt":"10:05"}`, 0)
	f.requireJudgement(worker.Duplicate, again, rehash)
}
