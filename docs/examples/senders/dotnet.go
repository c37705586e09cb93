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
// is taken as UTC. It writes RFC 3339, and reads these forms, of which time.Time reads the first:
//
//   - "2026-03-01T11:00:00+01:00" is a DateTimeOffset, or a UTC or local DateTime.
//   - "2026-03-01T10:00:00" is a DateTime of unspecified kind. An unset one is in the year 1.
//   - "\/Date(1772359200000+0100)\/" is a DateTime from DataContractJsonSerializer.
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
