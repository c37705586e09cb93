package cosmosstore

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

const (
	// stepPositions is the most steps that [worker.Once] records for a message.
	stepPositions = 16

	// maxUnindexedCharge pays for reading a small inbox. The web UI repeats the scan.
	maxUnindexedCharge = 100
)

// CommitsInDoubt is for the operator commands. It supports claims list and claims resolve, and its
// result is not for other callers.
func (s *Store) CommitsInDoubt() indoubt.Store { return commitsInDoubt{s} }

// commitsInDoubt implements [indoubt.Store].
type commitsInDoubt struct{ store *Store }

// inDoubtQuery tests each position, because the index has a path for each, and Azure documents its
// use for a missing member only in a plain filter.
func inDoubtQuery() string {
	tests := make([]string, stepPositions)
	for i := range tests {
		tests[i] = fmt.Sprintf("(c.request.steps[%d].name > '' AND NOT IS_DEFINED(c.request.steps[%[1]d].result))", i)
	}
	return inboxQuery + " AND (" + strings.Join(tests, " OR ") + ")"
}

func (c commitsInDoubt) Scan(ctx context.Context) iter.Seq2[worker.Record, error] {
	return func(yield func(worker.Record, error) bool) {
		conn, err := c.store.connection(ctx)
		if err != nil {
			yield(worker.Record{}, err)
			return
		}

		scan := recordScan{
			store:     c.store,
			query:     inDoubtQuery(),
			wanted:    indoubt.Is,
			maxCharge: maxClaimCharge,
			stopped:   indoubt.ErrUnindexed,
			paths:     stepIndexPaths,
		}

		// Without the index, one request could load the whole inbox to fill its page. A page of all
		// records fills at once, so the limit takes effect.
		if !conn.layout.indexesSteps {
			scan.query = inboxQuery
			scan.maxCharge = maxUnindexedCharge
		}
		scan.run(ctx, yield)
	}
}

func (c commitsInDoubt) Resolve(ctx context.Context, r worker.Record, f indoubt.Finding) error {
	l, err := c.store.lookup(ctx, r.Partition, r.DocumentID)
	if err != nil {
		return err
	}

	// A finding about another step, or an erasure, may come between the read and the write.
	for tries := range maxTries {
		found, err := l.current(ctx, inboxRecordID(r.DocumentID))
		if err != nil {
			return err
		}

		steps, err := f.Apply(r, found.record(time.Time{}), found.request()["steps"])
		if err != nil {
			return err
		}

		patch := l.conn.layout.patchSteps(found.document, steps)
		w := c.store.write(ctx, l.conn, plan{partition: l.partition, operations: []planned{patch}})
		switch {
		case w.class == done:
			return nil
		case !w.failedOnChange() && w.class != contended:
			return c.store.failed(ctx, l.conn, w.result)
		case !backoff.Sleep(ctx, writeBackoff().Wait(tries)):
			return timeoutError(ctx, opBatch, "request timed out")
		}
	}
	return indoubt.ErrChanged
}

// patchSteps plans to replace the steps of a committed record. Its time to live begins once none of
// them is in doubt.
func (l layout) patchSteps(d document, steps json.RawMessage) planned {
	o := planned{Change: worker.Change{Kind: worker.ChangePatch, ID: stringOf(d[storable.MemberID]), ETag: d.etag()}}
	o.patch.AppendSet("/"+storable.MemberRequest+"/steps", steps)

	settled := !indoubt.Any(decodeSteps(valueOf[[]stepMember](steps)))
	if settled && d.ttl() <= 0 && l.inboxRecordTTL > 0 {
		o.patch.AppendSet("/"+storable.MemberTTL, int64(l.inboxRecordTTL/time.Second))
	}

	o.body = encoded(o.patch)
	return o
}
