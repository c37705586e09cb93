package cosmosstore

import (
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// nearLimit is the size from which a document may have no room for a lineage and a session ID.
const nearLimit = storable.MaxBytes - 8<<10

// hasLineage reports whether the record has members that only inform operators.
func (cc *commitCall) hasLineage() bool {
	return cc.commit.SessionID != "" || !cc.commit.Lineage.IsZero()
}

// dropLineage removes those members. They must never be the reason why a commit is too large.
func (cc *commitCall) dropLineage() {
	cc.commit.Lineage = worker.Lineage{}
	cc.commit.SessionID = ""
	if cc.receipt != nil {
		cc.receipt = cc.newReceipt()
	}
}

// lineageOf returns the lineage to store. A claim or a stale commit sends nothing.
func lineageOf(c worker.Commit) worker.Lineage {
	if len(c.Messages) == 0 {
		c.Lineage.Sent = nil
		c.Lineage.Unlisted = 0
	}
	if c.Claim != nil && c.Claim.Released { // it counts as no record, and a subject may be personal data
		c.Lineage.Subject = ""
	}
	return c.Lineage
}

// size estimates the encoded size of a document.
func (d document) size() (n int) {
	for name, value := range d {
		n += len(name) + len(`"":,`) + len(value)
	}
	return n
}
