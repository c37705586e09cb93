package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// client sends each request once. On a reused connection that drops, net/http would repeat a GET or a
// request with an Idempotency-Key. A redirect could turn the POST into a GET that succeeds.
var client = &http.Client{
	Timeout:       10 * time.Second,
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// provider is a payment provider over HTTP.
type provider struct{ url string }

// charge returns the provider's final answer, which may be a decline.
func (p provider) charge(ctx context.Context, key string, pay payment) (receipt, error) {
	body, err := json.Marshal(pay)
	if err != nil {
		return receipt{}, err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url+"/charges", bytes.NewReader(body))
	if err != nil {
		return receipt{}, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", key)

	resp, err := client.Do(req)
	if err != nil {
		return receipt{}, err // in doubt, unless connecting failed
	}
	defer resp.Body.Close()

	failure := fmt.Errorf("the provider responded with status %d", resp.StatusCode)
	switch resp.StatusCode {
	case http.StatusCreated, http.StatusOK:
		id, err := readID(resp)
		return receipt{Charge: id}, err
	case http.StatusPaymentRequired:
		return receipt{Declined: true}, nil
	case http.StatusBadRequest, http.StatusUnprocessableEntity: // only this request is at fault
		return receipt{}, worker.Reject("InvalidCharge", worker.NoEffect(failure))
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return receipt{}, worker.Unavailable("provider", worker.NoEffect(failure))
	}
	return receipt{}, failure // in doubt
}

// find returns the id of the charge with this key, or "".
func (p provider) find(ctx context.Context, key string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/charges?key="+url.QueryEscape(key), nil)
	if err != nil {
		return "", err
	}

	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		return readID(resp)
	case http.StatusNotFound:
		return "", nil
	}
	return "", fmt.Errorf("the provider returned %d", resp.StatusCode)
}

func readID(resp *http.Response) (string, error) {
	var charge struct{ ID string }
	if err := json.NewDecoder(resp.Body).Decode(&charge); err != nil {
		return "", fmt.Errorf("read the provider's response: %w", err)
	}
	if charge.ID == "" {
		return "", errors.New("the provider's response has no charge id")
	}
	return charge.ID, nil
}
