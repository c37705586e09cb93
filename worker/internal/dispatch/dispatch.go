// Package dispatch sends committed messages, with a circuit breaker for each destination.
//
// A failed send opens its destination's breaker, unless the broker objects only to one message.
// Sends to that destination then fail at once, except for one probe after each backoff. The first
// probe that succeeds closes the breaker.
package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/worker/internal/supervise"
)

var errForeignDestination = errors.New(
	"it is not a destination of this program. Add it to WORKER_DESTINATIONS, unless another program sends there")

// A Sender mirrors worker.Sender, which this package must not import.
type Sender interface {
	Send(ctx context.Context, to string, messages []*azservicebus.AMQPAnnotatedMessage) error
	Close(ctx context.Context) error
}

// Config configures a [Dispatcher].
type Config struct {
	Sender Sender
	// SendsTo is false for destinations of other programs that share the store. They may be in
	// another namespace.
	SendsTo func(to string) bool
	// Timeout limits the send of one batch, which runs on Pool.
	Timeout time.Duration
	Pool    *supervise.Pool
	// Changed is called when a destination fails, and with a nil error when it recovers.
	Changed func(to string, err error)
}

// A Dispatcher sends batches. An outage of one destination does not slow down the others. It is
// safe for concurrent use.
type Dispatcher struct {
	config Config

	mu   sync.Mutex
	down map[string]*destinationOutage
}

// New returns a dispatcher for which every destination is up.
func New(c Config) *Dispatcher { return &Dispatcher{config: c, down: map[string]*destinationOutage{}} }

// A Batch holds the messages for one destination in order, and their names.
type Batch struct {
	To       string
	Names    []string
	Messages []*azservicebus.AMQPAnnotatedMessage
}

type destinationOutage struct {
	err       error
	failures  int
	nextProbe time.Time
	probing   bool
}

// A destinationError names the destination of a failed send.
type destinationError struct {
	to  string
	err error
}

func (e *destinationError) Error() string {
	return fmt.Sprintf("cannot send to %q: %s", e.to, strings.TrimSuffix(e.err.Error(), "."))
}

func (e *destinationError) Unwrap() error { return e.err }

// withAdvice rewrites a broker error to include the fix.
func withAdvice(err error) error { return errors.New(brokerfault.ExplainSending(err)) }

// Explain describes a failed send, with its fix.
func Explain(to string, err error) string { return (&destinationError{to, withAdvice(err)}).Error() }

func destinationBackoff() backoff.Policy {
	return backoff.Policy{Base: time.Second, Max: 30 * time.Second, Floor: 250 * time.Millisecond}
}

// Send sends batches concurrently. On failure it returns the names of the messages that were not
// accepted.
func (d *Dispatcher) Send(ctx context.Context, batches []Batch) (left []string, err error) {
	errs := make([]error, len(batches))
	var sends sync.WaitGroup
	for i, b := range batches {
		if i == len(batches)-1 { // the usual single destination needs no goroutine
			errs[i] = d.sendBatch(ctx, b)
		} else {
			sends.Go(func() { errs[i] = d.sendBatch(ctx, b) })
		}
	}
	sends.Wait()

	for i, b := range batches {
		for _, index := range unsentIndexes(errs[i], len(b.Names)) {
			left = append(left, b.Names[index])
		}
	}

	return left, errors.Join(errs...)
}

func (d *Dispatcher) sendBatch(ctx context.Context, b Batch) error {
	if err := d.acquire(b.To); err != nil {
		return &destinationError{b.To, err}
	}

	sendCtx, cancel := context.WithTimeout(ctx, d.config.Timeout)
	defer cancel()

	err := supervise.Do(sendCtx, d.config.Pool, supervise.Grace, func(ctx context.Context) error {
		return d.config.Sender.Send(ctx, b.To, b.Messages)
	})
	switch {
	case err == nil:
		d.report(b.To, nil)
		return nil
	case ctx.Err() != nil: // cancellation is no evidence about the destination
		d.abandonProbe(b.To)
		return &destinationError{b.To, err}
	case brokerfault.Of(err).OfMessage(): // one bad message must not open the breaker
		d.report(b.To, nil)
	default:
		d.report(b.To, err)
	}

	return &partlySentError{unsentIndexes(err, len(b.Messages)), &destinationError{b.To, withAdvice(err)}}
}

// acquire returns nil if the destination may be tried now. During an outage it admits one probe.
func (d *Dispatcher) acquire(to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	if err := d.blockedLocked(to); err != nil {
		return err
	}
	if o := d.down[to]; o != nil {
		o.probing = true
	}

	return nil
}

func (d *Dispatcher) blockedLocked(to string) error {
	if !d.config.SendsTo(to) {
		return errForeignDestination
	}
	if o := d.down[to]; o != nil && (o.probing || time.Now().Before(o.nextProbe)) {
		return o.err
	}
	return nil
}

func (d *Dispatcher) abandonProbe(to string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if o := d.down[to]; o != nil {
		o.probing = false
	}
}

// report updates the destination's breaker with the result of a send.
func (d *Dispatcher) report(to string, err error) {
	d.mu.Lock()
	o, wasDown := d.down[to]
	if err == nil {
		delete(d.down, to)
	} else {
		if !wasDown {
			o = &destinationOutage{}
			d.down[to] = o
		}
		o.fail(err)
	}
	d.mu.Unlock()

	if wasDown != (err != nil) {
		d.config.Changed(to, err)
	}
}

func (o *destinationOutage) fail(err error) {
	o.err = withAdvice(err)
	o.probing = false

	// Sends that were in flight together count as one failure.
	if now := time.Now(); !now.Before(o.nextProbe) {
		o.nextProbe = now.Add(destinationBackoff().Wait(o.failures))
		o.failures++
	}
}

// Blocked returns an error if none of the destinations may be tried now.
func (d *Dispatcher) Blocked(destinations []string) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	var cause error
	for _, to := range destinations {
		err := d.blockedLocked(to)
		if err == nil {
			return nil
		}
		cause = &destinationError{to, err}
	}

	return cause
}

// AnyDown reports whether one of the destinations has an open breaker.
func (d *Dispatcher) AnyDown(destinations []string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()

	return slices.ContainsFunc(destinations, func(to string) bool { return d.down[to] != nil })
}

// Close closes the sender's connection.
func (d *Dispatcher) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), senderCloseTimeout)
	defer cancel()
	_ = supervise.Do(ctx, nil, supervise.Grace, d.config.Sender.Close) // unsent messages stay in the outbox
}
