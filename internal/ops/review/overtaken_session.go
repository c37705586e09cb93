package review

import (
	"context"
	"sync"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// A recentScanner is a store that can read its recent inbox records across partitions. PostgreSQL
// needs that, because there a session changes the same rows without sharing a partition.
type recentScanner interface {
	ScanRecordsSince(ctx context.Context, since time.Time, visit func(worker.Record)) error
}

const (
	// clockSkew is how far the store's clock may be behind the broker's.
	clockSkew = 5 * time.Minute
	// A scan reads the whole inbox, so its result is used for scanLifetime times as long as it took.
	scanLifetime = 10
)

// A sessionSearch orders the dead letters whose session is not their partition. No index leads to a
// session, so one scan serves all of them. Its zero value is ready for concurrent use.
type sessionSearch struct {
	mu       sync.Mutex
	since    time.Time
	expires  time.Time
	sessions map[string]partitionCommits
}

// order returns a better answer than known, or known if there is none. It leaves out the records
// for which skip returns true.
func (s *sessionSearch) order(
	ctx context.Context, r *Reviewer, item Item, known Order, skip func(worker.Record) bool,
) (Order, error) {
	scanner, ok := r.Records.(recentScanner)
	if !ok || known.Doubt != doubtSession || r.settings.Forwarded {
		return known, nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	m, began := item.DeadLetter, time.Now()
	needed := m.FirstEnqueuedAt().Add(-clockSkew)
	if began.After(s.expires) || needed.Before(s.since) {
		since := needed.Add(-clockSkew) // dead letters are examined only roughly in order
		sessions := map[string]partitionCommits{}
		err := scanner.ScanRecordsSince(ctx, since, func(record worker.Record) {
			if !skip(record) {
				sessions[record.SessionID] = sessions[record.SessionID].with(record, r.settings)
			}
		})
		if err != nil {
			return unknownOrder(doubtUnread), err
		}

		s.since = since
		s.expires = time.Now().Add(scanLifetime * time.Since(began))
		s.sessions = sessions
	}

	item.partitionValue = m.SessionID()
	order := orderOf(item, s.sessions[m.SessionID()], r.settings, time.Now())

	// The oldest records name no session.
	if order.Overtaken == OvertakenNo && s.sessions[""].last.sequence > m.Sequence {
		return known, nil
	}
	return order, nil
}
