package review

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/ops/queue"
)

// ErrAbsent is returned for a sequence number that is not in the dead-letter queue.
var ErrAbsent = errors.New("deadletter: no dead letter has this sequence number")

// Find peeks one message and computes its verdict. It returns [ErrAbsent] if there is none.
func (r *Reviewer) Find(ctx context.Context, sequence int64) (Item, error) {
	m, err := r.peekOne(ctx, sequence)
	if err != nil {
		return Item{}, err
	}
	return r.WithCorrections(ctx, r.withOrder(r.Examine)(ctx, m)), nil
}

func (r *Reviewer) peekOne(ctx context.Context, sequence int64) (*queue.Message, error) {
	for m, err := range r.Messages(ctx, sequence, sequence) {
		if err != nil || m.Sequence == sequence {
			return m, err
		}
	}
	return nil, ErrAbsent
}

// Messages yields the dead letters in an inclusive range of sequence numbers, without verdicts. A
// last of zero means no limit. It stops at the first error.
func (r *Reviewer) Messages(ctx context.Context, first, last int64) iter.Seq2[*queue.Message, error] {
	return func(yield func(*queue.Message, error) bool) {
		for m, err := range queue.PeekRange(ctx, r.broker.Peek, first, last) {
			if err == nil && m.Partitioned() {
				r.partitioned.Store(true)
			}
			if (err != nil || r.reviews(m)) && !yield(m, err) {
				return
			}
		}
	}
}

// PartitionedWarning accompanies results from a partitioned entity. Service Bus serves a peek from
// one partition at a time, so paging by sequence number can skip the others.
const PartitionedWarning = "This entity is partitioned, so peeking may have missed messages. " +
	"Compare with the message count in the Azure portal."

// Partitioned reports whether [PartitionedWarning] applies to the messages peeked so far.
func (r *Reviewer) Partitioned() bool { return r.partitioned.Load() }

// reviews reports whether a message is a dead letter. A forwarding target also holds other
// messages.
func (r *Reviewer) reviews(m *queue.Message) bool { return !r.settings.Forwarded || m.DeadLettered() }

// List yields the matching dead letters with their current verdicts, in sequence order and in
// bounded memory. It reads the store only for messages that can match, and stops at the first
// broker error.
func (r *Reviewer) List(ctx context.Context, f Filter) iter.Seq2[Item, error] {
	if len(f.Overtaken) > 0 {
		return r.ListWithOrder(ctx, f)
	}
	return r.list(ctx, f, r.examineWithRetry)
}

// ListWithOrder is List with each [Item.Order]. That costs one query, and a few hundred bytes, for
// each partition.
func (r *Reviewer) ListWithOrder(ctx context.Context, f Filter) iter.Seq2[Item, error] {
	return r.list(ctx, f, r.withOrder(r.examineWithRetry))
}

// An examineFunc computes the verdict of one message.
type examineFunc func(context.Context, *queue.Message) Item

func (r *Reviewer) list(ctx context.Context, f Filter, examine examineFunc) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		if f.Sequences != nil && len(f.Sequences) == 0 {
			return
		}

		first, last := f.bounds()
		selected := func(yield func(*queue.Message, error) bool) {
			for m, err := range r.Messages(ctx, first, last) {
				if err == nil && f.Skip != nil && f.Skip(m) {
					continue
				}
				if (err != nil || f.MatchesMessage(m)) && !yield(m, err) {
					return
				}
			}
		}

		for item, err := range r.examineAll(ctx, selected, examine) {
			if (err != nil || f.Matches(item)) && !yield(item, err) {
				return
			}
		}
	}
}

const (
	// Verdicts are computed concurrently because each takes several store round trips. The window
	// starts small, so a caller that wants one page does not pay for many more.
	minLookups = 8
	maxLookups = 150
	// maxBytesInFlight limits the message data that one listing or action holds. A larger message
	// is handled alone.
	maxBytesInFlight = 8 << 20
)

// examineAll yields messages with their verdicts, in order.
func (r *Reviewer) examineAll(
	ctx context.Context, messages iter.Seq2[*queue.Message, error], examine examineFunc,
) iter.Seq2[Item, error] {
	type lookup struct {
		item chan Item
		size int
	}

	return func(yield func(Item, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var work sync.WaitGroup
		defer work.Wait()
		defer cancel()

		var pending []lookup
		var pendingBytes, largestStored, yielded int

		// drain yields items until at most keep are pending and they fit the byte limit.
		drain := func(keep int) bool {
			for len(pending) > keep || pendingBytes+len(pending)*largestStored > maxBytesInFlight {
				item := <-pending[0].item
				pendingBytes -= pending[0].size
				pending = pending[1:]
				largestStored = max(largestStored, len(item.Stored))
				yielded++

				// Cancellation makes a verdict Undecided, which must not be reported as a store
				// failure.
				if ctx.Err() == nil && !yield(item, nil) {
					return false
				}
			}

			return true
		}

		var failed error
		for m, err := range messages {
			failed = cmp.Or(err, ctx.Err())
			if failed != nil {
				break
			}

			next := lookup{item: make(chan Item, 1), size: len(m.Encoded)}
			if m.Compressed() {
				next.size += body.DefaultMaxBytes
			}

			work.Go(func() { next.item <- examine(ctx, m) })
			pending = append(pending, next)
			pendingBytes += next.size

			if !drain(min(minLookups+yielded/2, maxLookups)) {
				return
			}
		}

		if !drain(0) {
			return
		}

		// An interrupted listing must not look complete.
		if err := cmp.Or(ctx.Err(), failed); err != nil {
			yield(Item{}, err)
		}
	}
}

// maxExamineAttempts limits the attempts per message while the store is unavailable.
const maxExamineAttempts = 6

// examineWithRetry is Examine with backoff. Once one message exhausts its attempts, the others stop
// waiting until the store responds again.
func (r *Reviewer) examineWithRetry(ctx context.Context, m *queue.Message) Item {
	for try := 0; ; try++ {
		item := r.Examine(ctx, m)
		v := item.Verdict
		switch {
		case v.Kind != Undecided:
			r.down.Store(false)
			return item
		case !v.Retry || r.down.Load():
			return item
		case try+1 >= maxExamineAttempts:
			r.down.Store(true)
			return item
		}

		if !backoff.Sleep(ctx, max(v.RetryAfter, storeBackoff().Wait(try))) {
			return item
		}
	}
}
