// Package loop is the benchmark's baseline: the consumer that an experienced developer writes on
// the Azure SDKs. It keeps messages received ahead, runs a fixed number of writers, and sends and
// completes in the background. It renews no locks and stops at the first error.
//
// It must not import the worker, whose packages would count towards its memory.
package loop

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// Config describes a loop.
type Config struct {
	// Source and Destination are queues.
	Source, Destination string
	// Handler is the name of the handler.
	Handler string
	// Writers is the number of handlers that run at once.
	Writers int
	// SessionLength is the number of messages in each session, or 0 without sessions.
	SessionLength int
	// Outgoing is the number of messages that the handler "send" sends.
	Outgoing int
	// Log logs one line per message.
	Log bool
}

// A Handler commits a message. If it returns a function, that function sends the outgoing messages.
type Handler func(context.Context, *azservicebus.ReceivedMessage) (send func() error, err error)

// A Loop is a hand-written consumer.
type Loop struct {
	Config
	// NewClient and NewSendClient each return a client with its own connection.
	NewClient, NewSendClient func() (*azservicebus.Client, error)
	// Container is the store of the handlers in this package.
	Container *azcosmos.ContainerClient

	sender *azservicebus.Sender
	last   cached
	fail   context.CancelCauseFunc
}

// Run consumes messages until ctx ends or an operation fails.
func (l *Loop) Run(ctx context.Context, h Handler) error {
	if l.Outgoing > 0 {
		client, err := l.NewSendClient()
		if err != nil {
			return err
		}
		defer client.Close(context.WithoutCancel(ctx))

		l.sender, err = client.NewSender(l.Destination, nil)
		if err != nil {
			return err
		}
	}

	ctx, l.fail = context.WithCancelCause(ctx)
	defer l.fail(nil)

	if l.SessionLength == 0 {
		l.check(l.consumeQueue(ctx, h))
	} else {
		var writers sync.WaitGroup
		for range l.Writers {
			writers.Go(func() { l.check(l.consumeSessions(ctx, h)) })
		}
		writers.Wait()
	}

	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// check stops the loop if err is not nil, and reports whether it is nil.
func (l *Loop) check(err error) bool {
	if err != nil {
		l.fail(err)
	}
	return err == nil
}

func (l *Loop) consumeQueue(ctx context.Context, h Handler) error {
	client, err := l.NewClient()
	if err != nil {
		return err
	}
	work := context.WithoutCancel(ctx) // stopping finishes what was received
	defer client.Close(work)

	receiver, err := client.NewReceiverForQueue(l.Source, nil)
	if err != nil {
		return err
	}

	// The writers never run dry while a receive takes less than four writes.
	ahead := 4 * l.Writers
	buffer := make(chan *azservicebus.ReceivedMessage, ahead)

	var running sync.WaitGroup
	defer running.Wait()
	defer close(buffer)

	for range l.Writers {
		running.Go(func() {
			for m := range buffer {
				send, err := h(work, m)
				if !l.check(err) {
					continue
				}

				running.Go(func() {
					if send == nil || l.check(send()) {
						l.completed(work, m, receiver.CompleteMessage(work, m, nil))
					}
				})
			}
		})
	}

	for ctx.Err() == nil {
		messages, err := receiver.ReceiveMessages(ctx, ahead, nil)
		if err != nil {
			return err
		}
		for _, m := range messages {
			buffer <- m
		}
	}
	return nil
}

// consumeSessions processes one session after another. The SDK serialises accepts on a client, so
// each writer has its own.
func (l *Loop) consumeSessions(ctx context.Context, h Handler) error {
	client, err := l.NewClient()
	if err != nil {
		return err
	}
	defer client.Close(context.WithoutCancel(ctx))

	for ctx.Err() == nil {
		session, err := client.AcceptNextSessionForQueue(ctx, l.Source, nil)
		if e, ok := errors.AsType[*azservicebus.Error](err); ok && e.Code == azservicebus.CodeTimeout {
			continue
		}
		if err != nil {
			return err
		}

		if err := l.consumeSession(ctx, session, h); err != nil {
			return err
		}
		if err := session.Close(ctx); err != nil {
			return err
		}
	}
	return nil
}

// consumeSession commits and sends in order, and completes in the background. Unlike the worker it
// knows the length of a session, so it receives it in one call and never waits on an empty one.
func (l *Loop) consumeSession(ctx context.Context, session *azservicebus.SessionReceiver, h Handler) error {
	whole := &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: time.Minute}
	messages, err := session.ReceiveMessages(ctx, l.SessionLength, whole)
	if err != nil {
		return err
	}

	var completing sync.WaitGroup
	defer completing.Wait()

	work := context.WithoutCancel(ctx)
	for _, m := range messages {
		send, err := h(work, m)
		if err == nil && send != nil {
			err = send()
		}
		if err != nil {
			return err
		}

		completing.Go(func() { l.completed(work, m, session.CompleteMessage(work, m, nil)) })
	}
	return nil
}

// completed takes the result of completing m.
func (l *Loop) completed(ctx context.Context, m *azservicebus.ReceivedMessage, err error) {
	if l.check(err) && l.Log {
		slog.Default().LogAttrs(ctx, slog.LevelInfo, "message committed",
			slog.String("message_id", m.MessageID), slog.Int64("sequence_number", *m.SequenceNumber))
	}
}
