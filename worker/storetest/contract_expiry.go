package storetest

import (
	"fmt"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

func forgetsExpired(f *fixture) {
	c, rehash := f.commit("expired", `{"amount":40}`, 0)
	c.Documents[0].TTL = 30 * time.Second
	f.judge(c, rehash)
	time.Sleep(20 * time.Second)
	again, rehash := f.commit("expired", `{"amount":40}`, 0)
	f.requireJudgement(worker.Duplicate, again, rehash)
	time.Sleep(11*time.Second + f.options.TTLDelay)
	_, err := f.store.Find(f.ctx, "", c.DocumentID)
	f.notFound(err)
	f.requireJudgement(worker.Created, again, rehash)
}

func reportsRemovedParts(f *fixture) {
	for _, lines := range []int{1, 3} {
		id := fmt.Sprintf("removed-%d", lines)
		c, rehash := f.commit(id, `{"amount":40}`, lines)
		f.judge(c, rehash)
		f.options.Remove(f.store, identity.PartDocumentID(c.DocumentID, "line-1"))
		again, rehash := f.commit(id, `{"amount":40}`, lines)
		o := f.requireJudgement(worker.Incomplete, again, rehash)
		f.equal([]string{"line-1"}, o.Existing.MissingParts, "MissingParts")
		r := f.find(c)
		f.equal([]string{"line-1"}, r.MissingParts, "MissingParts from Find")

		other, rehash := f.commit(id, `{"amount":41}`, lines)
		f.requireJudgement(worker.Conflict, other, rehash)
	}
}

func ignoresExpiredParts(f *fixture) {
	c, rehash := f.commit("expired-line", `{"amount":40}`, 2)
	c.Documents[1].TTL = 30 * time.Second
	f.judge(c, rehash)
	time.Sleep(31*time.Second + f.options.TTLDelay)
	again, rehash := f.commit("expired-line", `{"amount":40}`, 2)
	f.requireJudgement(worker.Duplicate, again, rehash)
	r := f.find(c)
	f.equal(0, len(r.MissingParts), "MissingParts")
}

func keepsOrphanedParts(f *fixture) {
	for _, lines := range []int{1, 3} {
		id := fmt.Sprintf("remains-%d", lines)
		c, rehash := f.commit(id, `{"amount":40}`, lines)
		f.judge(c, rehash)
		f.options.Remove(f.store, c.DocumentID)
		again, rehash := f.commit(id, `{"amount":40}`, lines)
		j, _ := f.judge(again, rehash)
		f.must(j != worker.Created, "the commit overwrote orphaned parts")
	}
}
