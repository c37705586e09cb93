package devenv

import (
	"context"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// At the usual rate a worker has free slots, and receives nothing ahead. So in the round of plain
// orders, a burst from a distant broker precedes each kill and stop.
const (
	burstSize = 600
	// steadyFor is how many of its messages meet latency instead of random faults.
	steadyFor = 400
	// burstWait is how long a kill waits for a worker to receive ahead.
	burstWait = 2 * time.Second
	// aheadFrom is the number of unsettled messages that shows it. Otherwise a worker has one for
	// each of its 16 slots, and few plain orders wait for a retry.
	aheadFrom = 24
)

// steadyBroker replaces the random faults of the next deliveries and completions with latency. They
// would break the connection before a worker has adapted to it.
func (r *round) steadyBroker() {
	wait := fault.Wait(25 * time.Millisecond)
	for _, op := range []string{history.Lock, history.Complete} {
		r.Faults.Add(fault.On(op).Times(steadyFor).Before(wait), fault.On(op).Times(steadyFor).After(wait))
	}

	// Messages then queue for the slots, also on a fast machine.
	r.Faults.Add(fault.On(history.CreateDocument).Times(steadyFor).Before(wait))
}

// burst fills the queue, and reports whether a worker then receives ahead.
func (r *round) burst(ctx context.Context) (ahead bool, err error) {
	counts, err := r.Broker.Counts(r.Queue.Name)
	if counts.Active < burstSize/2 { // otherwise the last burst is still waiting
		r.steadyBroker()
	}
	for n := counts.Active; n < burstSize && err == nil; n++ {
		err = r.sendNext()
	}
	if err != nil {
		return false, err
	}

	ctx, cancel := context.WithTimeout(ctx, burstWait)
	defer cancel()

	return poll(ctx, 5*time.Millisecond, func() (bool, error) {
		most, err := r.Broker.MostUnsettled(r.Queue.Name)
		return most >= aheadFrom, err
	})
}
