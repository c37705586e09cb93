package dispatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/brokerfault"
)

// NewSender returns a Sender with a dedicated connection. It calls client for each new connection.
func NewSender(client func() (*azservicebus.Client, error)) Sender { return &sdkSender{client: client} }

type sdkSender struct {
	client func() (*azservicebus.Client, error)

	mu      sync.Mutex
	current *senderConnection // nil: the next call opens a connection
}

// senderConnection is a connection with one link per destination.
type senderConnection struct {
	client *azservicebus.Client
	mu     sync.Mutex
	byName map[string]*azservicebus.Sender
}

// Send implements [Sender].
func (s *sdkSender) Send(ctx context.Context, to string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	c, err := s.connection()
	if err != nil {
		return err
	}

	if err := c.send(ctx, to, messages); err != nil {
		if needsReconnect(err) {
			s.drop(c)
		} else if brokerfault.LinkEnded(err) {
			c.dropLink(to)
		}
		return err
	}

	return nil
}

// needsReconnect reports whether err may be a connection failure. The SDK recovers from most of
// them, but not all; see worker.Broker.
func needsReconnect(err error) bool {
	switch brokerfault.Of(err) {
	case brokerfault.NotFound,
		brokerfault.Unauthorized,
		brokerfault.TooLarge,
		brokerfault.Quota,
		brokerfault.Disabled,
		brokerfault.Throttled,
		brokerfault.NotAllowed:
		return false
	}
	return true
}

func (s *sdkSender) connection() (*senderConnection, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.current != nil {
		return s.current, nil
	}
	if s.client == nil {
		return nil, errors.New("NewSender: client factory is nil")
	}

	client, err := s.client()
	if err != nil {
		return nil, err
	}

	s.current = &senderConnection{client: client, byName: map[string]*azservicebus.Sender{}}
	return s.current, nil
}

// drop discards a connection and closes it in the background.
func (s *sdkSender) drop(c *senderConnection) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.current != c {
		return
	}

	s.current = nil
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), senderCloseTimeout)
		defer cancel()
		_ = c.client.Close(ctx) // the connection is already broken
	}()
}

// senderCloseTimeout is the timeout for closing a connection or link.
const senderCloseTimeout = 5 * time.Second

// Close implements [Sender].
func (s *sdkSender) Close(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.current == nil {
		return nil
	}

	c := s.current
	s.current = nil
	return c.client.Close(ctx)
}

func (c *senderConnection) to(name string) (*azservicebus.Sender, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if s := c.byName[name]; s != nil {
		return s, nil
	}

	s, err := c.client.NewSender(name, nil)
	if err == nil {
		c.byName[name] = s
	}
	return s, err
}

// dropLink makes the next send to a destination open a new link. The SDK does not recover a link
// that was detached with an error it considers fatal, such as a disabled queue, even after the
// queue is enabled again.
func (c *senderConnection) dropLink(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	s := c.byName[name]
	if s == nil {
		return
	}

	delete(c.byName, name)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), senderCloseTimeout)
		defer cancel()
		_ = s.Close(ctx) // the link is usually detached already
	}()
}

// partlySentError reports a send in which some messages may have been accepted.
type partlySentError struct {
	left []int // indexes of the unsent messages
	err  error
}

func (e *partlySentError) Error() string { return e.err.Error() }
func (e *partlySentError) Unwrap() error { return e.err }

// unsentIndexes returns which of n messages were not accepted by a send that returned err.
func unsentIndexes(err error, n int) []int {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*partlySentError](err); ok {
		return e.left
	}
	return indexRange(0, n)
}

// indexRange returns the integers in [first, end).
func indexRange(first, end int) (indexes []int) {
	for i := first; i < end; i++ {
		indexes = append(indexes, i)
	}
	return indexes
}

// send sends messages in as few batches as possible. Messages in a batch share a [batchKey]. A
// message that the broker does not accept does not stop the others.
func (c *senderConnection) send(ctx context.Context, to string, messages []*azservicebus.AMQPAnnotatedMessage) error {
	s, err := c.to(to)
	if err != nil {
		return err
	}

	var failed partlySentError
	for next, limit := 0, len(messages); next < len(messages); {
		n, err := sendBatch(ctx, s, messages[next:min(next+limit, len(messages))])
		switch {
		case err == nil:
			next += n
		case !brokerfault.Of(err).OfMessage() || brokerfault.LinkEnded(err):
			return &partlySentError{append(failed.left, indexRange(next, len(messages))...), err}
		case n > 1:
			limit = 1 // send individually to find the bad one
		default:
			failed.left = append(failed.left, next)
			failed.err = err
			next++
		}
	}

	if failed.err != nil {
		return &failed
	}

	return nil
}

// sendBatch sends the longest prefix of messages that fits in one transfer, and returns its length.
func sendBatch(
	ctx context.Context,
	s *azservicebus.Sender,
	messages []*azservicebus.AMQPAnnotatedMessage,
) (int, error) {
	if len(messages) > 1 {
		batch, err := s.NewMessageBatch(ctx, nil)
		if err != nil {
			return 0, err
		}

		for _, m := range messages {
			if batchKeyOf(m) != batchKeyOf(messages[0]) || batch.AddAMQPAnnotatedMessage(m, nil) != nil {
				break
			}
		}
		if n := int(batch.NumMessages()); n > 1 {
			return n, s.SendMessageBatch(ctx, batch, nil)
		}
	}

	// A message that fits alone may not fit in a batch: the envelope repeats its properties, and
	// Premium limits batches to 1 MB.
	return 1, s.SendAMQPAnnotatedMessage(ctx, messages[0], nil)
}

// A batchKey holds the fields that the messages of a batch share. A partitioned entity requires one
// session and partition key. The client copies the first message's annotations to the envelope, and
// Service Bus does not document whose schedule then applies.
type batchKey struct {
	session, partition string
	scheduled          time.Time
}

func batchKeyOf(m *azservicebus.AMQPAnnotatedMessage) batchKey {
	var key batchKey
	if m.Properties != nil && m.Properties.GroupID != nil {
		key.session = *m.Properties.GroupID
	}
	key.partition, _ = m.MessageAnnotations["x-opt-partition-key"].(string)

	scheduled, _ := m.MessageAnnotations["x-opt-scheduled-enqueue-time"].(time.Time)
	key.scheduled = scheduled.UTC() // comparable with ==

	return key
}
