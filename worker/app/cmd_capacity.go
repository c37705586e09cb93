package app

import (
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/capacity"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

func newCapacity(h driver.Host) *cobra.Command {
	l := capacity.Load{
		Size:        1000,
		Documents:   1,
		Store:       10 * time.Millisecond,
		Broker:      10 * time.Millisecond,
		Slots:       16,
		Cores:       0.25,
		CPU:         capacity.DefaultCPU,
		Tier:        capacity.Standard,
		Keep:        90 * 24 * time.Hour,
		Fill:        0.7,
		WriteCharge: capacity.DefaultWriteCharge,
	}

	var prices, output string
	c := &cobra.Command{
		Use:   "capacity",
		Short: "Estimate resources, bottleneck and cost for a message rate",
		Args:  cobra.NoArgs,
		Long: `Estimate the replicas, Service Bus capacity and Cosmos DB throughput for a message rate,
name the bottleneck and suggest template settings. With --prices, also estimate the monthly cost.
It works offline. docs/operations/capacity.md shows how to calibrate it.

The table has a row for each resource:

  DEMAND     usage at the peak
  CAPACITY   limit of one replica, app, namespace, container, partition or key
  COUNT      how many of those are needed to stay within the target utilization (--fill)
  USED       their utilization at the peak
  RATE EACH  message rate at which one of them reaches the target utilization

The capacities are Azure's limits. Replicas and partitions scale out automatically, so they are
never reported as the bottleneck.

Exit codes: 0 on success, 2 for an invalid flag.`,
		Example: strings.ReplaceAll(
			"  {program} capacity --rate 20000 --size 1KB --store 20ms --broker 8ms\n  {program} capacity "+
				"--rate 500 --tier premium --prices docs/prices.json -o json", "{program}", h.Program),
		RunE: func(*cobra.Command, []string) error {
			if l.Average == 0 {
				l.Average = l.Rate
			}
			switch largest := l.LargestContent(); {
			case l.Rate == 0:
				return cli.UsageErrorf("--rate is missing: set the peak messages per second, such as --rate 500")
			case l.Average > l.Rate:
				return cli.UsageErrorf("--average must not exceed --rate")
			case l.Size > largest:
				return cli.UsageErrorf("--size: the %s tier allows bodies of up to %d bytes", l.Tier, largest)
			}
			return writeCapacity(h.Stdout, capacity.PlanFor(l), prices, output)
		},
	}

	add := func(name string, k pflag.Value, meaning string) { c.Flags().Var(k, name, meaning) }
	add("rate", floatValue(&l.Rate, 1e9), "peak messages per second")
	add("average", floatValue(&l.Average, 1e9), "average messages per second over a month (default: the peak)")
	add("size", byteSizeValue(&l.Size), "message body size, such as 900, 1KB (1,000 bytes) or 4KiB (4,096)")
	add("documents", flagvalue.Int(&l.Documents, 1, 100), "documents per message; the body is split across them")
	add("outgoing", flagvalue.Int(&l.Outgoing, 0, 100), "outgoing messages per message")
	add("filters", flagvalue.Int(&l.Filters, 0, 100_000),
		"subscription filters evaluated per message, across all topics")
	c.Flags().BoolVar(&l.Claims, "claims", false, "messages are claimed before the handler runs")
	add("store", flagvalue.Duration(&l.Store, time.Microsecond, time.Minute), "mean Cosmos DB latency")
	add("broker", flagvalue.Duration(&l.Broker, time.Microsecond, time.Minute), "mean Service Bus latency")
	add("handler", flagvalue.Duration(&l.Handler, 0, time.Hour), "mean handler duration")
	add("slots", flagvalue.Int(&l.Slots, 1, 1000), "messages running at once per replica (WORKER_CONCURRENCY)")
	c.Flags().BoolVar(&l.DisableReceiveAhead, "disable-receive-ahead", false,
		"replicas do not receive ahead (WORKER_DISABLE_RECEIVE_AHEAD)")
	add("cores", floatValue(&l.Cores, 64), "cores per replica; the templates offer 0.25, 0.5 and 1")
	add("cpu-per-message", flagvalue.Duration(&l.CPU, time.Microsecond, time.Minute),
		"CPU time per message, including the handler: cores in use divided by messages per second")
	add("write-ru", floatValue(&l.WriteCharge, 10_000), "request units to create a 1 KB document in your container")
	add("tier", flagvalue.Enum(&l.Tier, capacity.Standard, capacity.Premium), "Service Bus tier")
	add("hottest", floatValue(&l.Hottest, 1), "fraction of messages that share the busiest partition key")
	add("keep", flagvalue.Duration(&l.Keep, time.Hour, flagvalue.MaxDuration), "retention of stored documents")
	add("fill", floatValue(&l.Fill, 1), "target utilization of each resource, from 0 to 1")
	c.Flags().StringVar(&prices, "prices", "", "price list for the cost estimate, such as docs/prices.json")
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func writeCapacity(out io.Writer, plan capacity.Plan, prices, output string) error {
	var list capacity.Prices
	var cost []capacity.CostItem
	if prices != "" {
		file, err := os.Open(prices)
		if err != nil {
			return cli.UsageErrorf("--prices: %w", err)
		}
		defer file.Close()

		list, err = capacity.ReadPrices(file)
		if err != nil {
			return cli.UsageErrorf("--prices %s: %w", prices, err)
		}
		cost = plan.Cost(list)
	}

	serverless := plan.ServerlessCost(list)
	if output == "json" {
		return cli.WriteJSON(out, struct {
			capacity.Plan
			Advice         []string            `json:"advice"`
			Cost           []capacity.CostItem `json:"cost,omitempty"`
			ServerlessCost float64             `json:"serverlessCost,omitempty"`
		}{plan, plan.Advice(), cost, serverless})
	}

	if err := plan.Write(out); err != nil {
		return err
	}

	if cost == nil {
		fmt.Fprintln(out, "For a cost estimate, add --prices docs/prices.json.")
		return nil
	}

	if err := capacity.WriteCost(out, list.Currency, cost); err != nil {
		return err
	}
	if serverless > 0 {
		fmt.Fprintf(out, "\nOn the default serverless account, %.2f %s replaces the autoscale line.\n",
			serverless, list.Currency)
	}

	return nil
}

// byteSizeValue parses a size with an optional decimal or binary unit.
func byteSizeValue(field *int) pflag.Value {
	units := map[string]float64{"": 1, "b": 1, "kb": 1e3, "kib": 1 << 10, "mb": 1e6, "mib": 1 << 20}

	return flagvalue.New("size", field, func(v string) (int, error) {
		digits := strings.TrimRight(v, "bBiIkKmM")
		n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
		size := n * units[strings.ToLower(v[len(digits):])]
		if err != nil || !(size >= 1 && size <= 1e9) {
			return 0, fmt.Errorf("%q is not a size from 1B to 1000MB, such as 900, 1KB or 4KiB", v)
		}

		return int(math.Round(size)), nil
	})
}

// floatValue parses a positive number.
func floatValue(field *float64, maximum float64) pflag.Value {
	return flagvalue.New("number", field, func(v string) (float64, error) {
		n, err := strconv.ParseFloat(v, 64)
		if err != nil || !(n > 0 && n <= maximum) {
			return 0, fmt.Errorf("%q is not a number above 0 and up to %v", v, maximum)
		}
		return n, nil
	})
}
