package pgstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/orderworker/orderworker/worker"
)

// lockKey returns the advisory lock of a name within a schema. Releases run side by side, so the
// derivation must not change.
func lockKey(schema, name string) int64 {
	sum := sha256.Sum256([]byte(schema + "\x00" + name))
	return int64(binary.BigEndian.Uint64(sum[:])) //nolint:gosec // any 64 bits will do
}

// queuePartitionLock adds the statements that lock a partition to a batch that has only begun its
// transaction. limit adds the statement that sets the timeouts.
//
// Above read committed, the first statement takes the transaction's snapshot, which must not be
// older than the lock. The session therefore waits for the lock, and then hands it to a new
// transaction. That is chained to the first, so that PgBouncer never sees an idle session with a
// lock.
func queuePartitionLock(b *pgx.Batch, level pgx.TxIsoLevel, key int64, limit func()) {
	limit()
	if level == pgx.ReadCommitted {
		b.Queue(`SELECT pg_advisory_xact_lock($1)`, key)
		return
	}

	b.Queue(`SELECT pg_advisory_lock($1)`, key)
	b.Queue(`END AND CHAIN`)
	limit()
	b.Queue(`SELECT pg_advisory_xact_lock($1), pg_advisory_unlock($1)`, key)
}

// partitionQueues make transactions wait for their partition in the process. On the server each
// would wait with a connection, and one busy partition could take them all.
type partitionQueues struct {
	mu     sync.Mutex
	queues map[queueName]*partitionQueue
}

type queueName struct {
	partition string
	purpose   purpose
}

type partitionQueue struct {
	places  chan struct{}
	members int // with a place, or waiting for one
}

// enter waits until fewer than places others of the queue are at the server.
func (p *partitionQueues) enter(
	ctx context.Context,
	name queueName,
	places int,
	timeout time.Duration,
) (leave func(), err error) {
	p.mu.Lock()
	q := p.queues[name]
	if q == nil {
		q = &partitionQueue{places: make(chan struct{}, places)}
		p.queues[name] = q
	}
	q.members++
	p.mu.Unlock()

	forget := func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		q.members--
		if q.members == 0 {
			delete(p.queues, name)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	select {
	case q.places <- struct{}{}:
		return func() {
			<-q.places
			forget()
		}, nil
	case <-ctx.Done():
		forget()
		return nil, fmt.Errorf("%w: pgstore: the partition stayed in use", worker.ErrLocked)
	}
}
