package worker_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func TestOneSlot_RunsMessagesInOrderOfArrival(t *testing.T) {
	t.Parallel()

	for name, lease := range map[string]time.Duration{"without claims": 0, "with claims": time.Minute} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				var sent, ran []string
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					ran = append(ran, m.MessageID)
					return pausing(brokerRoundTrip)(ctx, m)
				})

				// Every tenth message is slow to admit, and a malformed one never runs.
				c := worker.Config{Concurrency: 1, Claim: worker.ClaimConfig{Lease: lease}}
				c.Admission.Partition = admission.PartitionFunc("slow", func(m admission.Message) (any, error) {
					if string(m.Body) == `{"n":9}` {
						time.Sleep(2 * brokerRoundTrip)
					}
					return "north", nil
				})

				for i := range 150 {
					id := fmt.Sprint("m-", i)
					if i%7 == 6 {
						sendRaw(e, e.broker, id, `{`)
						continue
					}

					sendRaw(e, e.broker, id, fmt.Sprintf(`{"n":%d}`, i%10))
					sent = append(sent, id)
				}

				began := time.Now()
				e.startDistant(c, brokerRoundTrip)
				e.await(time.Minute, "drained", e.drained)
				require.Less(e, time.Since(began), 150*brokerRoundTrip*3/2, "receiving overlaps with the runs")

				e.stopAll()
				require.Equal(e, sent, ran)
			})
		})
	}
}

// A busyBroker has receivers that pause after each receive call, as they do on a busy machine.
type busyBroker struct{ worker.Broker }

func (b busyBroker) Open(ctx context.Context) (worker.Receiver, error) {
	r, err := b.Broker.Open(ctx)
	return busyReceiver{r}, err
}

type busyReceiver struct{ worker.Receiver }

func (r busyReceiver) ReceiveMessages(
	ctx context.Context,
	n int,
	o *azservicebus.ReceiveMessagesOptions,
) ([]*azservicebus.ReceivedMessage, error) {
	defer time.Sleep(5 * time.Millisecond)
	return r.Receiver.ReceiveMessages(ctx, n, o)
}

func TestOneSlot_KeepsOrderOfMessagesThatArriveBetweenReceiveCalls(t *testing.T) {
	t.Parallel()

	// Bursts end after a pause of seconds, and a receive call times out after one of minutes.
	for _, longestPause := range []time.Duration{100 * time.Millisecond, 5 * time.Second, 3 * time.Minute} {
		t.Run(longestPause.String(), func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				var sent, ran []string
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					ran = append(ran, m.MessageID)
					return pausing(time.Millisecond)(ctx, m)
				})

				g := &gate{e: e, delay: brokerRoundTrip / 2}
				e.startWithBroker(worker.Config{Concurrency: 1}, busyBroker{worker.NewBroker(g.client, "orders")})

				random := rand.New(rand.NewPCG(1, 2))
				for i := range 300 {
					pause := 2 * brokerRoundTrip
					if i%30 == 0 {
						pause = longestPause
					}
					time.Sleep(time.Duration(random.Int64N(int64(pause))))

					sent = append(sent, fmt.Sprint("m-", i))
					sendRaw(e, e.broker, sent[i], `{}`)
				}

				e.await(time.Minute, "drained", e.drained)
				e.stopAll()
				require.Equal(e, sent, ran)
			})
		})
	}
}

func TestOneSlot_DoesNotWaitForFailedMessages(t *testing.T) {
	t.Parallel()

	for name, err := range map[string]error{
		"RetryAfter":  worker.RetryAfter(time.Minute, errNoTaxRate),
		"Unavailable": errPayments,
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutDeferral(t, func(e *env, c worker.Config) {
				e.failBadWith(err)
				e.enqueue("first", 20)
				e.enqueue("bad", 15)
				e.enqueue("good", 20)

				c.Concurrency = 1
				e.startDistant(c, brokerRoundTrip)
				e.awaitStored(10*time.Second, 40)
			})
		})
	}
}
