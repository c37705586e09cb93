package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/orderworker/orderworker/worker"
)

// A provider collects payments, and calls the webhook when one has arrived.
type provider struct{ url string }

// charge may run several times for one message. The key lets the provider recognise the repeats.
func (p provider) charge(ctx context.Context, m worker.Message, r ref) (worker.Effects, error) {
	doc, err := loadOrder(ctx, m, r)
	if err != nil {
		return worker.Effects{}, err
	}
	if doc.Value.Status != "Placed" {
		return worker.Ignore("NotOpen"), nil
	}

	switch status, err := p.post(ctx, m.ScopedIdempotencyKey("charge"), doc.Value); {
	case err != nil:
		return worker.Effects{}, worker.Unavailable("provider", err)
	case status == http.StatusBadRequest:
		return worker.Effects{}, worker.Reject("ChargeRefused", fmt.Errorf("the provider answered %d", status))
	case status >= 300:
		return worker.Effects{}, worker.Unavailable("provider", fmt.Errorf("the provider answered %d", status))
	}

	doc.Value.Status = "Charging"
	return worker.Apply(doc.Save()), nil
}

func (p provider) post(ctx context.Context, key string, o order) (status int, err error) {
	body, err := json.Marshal(o)
	if err != nil {
		return 0, err
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", key)

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()

	return response.StatusCode, nil
}
