package receiver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBatchLimiter_AdaptsBatchSize(t *testing.T) {
	const kb, mb = 1000, 1_000_000
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

	// received returns a batch of one message that arrived with the given lock time left.
	received := func(size int, after, left time.Duration, inTransit int) batch {
		return batch{
			transfer:  transfer{at: begin.Add(after), count: 1, size: size},
			left:      left,
			requested: begin,
			inTransit: inTransit,
		}
	}

	tests := []struct {
		name     string
		lock     time.Duration
		slots    int
		batches  []batch
		room     int // batch limit with nothing in flight
		withdraw bool
		warning  bool // at the last batch
	}{
		{
			name:    "fresh locks",
			lock:    30 * time.Second,
			slots:   16,
			batches: []batch{received(mb, 100*time.Millisecond, 29*time.Second, 15)},
			room:    16,
		},
		{
			name:     "locks in transit would expire",
			lock:     5 * time.Second,
			slots:    16,
			batches:  []batch{received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15)},
			room:     1,
			withdraw: true,
			warning:  true,
		},
		{
			name:     "the last lock in transit would expire",
			lock:     30 * time.Second,
			slots:    10,
			batches:  []batch{received(400*kb, 4*time.Second, 26*time.Second, 9)},
			room:     1,
			withdraw: true,
			warning:  true,
		},
		{
			name:    "no lock in transit would expire",
			lock:    60 * time.Second,
			slots:   8,
			batches: []batch{received(500*kb, 5*time.Second, 55*time.Second, 7)},
			room:    1,
			warning: true,
		},
		{
			name:  "small messages allow a larger batch",
			lock:  60 * time.Second,
			slots: 1000,
			batches: []batch{{
				transfer:  transfer{at: begin.Add(5 * time.Second), count: 100, size: mb},
				left:      55 * time.Second,
				requested: begin,
				inTransit: 900,
			}},
			room:     20,
			withdraw: true,
			warning:  true,
		},
		{
			name:    "nothing in transit to withdraw",
			lock:    5 * time.Second,
			slots:   1,
			batches: []batch{received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 0)},
			room:    1,
			warning: true,
		},
		{
			name:  "warns once per incident",
			lock:  5 * time.Second,
			slots: 16,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15),
				received(mb, 5*time.Second, 0, 15),
			},
			room:     1,
			withdraw: true,
		},
		{
			name:    "clock skew after a short wait",
			lock:    60 * time.Second,
			slots:   16,
			batches: []batch{received(mb, time.Second/10, 10*time.Second, 15)},
			room:    16,
		},
		{
			name:    "clock skew with little data",
			lock:    60 * time.Second,
			slots:   16,
			batches: []batch{received(kb, time.Hour, 10*time.Second, 15)},
			room:    16,
		},
		{
			name:  "learns a shorter lock duration",
			lock:  60 * time.Second,
			slots: 16,
			batches: []batch{
				received(kb, time.Second/10, 5*time.Second, 0),
				received(mb, 3*time.Second, 2*time.Second, 15),
			},
			room:     1,
			withdraw: true,
			warning:  true,
		},
		{
			name:  "a fresh lock doubles the limit",
			lock:  5 * time.Second,
			slots: 16,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15),
				received(mb, 3*time.Second, 4900*time.Millisecond, 0),
			},
			room: 2,
		},
		{
			name:  "a partial batch keeps the limit",
			lock:  5 * time.Second,
			slots: 16,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15),
				received(mb, 3*time.Second, 4900*time.Millisecond, 0),
				received(mb, 4*time.Second, 4900*time.Millisecond, 0),
			},
			room: 2,
		},
		{
			name:  "fresh batches lift the limit",
			lock:  5 * time.Second,
			slots: 4,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 3),
				received(mb, 3*time.Second, 4900*time.Millisecond, 0),
				received(mb, 4*time.Second, 4900*time.Millisecond, 0),
				received(mb, 4*time.Second, 4900*time.Millisecond, 0),
				received(mb, 4*time.Second, 4900*time.Millisecond, 0),
			},
			room: 4,
		},
		{
			name:  "warns again for a new incident",
			lock:  5 * time.Second,
			slots: 2,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 0),
				received(mb, 3*time.Second, 4900*time.Millisecond, 0),
				received(2*mb, 9*time.Second, time.Second, 0),
			},
			room:    1,
			warning: true,
		},
		{
			name:  "a small fresh message keeps the limit",
			lock:  5 * time.Second,
			slots: 16,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15),
				received(kb, 3*time.Second, 4900*time.Millisecond, 0),
			},
			room: 1,
		},
		{
			name:  "a small message raises the limit after a minute",
			lock:  5 * time.Second,
			slots: 16,
			batches: []batch{
				received(mb, 2500*time.Millisecond, 2500*time.Millisecond, 15),
				received(kb, 2*time.Minute, 4900*time.Millisecond, 0),
			},
			room: 2,
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			i := newBatchLimiter(tt.lock, tt.slots)
			var withdraw bool
			var warning string
			for _, b := range tt.batches {
				withdraw, warning = i.arrived(b)
			}

			room, _ := i.room(tt.slots, 0, begin.Add(time.Hour))
			require.Equal(t, tt.room, room)
			require.Equal(t, tt.withdraw, withdraw)
			require.Equal(t, tt.warning, warning != "")
			require.Equal(t, tt.room < tt.slots || tt.warning, i.lowBandwidth())
		})
	}
}

func TestBatchLimiter_SerialisesOnSaturatedConnection(t *testing.T) {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	i := newBatchLimiter(8*time.Second, 4)
	at := begin.Add(3 * time.Second)
	old := batch{transfer: transfer{at: at, count: 1, size: 1_000_000}, left: 5 * time.Second, requested: begin}
	i.arrived(old)

	room, wait := i.room(4, 1, at.Add(time.Second))
	require.Zero(t, room, "renewals would queue behind the next message")
	require.Equal(t, 3*time.Second, wait)

	room, wait = i.room(4, 1, at.Add(4*time.Second))
	require.Equal(t, 1, room, "a held message must not block others indefinitely")
	require.Zero(t, wait)

	room, _ = i.room(4, 0, at)
	require.Equal(t, 1, room)

	old.inTransit = 2
	i.arrived(old)
	room, _ = i.room(4, 1, at.Add(time.Second))
	require.Equal(t, 1, room, "a slow batch does not show that one message saturates the connection")
}

func TestBatchLimiter_LostLockHalvesLimitOncePerBatch(t *testing.T) {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	i := newBatchLimiter(5*time.Second, 16)
	for range 3 {
		i.lost(begin, begin.Add(time.Second))
	}

	room, _ := i.room(16, 0, begin)
	require.Equal(t, 8, room)

	for range 10 {
		begin = begin.Add(2 * time.Second)
		i.lost(begin, begin.Add(time.Second))
	}

	room, _ = i.room(16, 0, begin)
	require.Equal(t, 1, room)
}
