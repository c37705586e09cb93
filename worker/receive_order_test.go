package worker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
)

func TestOneSlot_RunsMessagesInOrderOfArrival(t *testing.T) {
	t.Parallel()

	for name, lease := range map[string]time.Duration{"without claims": 0, "with claims": time.Minute} {
		t.Run(name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				var sent, ran []string
				e.handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					ran = append(ran, m.MessageID)
					return pausing(time.Millisecond)(ctx, m)
				})

				// Bodies of different sizes take different times to admit, and a malformed one never runs.
				for i := range 150 {
					id := fmt.Sprint("m-", i)
					if i%7 == 6 {
						sendRaw(e, e.broker, id, `{`)
						continue
					}

					sendRaw(e, e.broker, id, `{"n":[`+strings.Repeat("1,", i%3*200)+`1]}`)
					sent = append(sent, id)
				}

				began := time.Now()
				e.startDistant(worker.Config{Concurrency: 1, Claim: worker.ClaimConfig{Lease: lease}}, brokerRoundTrip)
				e.await(time.Minute, "drained", e.drained)
				require.Less(e, time.Since(began), 150*brokerRoundTrip, "messages are still received ahead")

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
