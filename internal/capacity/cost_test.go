package capacity_test

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/capacity"
)

func quantities(items []capacity.CostItem) map[string]float64 {
	all := map[string]float64{}
	for _, i := range items {
		all[i.Item] = i.Quantity
	}
	return all
}

func TestCost_Quantities(t *testing.T) {
	l := load(func(l *capacity.Load) { l.Tier, l.Size, l.Keep = capacity.Standard, 400, 100*time.Second })
	got := quantities(capacity.PlanFor(l).Cost(capacity.Prices{}))
	const month = 730 * 3600
	require.InDelta(t, 4*0.25*month-180_000, got["Container Apps processor"], 1e-3)
	require.InDelta(t, 4*0.5*month-360_000, got["Container Apps memory"], 1e-3)
	require.InDelta(t, 2, got["Service Bus Standard"], 0)
	require.InDelta(t, 87, got["operations from 13 to 100 million"], 0)
	require.InDelta(t, 2400, got["operations to 2,500 million"], 0)
	require.InDelta(t, 3*1000*month/1e6-2500, got["operations above"], 1e-3, "sent, received and completed")
	require.InDelta(t, 50, got["Cosmos DB autoscale"], 1e-9)
	require.InDelta(t, 0.1, got["Cosmos DB storage"], 1e-9)

	l.Average = 10
	got = quantities(capacity.PlanFor(l).Cost(capacity.Prices{}))
	require.InDelta(t, 2*0.25*month-180_000, got["Container Apps processor"], 1e-3, "one for each of two queues")
	require.InDelta(t, 3*10*month/1e6-13, got["operations from 13 to 100 million"], 1e-3)
	require.Zero(t, got["operations above"])
	require.InDelta(t, 5, got["Cosmos DB autoscale"], 1e-9, "a tenth of the peak at least")

	small := l
	small.Rate = 10
	small.Cores = 0.05
	got = quantities(capacity.PlanFor(small).Cost(capacity.Prices{}))
	require.Zero(t, got["Container Apps processor"], "within the free grant")
	require.Zero(t, got["Container Apps memory"])

	l.Tier = capacity.Premium
	l.Size = 100_000
	l.Average = 1000
	got = quantities(capacity.PlanFor(l).Cost(capacity.Prices{}))
	require.InDelta(t, 32, got["Service Bus Premium"], 0)
	require.NotContains(t, got, "Service Bus Standard")
}

func TestCost_BillsPer64KB(t *testing.T) {
	l := load(func(l *capacity.Load) { l.Rate, l.Average, l.Size, l.Outgoing = 1, 1, 100_000, 1 })
	const month = 730 * 3600
	require.InDelta(t, 7*month/1e6-13,
		quantities(capacity.PlanFor(l).Cost(capacity.Prices{}))["operations from 13 to 100 million"], 1e-6,
		"two each for send, receive and outgoing, and one for settlement")
}

func TestCost_HotKeyIsBilledOnce(t *testing.T) {
	l := load(func(l *capacity.Load) {
		l.Rate = 4000
		l.Average = 1000
		l.Size = 400
		l.Keep = time.Hour
		l.Hottest = 0.25
	})
	p := capacity.PlanFor(l)
	require.Equal(t, 3, p.Partitions, "5,000 RU/s, and a third of 15,000")
	require.Equal(t, 30_000, p.Throughput)
	require.InDelta(t, 50, quantities(p.Cost(capacity.Prices{}))["Cosmos DB autoscale"], 1e-9)
}

func TestCost_MarksMissingPrices(t *testing.T) {
	prices, err := capacity.ReadPrices(
		strings.NewReader(`{"currency":"EUR","prices":{"storedGigabyte":{"price":0.5}}}`))
	require.NoError(t, err)
	var text bytes.Buffer
	require.NoError(t, capacity.WriteCost(&text, prices.Currency, capacity.PlanFor(load(nil)).Cost(prices)))
	require.Contains(t, text.String(), "in EUR")
	require.Regexp(t, `Container Apps memory .* no price\n`, text.String())
	require.Regexp(t, `Cosmos DB storage +138.?\d* GB +69\.1\n +sum +69\.1\n`, text.String())
}

func TestReadPrices_RejectsInvalidLists(t *testing.T) {
	for text, wantText := range map[string]string{
		`{"prices":{"beer":{"price":1}}}`:        "beer",
		`{"price":{}}`:                           "price",
		`[]`:                                     "array",
		`{"prices":{"coreSecond":{"price":-1}}}`: "negative",
	} {
		_, err := capacity.ReadPrices(strings.NewReader(text))
		require.ErrorContains(t, err, wantText)
	}
}

func TestPrices_HaveSources(t *testing.T) {
	file, err := os.ReadFile(filepath.Join("..", "..", "docs", "prices.json"))
	require.NoError(t, err)
	prices, err := capacity.ReadPrices(bytes.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, "USD", prices.Currency)

	for _, tier := range []capacity.Tier{capacity.Standard, capacity.Premium} {
		for _, i := range capacity.PlanFor(load(func(l *capacity.Load) { l.Tier = tier })).Cost(prices) {
			require.True(t, i.Known, i.Item)
		}
	}

	all := reflect.ValueOf(prices.Prices)
	for i := range all.NumField() {
		p := all.Field(i).Interface().(*capacity.Price)
		require.Regexp(t, `^https://github\.com/.+/blob/[0-9a-f]{40}/`, p.Source)
		_, err := time.Parse(time.DateOnly, p.Date)
		require.NoError(t, err)
		require.Positive(t, *p.Price)
		require.NotEmpty(t, p.Region)
	}
}

func TestCost_AutoscaleRangeAndServerless(t *testing.T) {
	prices, err := capacity.ReadPrices(strings.NewReader(
		`{"currency":"USD","prices":{"autoscale100":{"price":2},"serverlessMillion":{"price":1}}}`))
	require.NoError(t, err)
	l := load(func(l *capacity.Load) { l.Average, l.Size = 200, 400 })

	var text bytes.Buffer
	require.NoError(t, capacity.WriteCost(&text, "USD", capacity.PlanFor(l).Cost(prices)))
	require.Regexp(t, `autoscale .* 20 to 100\n`, text.String(), "1,000 RU/s on average, 5,000 at the peak")
	require.Regexp(t, `sum +20 to 100\n`, text.String())
	require.InDelta(t, 2628, capacity.PlanFor(l).ServerlessCost(prices), 1e-6)

	l.Rate = 1001
	require.Zero(t, capacity.PlanFor(l).ServerlessCost(prices), "the peak does not fit")
}

func TestReadPrices_NullIsUnknown(t *testing.T) {
	const file = "\ufeff" + `{"prices":{"storedGigabyte":{"price":null},"autoscale100":{},}} // draft`
	prices, err := capacity.ReadPrices(strings.NewReader(file))
	require.NoError(t, err)

	for _, item := range capacity.PlanFor(load(nil)).Cost(prices) {
		require.False(t, item.Known, item.Item)
	}
}
