package storetest

import (
	"time"

	"github.com/orderworker/orderworker/worker"
)

// keepsLineage is skipped for a store that keeps none, since only operators' views need it.
func keepsLineage(f *fixture) {
	f.outbox()

	c, rehash := f.sending("m", "timeout")
	c.SessionID = "east"
	c.Lineage = worker.Lineage{
		Operation: "POST /orders",
		Subject:   "OrderPlaced",
		Cause:     worker.RecordLocation{DocumentID: "1042", Partition: `["contoso",42]`},
		Sent: []worker.SentMessage{{
			Name:        "timeout",
			Subject:     "PaymentTimedOut",
			To:          "stock",
			MessageID:   c.Messages[0].MessageID,
			SessionID:   "west",
			ScheduledAt: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
			Receivers:   map[string]worker.RecordLocation{"stock": {Partition: "sku-1"}},
		}},
		Unlisted: 2,
	}
	f.requireJudgement(worker.Created, c, rehash)
	if f.find(c).Lineage.IsZero() {
		f.Skip("the store does not keep Commit.Lineage")
	}

	u, _ := f.pending(c)
	f.succeeds(f.outbox().Sent(f.ctx, u), "marking the outbox as sent")

	r := f.find(c)
	f.equal(c.Lineage, r.Lineage, "the lineage after the messages were sent")
	f.equal(c.SessionID, r.SessionID, "the session ID")
}
