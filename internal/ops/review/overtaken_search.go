package review

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/worker"
)

// newestRecords returns the first page of a partition's records. A limit of zero is the largest.
func (r *Reviewer) newestRecords(ctx context.Context, partition string, limit int) (worker.RecordPage, error) {
	if r.Records == nil {
		return worker.RecordPage{}, errors.ErrUnsupported
	}
	return r.Records.ListRecords(ctx, worker.RecordQuery{Partition: partition, Limit: limit, NewestFirst: true})
}

// An orderSearch finds the [Order] of the dead letters in one listing, with one query for each
// partition. It is safe for concurrent use.
type orderSearch struct {
	*Reviewer

	// hopeless is set once the role may not query, or a query has used up its attempts. The
	// remaining partitions would each fail as slowly.
	hopeless atomic.Bool
	sessions sessionSearch

	mu         sync.Mutex
	partitions map[string]func() (partitionCommits, bool) // guarded by mu
}

// withOrder extends examine to set [Item.Order]. The result is for one listing, because it remembers
// each partition as it first saw it.
func (r *Reviewer) withOrder(examine examineFunc) examineFunc {
	s := &orderSearch{Reviewer: r, partitions: map[string]func() (partitionCommits, bool){}}

	return func(ctx context.Context, m *queue.Message) Item {
		item := examine(ctx, m)
		item.Order = s.order(ctx, item)
		return item
	}
}

func (s *orderSearch) order(ctx context.Context, item Item) Order {
	order := s.orderInPartition(ctx, item)
	if s.hopeless.Load() {
		return order
	}

	order, err := s.sessions.order(ctx, s.Reviewer, item, order, func(worker.Record) bool { return false })
	if err != nil {
		s.hopeless.Store(true)
	}
	return order
}

func (s *orderSearch) orderInPartition(ctx context.Context, item Item) Order {
	if order, ok := orderWithoutQuery(item, s.settings); ok {
		return order
	}

	partition := item.recordedIn
	s.mu.Lock()
	query := s.partitions[partition]
	if query == nil {
		query = sync.OnceValues(func() (partitionCommits, bool) { return s.query(ctx, partition) })
		s.partitions[partition] = query
	}
	s.mu.Unlock()

	commits, ok := query()
	if !ok {
		return unknownOrder(doubtUnread)
	}
	return orderOf(item, commits, s.settings, time.Now())
}

// maxQueryAttempts is low, because a listing is still useful without the order.
const maxQueryAttempts = 3

func (s *orderSearch) query(ctx context.Context, partition string) (commits partitionCommits, ok bool) {
	for try := 0; !s.hopeless.Load(); try++ {
		page, err := s.newestRecords(ctx, partition, 0)
		_, denied := errors.AsType[*worker.MisconfiguredError](err)
		down, unavailable := errors.AsType[*worker.UnavailableError](err)

		switch {
		case err == nil:
			return commitsOf(page, s.settings), true
		case denied, unavailable && try+1 == maxQueryAttempts:
			s.hopeless.Store(true)
		case !unavailable, !backoff.Sleep(ctx, max(down.RetryAfter, storeBackoff().Wait(try))):
			return commits, false
		}
	}

	return commits, false
}

// An orderGuard holds what a run needs to check each step's order again. Its zero value is ready
// for concurrent use.
type orderGuard struct {
	// cleared holds the partitions in which a step was found not to be overtaken. Their steps run in
	// sequence order, so only a record that was written since can overtake the next one.
	cleared sync.Map
	// resubmitted holds the [worker.RecordLocation] of each copy that the run sends. If it resubmits
	// dead letters 1 and 2, the copy of 1 becomes message 3, which has not overtaken 2.
	resubmitted sync.Map
	sessions    sessionSearch
}

// recentRecords is the number of records that cover the time between two steps of a partition.
const recentRecords = 50

// inOrder checks, for a plan that excludes overtaken dead letters, that this one is not overtaken by
// now. Workers may be running, so each step has its own query. If it returns false, it has set the
// outcome.
func (a *attempt) inOrder(ctx context.Context) bool {
	if len(a.Command.Overtaken) == 0 || !outstanding(a.item.Verdict.Kind) {
		return true
	}

	order, err := a.currentOrder(ctx)
	if _, down := errors.AsType[*worker.UnavailableError](err); down {
		return a.stored(err, "Nothing was done because later messages could not be looked up")
	}
	if !order.matches(append([]Overtaken{OvertakenNo}, a.Command.Overtaken...)) {
		a.out.passable = order.Overtaken == OvertakenYes // its session has already gone on without it
		return a.setResult(journal.Skipped, order.explain())
	}

	if a.step.Action == journal.Resubmit {
		record := worker.RecordLocation{DocumentID: a.item.DocumentID, Partition: a.item.recordedIn}
		a.guard.resubmitted.Store(record, true)
	}
	return true
}

// currentOrder returns the dead letter's order, which is unknown after an error.
func (a *attempt) currentOrder(ctx context.Context) (Order, error) {
	order, err := a.currentOrderInPartition(ctx)
	if err != nil {
		return order, err
	}

	return a.guard.sessions.order(ctx, a.Reviewer, a.item, order, func(r worker.Record) bool {
		_, own := a.guard.resubmitted.Load(worker.RecordLocation{DocumentID: r.DocumentID, Partition: r.Partition})
		return own
	})
}

func (a *attempt) currentOrderInPartition(ctx context.Context) (Order, error) {
	if order, ok := orderWithoutQuery(a.item, a.settings); ok {
		return order, nil
	}

	partition, limit := a.item.recordedIn, 0
	_, cleared := a.guard.cleared.Load(partition)
	if cleared {
		limit = recentRecords
	}

	page, err := a.newestRecords(ctx, partition, limit)
	if err != nil {
		return unknownOrder(doubtUnread), err
	}
	page.Records = slices.DeleteFunc(page.Records, func(r worker.Record) bool {
		_, own := a.guard.resubmitted.Load(worker.RecordLocation{DocumentID: r.DocumentID, Partition: partition})
		return own
	})

	commits := commitsOf(page, a.settings)
	commits.more = commits.more && !cleared
	order := orderOf(a.item, commits, a.settings, time.Now())
	if order.Overtaken == OvertakenNo {
		a.guard.cleared.Store(partition, true)
	}

	return order, nil
}
