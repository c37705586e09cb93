package cosmosstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// A read of an expiring document cannot be validated by a write to it. Any write restarts the TTL,
// and lowering the ttl member to compensate would shorten the document's life after the next write.
//
// A fence is a small document that is checked in its place. A commit that changes the expiring
// document also upserts the fence, which costs one operation. Suppose that message accept reads an
// expiring offer and returns an order, while message withdraw changes the offer:
//
//  1. Before its write, accept reads the fence and then the offer again. That detects any change
//     made while its handler ran.
//  2. withdraw commits, which changes the offer and the fence.
//  3. The batch of accept fails on its check of the fence. Its next try reads both again and finds
//     the changed offer, so its handler runs again.
const (
	partFence = "fence"
	// typeFence is one that older replicas and other readers already exclude from their queries.
	typeFence = storable.TypeInboxRecord
	// fenceTTL only has to outlast a commit in flight.
	fenceTTL = time.Hour
)

func fenceID(id string) string { return hashedID(id, partFence) }

// hashedID returns a reserved document id that is valid whatever name contains.
func hashedID(name, part string) string {
	sum := sha256.Sum256([]byte(name))
	return identity.PartDocumentID(hex.EncodeToString(sum[:]), part)
}

// expires reports whether a document expires. Its content is nil if it is absent.
func (l layout) expires(content []byte) bool {
	if content == nil || l.defaultTTL == nil {
		return false
	}
	if !bytes.Contains(content, []byte(storable.MemberTTL)) { // most commits need no decoding
		return l.defaultLifetime() > 0
	}
	return cmp.Or(valueOf[document](content).ttl(), l.defaultLifetime()) > 0
}

// fenceWrites returns an upsert of the fence of each changed document that is known to expire.
func (l layout) fenceWrites(partition string, changes []worker.Change, reads []worker.Read) []planned {
	// Without a default TTL, a change of a document that was not read cannot tell whether it
	// expires. If that is the commit's only change and it has read nothing, it needs no fence: a
	// reader that misses it can count as having come first.
	if len(changes) == 1 && len(reads) == 0 && l.defaultLifetime() == 0 {
		return nil
	}

	var writes []planned
	for _, c := range changes {
		read, wasRead := findRead(reads, c.ID)
		setsTTL := c.TTL > 0 && c.Kind != worker.ChangeDelete || l.expires(c.Content)
		if setsTTL || l.expires(read.Content) || !wasRead && l.defaultLifetime() > 0 {
			id := fenceID(c.ID)
			fence := l.document(partition, id, worker.Document{Type: typeFence, TTL: fenceTTL})
			writes = append(writes, planned{Change: worker.Upsert(id, nil), body: fence.encode()})
		}
	}

	return writes
}

// readFences makes the plan depend on the fences of the expiring documents that the handler has
// only read. It must precede their reread.
func (cc *commitCall) readFences(ctx context.Context) error {
	known := len(cc.storeReads)
	for _, read := range cc.plan.rereads {
		if !cc.mayCheck() || !cc.conn.layout.expires(read.Content) {
			continue
		}
		if _, err := cc.dependOn(ctx, fenceID(read.ID)); err != nil {
			return err
		}
	}

	if len(cc.storeReads) == known {
		return nil
	}

	return cc.makePlan(ctx)
}
