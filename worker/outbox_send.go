package worker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/backoff"
	"github.com/orderworker/orderworker/internal/causelink"
	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/pace"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/internal/dispatch"
)

const (
	// maxLastError bounds the cause that is stored in an outbox, in bytes.
	maxLastError = 1000
	// headStart is how long an outbox is left to the delivery that has just committed it, or to the
	// relay that has just taken it up.
	headStart = 2 * time.Second
	// maxUnrecorded bounds the memory for outboxes that were sent but could not be marked as sent.
	maxUnrecorded = 100_000
)

var errNoSender = errors.New("this program has no sender. Set " + destinationFields)

// outboxes sends the outboxes in a store and records the results there. It is safe for concurrent
// use.
type outboxes struct {
	config     OutboxConfig
	store      Outbox // nil if the store has no outbox
	calls      storeCalls
	dispatcher *dispatch.Dispatcher

	mu sync.Mutex
	// unrecorded holds the digests of outboxes that were sent but not marked as sent, for example
	// without the delete permission. Every sweep would otherwise send them again.
	unrecorded map[[sha256.Size]byte]bool
}

func newOutboxes(c OutboxConfig, s Store, calls storeCalls, observe func(Event)) *outboxes {
	o := &outboxes{config: c, calls: calls, unrecorded: map[[sha256.Size]byte]bool{}}
	o.store, _ = s.(Outbox)
	o.dispatcher = dispatch.New(dispatch.Config{
		Sender:  c.Sender,
		SendsTo: c.sendsTo,
		Timeout: calls.timeout,
		Pool:    calls.pool,
		Changed: func(to string, err error) { observe(destinationEvent(to, err)) },
	})
	return o
}

// destinationEvent reports that a destination failed with err, or recovered if err is nil.
func destinationEvent(to string, err error) Event {
	if err == nil {
		return Event{Kind: EventDestinationUp, Reason: to}
	}

	detail := dispatch.Explain(to, err) + ". Committed messages stay in the outbox until it recovers"
	return Event{Kind: EventDestinationDown, Reason: to, Detail: detail, Err: err}
}

// prepare validates a handler's messages and converts them to their stored form.
func (o *outboxes) prepare(ctx context.Context, m Message, scope string, e Effects) ([]Sending, error) {
	if err := o.config.checkMessages(e.Messages, e.replay, m); err != nil {
		return nil, err
	}
	if len(e.Messages) > 0 && o.store == nil {
		return nil, errors.New("outgoing messages, but the store does not implement worker.Outbox")
	}

	return o.config.encodeMessages(ctx, m, scope, e.Messages)
}

// pending reads the outbox of a commit, for a message with the given ReplyTo. It returns nil if
// there is none.
func (o *outboxes) pending(ctx context.Context, c Commit, replyTo string) (*Unsent, error) {
	partition, id := c.PartitionKey(), c.DocumentID
	u, err := callStore(ctx, o.calls, func(ctx context.Context) (Unsent, error) {
		return o.store.Pending(ctx, partition, id)
	})
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}

	return new(u.due(replyTo)), nil
}

// toSend returns the outbox that res has committed, or nil if there is nothing to send. Unless this
// very call created the record, it reads the outbox back: another run's messages may be committed.
func (o *outboxes) toSend(ctx context.Context, c *Commit, replyTo string, res *result) (*Unsent, error) {
	switch existing := res.outcome.Existing; {
	case res.cause != CauseCommitted:
		return nil, nil
	case res.judgement == Created && len(c.Messages) > 0:
		return &Unsent{
			Partition:  c.PartitionKey(),
			DocumentID: c.DocumentID,
			Messages:   c.Messages,
			Replay:     c.Replay,
		}, nil
	case existing == nil || !existing.Outbox || o.store == nil:
		return nil, nil
	}

	return o.pending(ctx, *c, replyTo)
}

// takeUp reserves an outbox, and returns it with the messages that are due. After an error it
// returns u.
func (o *outboxes) takeUp(ctx context.Context, u Unsent) (Unsent, error) {
	taken, err := callStore(ctx, o.calls, func(ctx context.Context) (Unsent, error) { return o.store.TakeUp(ctx, u) })
	if err != nil {
		return u, err
	}
	return taken.due(""), nil
}

func (o *outboxes) sendAndMark(ctx context.Context, u Unsent) error {
	if err := o.send(ctx, u); err != nil {
		return err
	}
	return o.markSent(ctx, &u)
}

// send sends an outbox. After a failure it stores the cause and the remaining messages, so healthy
// destinations do not get another copy with every retry.
func (o *outboxes) send(ctx context.Context, u Unsent) error {
	if o.wasSent(u) {
		return nil
	}

	left, err := o.dispatch(ctx, u)
	if len(left) == 0 {
		return err
	}

	cause := textfmt.Clip(err.Error(), maxLastError)
	partlySent := len(left) < len(u.Messages)
	newCause := cause != u.LastError && ctx.Err() == nil
	if partlySent || u.Replayed || newCause {
		u.Left = left
		u.LastError = cause
		_ = o.markSent(ctx, &u) // at worst, the healthy destinations get one more copy
	}

	return err
}

// dispatch sends u.Messages. On failure it returns the names of those that were not accepted.
func (o *outboxes) dispatch(ctx context.Context, u Unsent) (left []string, err error) {
	if isNil(o.config.Sender) {
		return nil, errNoSender
	}

	batches, err := batchByDestination(u)
	if err != nil {
		for _, m := range u.Messages {
			left = append(left, m.Name)
		}
		return left, err
	}
	return o.dispatcher.Send(ctx, batches)
}

