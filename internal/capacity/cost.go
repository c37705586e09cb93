package capacity

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"

	"github.com/orderworker/orderworker/internal/userfile"
)

// Prices is a price list. Prices are per month of 730 hours unless their name gives another unit.
type Prices struct {
	Currency string `json:"currency"`
	Prices   struct {
		CoreSecond, GibibyteSecond                                                   *Price
		StandardNamespace, MessagingUnit                                             *Price
		MillionOperationsFrom13, MillionOperationsFrom100, MillionOperationsFrom2500 *Price
		Autoscale100, ServerlessMillion, StoredGigabyte                              *Price
	} `json:"prices"`
}

// A Price is a list price of one unit in one region, and where and when it was read.
type Price struct {
	Price                      *float64 // nil if unknown
	Unit, Region, Source, Date string
}

func (p *Price) known() bool { return p != nil && p.Price != nil }

// ReadPrices reads a JSON price list.
func ReadPrices(r io.Reader) (Prices, error) {
	text, err := userfile.JSON(r)
	if err != nil {
		return Prices{}, err
	}

	var p Prices
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&p); err != nil {
		return Prices{}, err
	}

	for field, value := range reflect.ValueOf(p.Prices).Fields() {
		price := value.Interface().(*Price)
		if price.known() && *price.Price < 0 {
			return Prices{}, fmt.Errorf("price %s is negative; use null if it is unknown", field.Name)
		}
	}

	return p, nil
}

// A CostItem is one line of an estimate. Known is false if its price is missing.
type CostItem struct {
	Item     string  `json:"item"`
	Quantity float64 `json:"quantity"`
	Unit     string  `json:"unit"`
	Cost     float64 `json:"cost"`
	Known    bool    `json:"known"`
	// MaxCost is the upper end of the range if the cost depends on how often the peak occurs.
	MaxCost float64 `json:"maxCost,omitempty"`
}

const (
	secondsPerMonth = 730 * 3600
	// The monthly free grant per subscription:
	// https://learn.microsoft.com/azure/container-apps/billing
	freeCoreSeconds     = 180_000
	freeGibibyteSeconds = 360_000
	// Messages are billed in 64 KB increments:
	// https://learn.microsoft.com/previous-versions/azure/hh667438(v=azure.100)
	bytesPerOperation = 64 << 10
)

// Cost returns the monthly cost. Replicas, operations and autoscale follow the average rate, and
// everything else the peak.
func (p Plan) Cost(prices Prices) (items []CostItem) {
	l, of := p.Load, prices.Prices
	add := func(item string, quantity float64, unit string, price *Price) {
		i := CostItem{Item: item, Quantity: math.Max(0, quantity), Unit: unit, Known: price.known()}
		if i.Known {
			i.Cost = i.Quantity * *price.Price
		}
		items = append(items, i)
	}

	rate, _ := l.ReplicaRate()
	cores := float64(p.Queues*count(l.Average, rate*l.Fill*float64(p.Queues))) * l.Cores * secondsPerMonth
	add("Container Apps processor", cores-freeCoreSeconds, "core seconds", of.CoreSecond)
	add("Container Apps memory", cores*gigabytesPerCore-freeGibibyteSeconds, "GiB seconds", of.GibibyteSecond)
	if l.Tier == Premium {
		add("Service Bus Premium", float64(p.MessagingUnits), "messaging units", of.MessagingUnit)
	} else {
		millions := l.Average * secondsPerMonth * l.operations() / 1e6
		add("Service Bus Standard", float64(p.Namespaces), "namespaces", of.StandardNamespace)
		add("operations from 13 to 100 million", math.Min(millions, 100)-13, "million", of.MillionOperationsFrom13)
		add("operations to 2,500 million", math.Min(millions, 2500)-100, "million", of.MillionOperationsFrom100)
		add("operations above", millions-2500, "million", of.MillionOperationsFrom2500)
	}

	// Autoscale bills each hour's highest throughput, and at least a tenth of the maximum:
	// https://learn.microsoft.com/azure/cosmos-db/autoscale-faq
	billed := func(rate float64) float64 {
		// With dynamic scaling, which the templates enable, each partition is billed separately.
		units, partitions := rate*l.RequestUnits(), float64(p.Partitions)
		idle := float64(p.Throughput) / 10 / partitions
		even := units * (1 - l.Hottest) / partitions

		return (max(idle, even+units*l.Hottest) + (partitions-1)*max(idle, even)) / 100
	}

	add("Cosmos DB autoscale", billed(l.Average), "100 RU/s", of.Autoscale100)

	autoscale := &items[len(items)-1]
	if autoscale.Known && billed(l.Rate) > autoscale.Quantity {
		autoscale.MaxCost = autoscale.Cost * billed(l.Rate) / autoscale.Quantity
	}

	add("Cosmos DB storage", p.StoredGB, "GB", of.StoredGigabyte)
	return items
}

// ServerlessCost returns the monthly request cost that replaces the autoscale item on a serverless
// account. It returns 0 if the load does not fit one or the price is missing.
func (p Plan) ServerlessCost(prices Prices) float64 {
	price := prices.Prices.ServerlessMillion
	if !p.Serverless || !price.known() {
		return 0
	}

	return p.Load.Average * secondsPerMonth * p.Load.RequestUnits() / 1e6 * *price.Price
}

// operations returns the billed operations per message: send, receive, complete and outgoing sends.
func (l Load) operations() float64 {
	return 1 + math.Ceil(float64(l.Size+headerBytes)/bytesPerOperation)*float64(2+l.Outgoing)
}
