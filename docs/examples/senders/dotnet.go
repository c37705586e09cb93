package main

import (
	"context"
	"encoding/json"
	"regexp"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/worker"
)

type orderPlaced struct {
	SKU      string      `json:"sku"`
	Total    json.Number `json:"total,omitempty"`
	PlacedAt dotNetTime  `json:"placedAt,omitzero"`
}

func storeTypedOrder(_ context.Context, _ worker.Message, order orderPlaced) (worker.Effects, error) {
	content, err := json.Marshal(order)
	if err != nil {
		return worker.Effects{}, err
	}
	return worker.Create(worker.Document{Type: "order", Content: content}), nil
}

// A dotNetTime reads a DateTime or DateTimeOffset from any .NET serialiser. A time without a zone
// is taken as UTC.
type dotNetTime struct{ time.Time }

var microsoftDate = regexp.MustCompile(`^"\\?/Date\((-?\d+)(?:[+-]\d{4})?\)\\?/"$`)

func (t *dotNetTime) UnmarshalJSON(data []byte) error {
	if match := microsoftDate.FindSubmatch(data); match != nil {
		milliseconds, err := strconv.ParseInt(string(match[1]), 10, 64) // in UTC, whatever the offset
		t.Time = time.UnixMilli(milliseconds).UTC()
		return err
	}
	if zoneless, err := time.Parse(`"2006-01-02T15:04:05"`, string(data)); err == nil {
		t.Time = zoneless
		return nil
	}
	return t.Time.UnmarshalJSON(data)
}
