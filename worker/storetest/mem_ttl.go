package storetest

import (
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

const ttlPath = "/" + storable.MemberTTL

// withTTL sets a document's ttl member, unless ttl is zero.
func withTTL(content []byte, ttl time.Duration) []byte {
	if ttl == 0 {
		return content
	}

	set := worker.Set(ttlPath, int64(ttl/time.Second))
	content, _ = patched(content, []worker.PatchOperation{set}) // validated by Commit
	return content
}

// withoutZeroTTL returns the content of a change. Like cosmosstore, it drops the zero ttl field of
// a struct that was loaded from an absent document.
func withoutZeroTTL(c worker.Change, reads []worker.Read) []byte {
	ttl, _ := fingerprint.Extract(c.Content, ttlPath)
	zero := slices.Contains([]string{"0", "null", `""`}, string(ttl))
	absent := slices.ContainsFunc(reads, func(r worker.Read) bool { return r.ID == c.ID && r.ETag == "" })
	if !zero || !absent {
		return c.Content
	}

	content, _ := patched(c.Content, []worker.PatchOperation{worker.Remove(ttlPath)}) // the member exists
	return content
}

// checkTTL returns an error if a document has a ttl member that Cosmos DB rejects.
func checkTTL(id string, content []byte) error {
	ttl, ok := fingerprint.Extract(content, ttlPath)
	if !ok {
		return nil
	}

	var seconds float64
	_ = json.Unmarshal(ttl, &seconds) // any other type leaves zero, which is invalid
	if seconds == -1 || seconds >= 1 && seconds <= math.MaxInt32 && seconds == math.Trunc(seconds) {
		return nil
	}

	return storable.HandlerFault("a change of document %+q whose ttl is neither -1 nor an integer from 1 to %d",
		id, math.MaxInt32)
}
