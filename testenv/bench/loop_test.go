package bench_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A loop is a hand-written consumer. It validates nothing, renews no locks and recovers from
// nothing but an ETag conflict.
type loop struct {
	*trial
	client    *azservicebus.Client
	sender    *azservicebus.Sender
	container *azcosmos.ContainerClient
	running   sync.WaitGroup
}

// A loopHandler does a loop's work between receiving and completing a message.
type loopHandler func(context.Context, *loop, *azservicebus.ReceivedMessage) error

// startLoop calls receive on n goroutines.
func startLoop(r *trial, n int, receive func(context.Context, *loop)) (stop func()) {
	client, err := r.newClient()
	require.NoError(r.t, err)

	// Like the worker, the loop sends on a second connection.
	sendClient, err := r.newSendClient()
	require.NoError(r.t, err)
	sender, err := sendClient.NewSender(destination, nil)
	require.NoError(r.t, err)

	cosmos := r.newCosmosClient()
	container, err := cosmos.NewContainer(r.Database, r.Container)
	require.NoError(r.t, err)

	l := &loop{trial: r, client: client, sender: sender, container: container}
	ctx, cancel := context.WithCancel(r.t.Context())
	for range n {
		l.running.Go(func() { receive(ctx, l) })
	}

	return func() {
		cancel()
		l.running.Wait()
		cosmos.Close()
		require.NoError(r.t, errors.Join(client.Close(r.t.Context()), sendClient.Close(r.t.Context())))
	}
}

type completer interface {
	CompleteMessage(context.Context, *azservicebus.ReceivedMessage, *azservicebus.CompleteMessageOptions) error
}

// process handles a message, repeating immediately after an ETag conflict, and completes it.
func (l *loop) process(m *azservicebus.ReceivedMessage, h loopHandler, c completer) {
	ctx := context.Background()

	err := errETagConflict
	for errors.Is(err, errETagConflict) {
		l.handlerRuns.Add(1)
		err = h(ctx, l, m)
	}

	if err == nil {
		err = c.CompleteMessage(ctx, m, nil)
	}
	assert.NoError(l.t, err)
}

// queueLoop returns a loop that receives as many messages as it has idle goroutines.
func queueLoop(name string, concurrency int, h loopHandler) consumer {
	receive := func(ctx context.Context, l *loop) {
		receiver, err := l.client.NewReceiverForQueue(source, nil)
		if !assert.NoError(l.t, err) {
			return
		}

		busy := make(chan struct{}, concurrency)
		for ctx.Err() == nil {
			busy <- struct{}{}
			n := 1
			for ; len(busy) < concurrency; n++ {
				busy <- struct{}{}
			}

			messages, _ := receiver.ReceiveMessages(ctx, n, nil) // a persistent error times the trial out
			for range n - len(messages) {
				<-busy
			}

			for _, m := range messages {
				l.running.Go(func() {
					l.process(m, h, receiver)
					<-busy
				})
			}
		}
	}

	return consumer{name: name, concurrency: concurrency, start: func(r *trial) func() {
		return startLoop(r, 1, receive)
	}}
}

// prefetchLoop returns a loop that receives the next batch while its goroutines are busy.
func prefetchLoop(name string, concurrency int, h loopHandler) consumer {
	receive := func(ctx context.Context, l *loop) {
		receiver, err := l.client.NewReceiverForQueue(source, nil)
		if !assert.NoError(l.t, err) {
			return
		}

		buffer := make(chan *azservicebus.ReceivedMessage, concurrency)
		defer close(buffer)
		for range concurrency {
			l.running.Go(func() {
				for m := range buffer {
					l.process(m, h, receiver)
				}
			})
		}

		for ctx.Err() == nil {
			messages, _ := receiver.ReceiveMessages(ctx, concurrency, nil) // a persistent error times the trial out
			for _, m := range messages {
				buffer <- m
			}
		}
	}

	return consumer{name: name, concurrency: concurrency, start: func(r *trial) func() {
		return startLoop(r, 1, receive)
	}}
}

// sessionLoop returns a loop that receives batch messages per call and processes them in order.
// Unlike the worker it knows the length of a session, so it never waits on an empty one.
func sessionLoop(name string, concurrency, batch int, h loopHandler) consumer {
	// A call that returns unfilled leaves link credit. The SDK then releases the messages that
	// arrive between calls, and later ones overtake them.
	fill := &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: time.Minute}

	receive := func(ctx context.Context, l *loop) {
		// The SDK serialises accepts on a client, so sharing one would cripple the loop.
		client, err := l.newClient()
		if !assert.NoError(l.t, err) {
			return
		}
		defer client.Close(context.Background())

		for ctx.Err() == nil {
			session, err := client.AcceptNextSessionForQueue(ctx, source, nil)
			if err != nil {
				continue
			}

			for left := l.workload.sessionLength; left > 0 && ctx.Err() == nil; {
				messages, _ := session.ReceiveMessages(ctx, min(batch, left), fill)
				for _, m := range messages {
					l.process(m, h, session)
				}
				left -= len(messages)
			}
			_ = session.Close(ctx) // fails only when the trial stops
		}
	}

	return consumer{name: name, concurrency: concurrency, start: func(r *trial) func() {
		return startLoop(r, concurrency, receive)
	}}
}

var errETagConflict = errors.New("ETag conflict")

func (l *loop) newBatch(partition string) azcosmos.TransactionalBatch {
	return l.container.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partition))
}

func (l *loop) execute(ctx context.Context, b azcosmos.TransactionalBatch) error {
	response, err := l.container.ExecuteTransactionalBatch(ctx, b, nil)
	if err != nil || response.Success {
		return err
	}

	for _, r := range response.OperationResults {
		if r.StatusCode == http.StatusPreconditionFailed {
			return errETagConflict
		}
	}
	return fmt.Errorf("batch failed: %+v", response.OperationResults)
}

// read is a point read. It may be stale, which is safe before a write conditional on its ETag.
func (l *loop) read(ctx context.Context, id string) (azcosmos.ItemResponse, error) {
	return l.container.ReadItem(ctx, azcosmos.NewPartitionKeyString(id), id, nil)
}
