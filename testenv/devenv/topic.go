package devenv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// topicConfig declares a topic with two subscriptions. shipping requires sessions.
const topicConfig = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Topics":[
	{"Name":"order-events","Subscriptions":[
	{"Name":"billing"},{"Name":"shipping","Properties":{"LockDuration":"PT5S","RequiresSession":true}}]}]}]}}`

// consumers are the topic's subscriptions, in fleet order.
var consumers = [...]string{"billing", "shipping"}

// topicMessages are sent in this order; a customer is a session.
var topicMessages = [...]string{"Ada-1", "Grace-1", "Ada-2", "Grace-2", "Ada-3", "Grace-3"}

// topicPromise is checked against the order in which documents were created.
const topicPromise = "Each consumer applies each message once, in session order if it uses sessions."

// subscribe shows that each consumer of a topic applies every message, and that sessions preserve
// order.
func (d *demo) subscribe(ctx context.Context) error {
	for _, f := range d.fleets() {
		if _, err := f.start(); err != nil {
			return err
		}
	}

	d.sys.printLine("\nTwo consumers of a topic share one container: billing, and shipping, which uses sessions.")
	d.sys.printLine(
		"Sending three interleaved messages for each of two customers (one session each), and one duplicate.\n")

	var lines []string
	for _, id := range append(topicMessages[:], topicMessages[0]) {
		customer, _, _ := strings.Cut(id, "-")
		lines = append(lines, fmt.Sprintf(`{"message_id":%q,"session_id":%q,"body":{"orderId":%[1]q}}`, id, customer))
	}

	ctx, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()

	if err := d.fleet.send(ctx, lines...); err != nil {
		return err
	}
	if err := d.waitForConsumers(ctx); err != nil {
		return err
	}

	var broken error
	checked := 0
	for _, consumer := range consumers {
		report := d.checkConsumer(consumer)
		broken, checked = errors.Join(broken, report.Err()), len(report)
	}

	if broken != nil {
		return d.withEvidence(broken)
	}

	d.sys.printLine(
		"\n%d invariants hold for each consumer: no message was lost, applied twice or out of session order.",
		checked)
	return nil
}

// waitForConsumers blocks until both subscriptions are empty. It returns an error on timeout or if
// a worker exits.
func (d *demo) waitForConsumers(ctx context.Context) error {
	done, err := poll(ctx, 20*time.Millisecond, func() (bool, error) {
		left := 0
		for i, consumer := range consumers {
			c, err := d.Broker.Counts("order-events/Subscriptions/" + consumer)
			_, dead := d.fleets()[i].alive()
			if err = errors.Join(err, dead); err != nil {
				return false, err
			}
			left += c.Active + c.Locked
		}
		return left == 0, nil
	})
	if err == nil && !done {
		return fmt.Errorf("the topic's consumers did not finish: %w", ctx.Err())
	}

	return err
}

// checkConsumer prints the orders of one consumer and checks the invariants on its events.
func (d *demo) checkConsumer(consumer string) history.Report {
	prefix := "~for." + consumer + "."
	others := func(id string) bool { return !strings.HasPrefix(id, prefix) }
	events := slices.DeleteFunc(d.History.Events(), func(e history.Event) bool {
		if strings.HasPrefix(e.Op, "servicebus.") {
			return !strings.HasSuffix(e.Entity, "/"+consumer)
		}
		return others(e.Key)
	})

	var stored []string
	for _, e := range events {
		if e.Op == history.CreateDocument && e.Effect {
			stored = append(stored, strings.TrimPrefix(e.Key, prefix))
		}
	}

	how, wrong := "in any order:", wrongOrder(stored, consumer == "shipping")
	switch {
	case wrong != nil:
		how = "WRONG:"
	case consumer == "shipping":
		how = "in order:"
	}

	d.sys.printLine("%-9s stored, %-13s %s", consumer, how, strings.Join(stored, ", "))
	return append(history.Examine(events, history.Expect{
		Drained:      true,
		DocumentID:   func(id string) string { return prefix + id },
		Stored:       slices.DeleteFunc(d.Stored(), others),
		Reasons:      []string{},
		LockDuration: demoLock,
	}), promise(topicPromise, len(topicMessages), wrong))
}

// wrongOrder reports missing, repeated or, with sessions, reordered messages.
func wrongOrder(stored []string, sessions bool) []string {
	byCustomer := func(a, b string) int { return strings.Compare(a[:1], b[:1]) }
	got, want := slices.Clone(stored), slices.Clone(topicMessages[:])
	if !sessions {
		slices.Sort(got)
	}
	slices.SortStableFunc(got, byCustomer)
	slices.SortStableFunc(want, byCustomer)
	if !slices.Equal(got, want) {
		return []string{fmt.Sprintf("stored order: %v", stored)}
	}
	return nil
}
