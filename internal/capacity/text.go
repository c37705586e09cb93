package capacity

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/orderworker/orderworker/internal/textfmt"
)

// Write prints the plan as a table followed by advice.
func (p Plan) Write(w io.Writer) error {
	l, s := p.Load, p.ScaleOut
	fmt.Fprintf(
		w,
		"Load: %s messages/s of %s B on the %s tier.\n"+
			"Per message: %s in a slot, %s of CPU, %s RU. Retention: %s. Target utilization: %.0f%%.\n\n",
		number(l.Rate),
		number(float64(l.Size)),
		l.Tier,
		l.SlotTime(),
		l.CPU,
		number(l.RequestUnits()),
		days(l.Keep),
		100*l.Fill,
	)

	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "RESOURCE\tDEMAND\tCAPACITY\tCOUNT\tUSED\tRATE EACH")
	for _, n := range p.Needs {
		fmt.Fprintf(t, "%s\t%s %s\t%s per %s\t%s\t%.0f%%\t%s/s\n", n.Resource, number(n.Needs), n.Unit, number(n.Holds),
			noun(n.Of), number(float64(n.Takes)), 100*n.Use, number(n.Full))
	}

	if err := t.Flush(); err != nil {
		return err
	}

	units := ""
	if p.MessagingUnits > 0 {
		units = " with " + counted(p.MessagingUnits, "messaging unit")
	}

	fmt.Fprintf(w, "\nPlan: %s, %s in %s%s, autoscale maximum of %s RU/s on %s.\n",
		counted(p.Replicas, "replica"), counted(p.Queues, "queue"),
		counted(p.Namespaces, "namespace"), units, number(float64(p.Throughput)),
		counted(p.Partitions, "physical partition"))
	fmt.Fprintf(w, "Bottleneck: %s per %s, at %s messages/s.\n",
		p.First.Resource, noun(p.First.Of), number(p.First.Full))
	fmt.Fprintf(w, "Scaling from zero takes up to %s s. The backlog peaks at %s messages ",
		number(s.Until), number(s.Backlog))
	if s.Drained > 0 {
		fmt.Fprintf(w, "and clears after %s s.\n\n", number(math.Round(s.Drained)))
	} else {
		fmt.Fprint(w, "and never clears.\n\n")
	}

	_, err := fmt.Fprintln(w, strings.Join(p.Advice(), "\n"))
	return err
}

// Advice returns the recommended next steps.
func (p Plan) Advice() []string {
	l := p.Load
	var advice []string
	add := func(when bool, format string, args ...any) {
		if when {
			advice = append(advice, fmt.Sprintf(format, args...))
		}
	}

	_, by := l.ReplicaRate()
	balanced := int(l.Cores / l.CPU.Seconds() * l.SlotTime().Seconds())
	full := p.StoredGB*l.Hottest > gigabytesPerKey
	add(p.Queues > 1,
		"One queue is not enough: shard by key across %s in %s, with up to %s per queue.",
		counted(p.Queues, "queue"), counted(p.Namespaces, "namespace"), counted(p.Replicas/p.Queues, "replica"))
	if l.Tier == Standard && p.Namespaces > 1 {
		l.Tier = Premium
		premium := PlanFor(l)
		add(true, "Or use --tier premium: %s in %s.", counted(premium.MessagingUnits, "messaging unit"),
			counted(premium.Namespaces, "namespace"))
	}

	add(by == "slots" && balanced > l.Slots && p.Replicas > p.Queues,
		"Replicas have spare CPU: raise WORKER_CONCURRENCY up to %d to run fewer of them.",
		balanced)
	add(by == "processor",
		"Replicas are CPU-bound: more than %d slots gain nothing. A larger size needs fewer replicas.",
		max(1, balanced))
	add(p.Containers > 1,
		"The default container quota is not enough: shard across %s in separate accounts, or ask "+
			"Azure support to raise it.",
		counted(p.Containers, "container"))
	add(p.TooHot,
		"The hottest partition key is too hot at any throughput: choose a finer key with WORKER_PARTITION, or "+
			"split the entity.")
	add(full,
		"The hottest partition key exceeds the 20 GB limit: choose a finer key with "+
			"WORKER_PARTITION, or shorten the retention.")
	add(p.Queues == 1 && p.Containers == 1 && !p.TooHot && !full,
		"One namespace, one queue, one app and one container are enough.")
	add(true, "Set ORDERWORKER_MAX_REPLICAS to %d or more, and ORDERWORKER_MESSAGES_PER_REPLICA to %d or less.",
		p.Replicas/p.Queues, p.PerReplica)

	autoscale := fmt.Sprintf("ORDERWORKER_COSMOS_CAPACITY=autoscale and ORDERWORKER_COSMOS_MAX_THROUGHPUT=%d",
		throughputStep*count(float64(p.Throughput), float64(p.Containers*throughputStep)))
	add(p.Serverless, "The default serverless account (%s RU/s) is enough. For guaranteed throughput, set %s.",
		number(serverlessUnits), autoscale)
	add(!p.Serverless, "The default serverless account (%s RU/s) is too small: set %s.",
		number(serverlessUnits), autoscale)

	return advice
}

// WriteCost prints a cost table and marks items that have no price.
func WriteCost(w io.Writer, currency string, items []CostItem) error {
	fmt.Fprintf(w, "\nMonthly cost at list prices, in %s:\n\n", currency)
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', tabwriter.AlignRight)
	var low, high float64
	for _, i := range items {
		cost := "no price"
		if i.Known {
			cost = numberRange(i.Cost, i.MaxCost)
		}

		low += i.Cost
		high += max(i.Cost, i.MaxCost)
		if i.Quantity > 0 {
			fmt.Fprintf(t, "%s\t%s %s\t%s\t\n", i.Item, number(i.Quantity), i.Unit, cost)
		}
	}

	fmt.Fprintf(t, "sum\t\t%s\t\n", numberRange(low, high))
	return t.Flush()
}

// numberRange formats low, followed by high if that is greater.
func numberRange(low, high float64) string {
	if high <= low {
		return number(low)
	}
	return number(low) + " to " + number(high)
}

// noun removes the article from [Need.Of], whose values are part of the JSON output.
func noun(of string) string {
	_, word, _ := strings.Cut(of, " ")
	return word
}

// counted formats a count with thousands separators, followed by its noun.
func counted(n int, word string) string {
	return number(float64(n)) + " " + textfmt.Plural(n, word)
}

// days formats whole days as such, and other durations in Go syntax.
func days(d time.Duration) string {
	if n := d / (24 * time.Hour); n > 0 && d%(24*time.Hour) == 0 {
		return counted(int(n), "day")
	}
	return d.String()
}

// number formats v with up to two decimals and thousands separators.
func number(v float64) string {
	decimals := 0
	if v < 100 && v != math.Trunc(v) {
		decimals = 1
	}
	if v < 10 && decimals > 0 {
		decimals = 2
	}

	text := strconv.FormatFloat(v, 'f', decimals, 64)
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}

	return text
}