// batchByDestination also names the cause in each message. Doing so only now keeps it out of the
// commit, which has a size limit.
func batchByDestination(u Unsent) ([]dispatch.Batch, error) {
	var batches []dispatch.Batch
	for _, m := range u.Messages {
		if m.message == nil {
			decoded, err := messagejson.Decode(m.Line)
			if err != nil {
				return nil, fmt.Errorf("the stored message %+q cannot be read: %w", m.Name, err)
			}
			m.message = decoded
		}

		i := slices.IndexFunc(batches, func(b dispatch.Batch) bool { return sameEntity(b.To, m.To) })
		if i < 0 {
			i = len(batches)
			batches = append(batches, dispatch.Batch{To: m.To})
		}
		batches[i].Names = append(batches[i].Names, m.Name)
		batches[i].Messages = append(batches[i].Messages, causelink.Attach(m.message, u.DocumentID, u.Partition))
	}

	return batches, nil
}

// markSent records in the store that all messages but sent.Left were sent. Until then the relay may
// send them again.
func (o *outboxes) markSent(ctx context.Context, sent *Unsent) error {
	if sent == nil || sent.Replayed && len(sent.Left) == 0 {
		return nil
	}

	// Waiting for the pacer could outlast the call or a stop, and the messages would be sent again.
	_, err := callStore(pace.Urgent(context.WithoutCancel(ctx)), o.calls, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, o.store.Sent(ctx, *sent)
	})
	if len(sent.Left) == 0 {
		o.recorded(*sent, err == nil)
	}
	return err
}

// recorded notes whether a fully sent outbox could be marked as sent in the store. One that keeps a
// reply is not noted, because a duplicate must get the reply again.
func (o *outboxes) recorded(u Unsent, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	switch {
	case !ok && u.Replay == 0 && len(o.unrecorded) < maxUnrecorded:
		o.unrecorded[u.digest()] = true
	case ok && len(o.unrecorded) > 0:
		delete(o.unrecorded, u.digest())
	}
}

// wasSent reports whether this process sent the outbox but could not mark it as sent.
func (o *outboxes) wasSent(u Unsent) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	return len(o.unrecorded) > 0 && o.unrecorded[u.digest()]
}

// close closes the sender's connection.
func (o *outboxes) close() {
	if !isNil(o.config.Sender) {
		o.dispatcher.Close()
	}
}

// justCommitted reports whether the first attempt to send u may still be in progress.
func (u Unsent) justCommitted() bool {
	return u.Age < headStart && u.Attempts == 0 && u.LastError == "" && !u.Replayed
}

func (u Unsent) destinations() []string {
	all := make([]string, len(u.Messages))
	for i, m := range u.Messages {
		all[i] = m.To
	}
	return all
}

func (u Unsent) digest() (sum [sha256.Size]byte) {
	h := sha256.New()
	fmt.Fprintf(h, "%q\n", u.Partition) // earlier releases stored equal IDs in different partitions
	for _, m := range u.Messages {
		fmt.Fprintf(h, "%q %q %q\n", m.To, m.MessageID, m.Line)
	}
	h.Sum(sum[:0])
	return sum
}

// A sending sends the outbox of one message after its last pass. The relay eventually sends any
// messages that it leaves. It belongs to one goroutine.
type sending struct {
	outboxes *outboxes

	// sent holds messages that were sent but not yet marked as sent, and unsent why some were not.
	sent   *Unsent
	unsent error
}

// send sends the outbox that res has committed or found for c, and sets s.unsent if part of it
// remains. A session, which must keep its order, then calls send again. replyTo is the message's.
func (s *sending) send(ctx context.Context, c *Commit, replyTo string, res *result) {
	var u *Unsent
	var err error
	if s.unsent == nil {
		u, err = s.firstOutbox(ctx, c, replyTo, res)
		if u != nil {
			err = s.outboxes.send(ctx, u.replaying(replyTo))
		}
	} else {
		u, err = s.resend(ctx, c, replyTo)
	}

	s.unsent = err
	if err == nil {
		s.sent = u
	}
}

// firstOutbox returns the outbox for the first call of send, or nil.
func (s *sending) firstOutbox(ctx context.Context, c *Commit, replyTo string, res *result) (*Unsent, error) {
	if res.judgement != Duplicate {
		return s.outboxes.toSend(ctx, c, replyTo, res)
	}

	// The delivery that committed a new outbox is probably still sending it. If that cannot be
	// confirmed, another copy is better than a missing reply.
	u := res.replay
	for wait := headStart / 16; u != nil && u.justCommitted() && wait < headStart; wait *= 2 {
		if !backoff.Sleep(ctx, wait) {
			return nil, context.Cause(ctx)
		}

		current, err := s.outboxes.toSend(ctx, c, replyTo, res)
		if err == nil {
			u = current
		}
	}
	return u, nil
}

// resend retries from the store, because a relay or an operator may have sent or discarded the
// outbox meanwhile. It takes the outbox up as a relay does, so that only one of them sends.
func (s *sending) resend(ctx context.Context, c *Commit, replyTo string) (*Unsent, error) {
	u, err := s.outboxes.pending(ctx, *c, replyTo)
	switch {
	case u == nil || u.Replayed:
		return nil, err
	case u.Attempts > 0 && u.Idle < headStart:
		return nil, s.unsent
	}
	if err := s.outboxes.dispatcher.Blocked(u.destinations()); err != nil {
		return nil, err
	}

	taken, err := s.outboxes.takeUp(ctx, *u)
	if err != nil {
		return nil, err
	}
	return &taken, s.outboxes.send(ctx, taken)
}

// markSent records in the store what was sent. Until then the relay may send it again.
func (s *sending) markSent(ctx context.Context) error { return s.outboxes.markSent(ctx, s.sent) }
