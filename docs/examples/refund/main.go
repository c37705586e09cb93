// Command refund charges for open orders, and asks for a refund if an order is cancelled during its
// charge. PROVIDER_URL holds the provider's address.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
)

var program = app.Program{
	Name:         "refund",
	Changes:      true,
	Partition:    admission.MustParsePartitionSource("property:orderId"),
	Destinations: []string{"payments"},
	Claim:        worker.AtMostOnce(),
	Setup: func(_ context.Context, env *app.Env) (worker.Handler, error) {
		return routes(env.Getenv("PROVIDER_URL")), nil
	},
}

func main() { app.Main(program) }

func routes(provider string) worker.Handler {
	return worker.Route(worker.BySubject, map[string]worker.Handler{
		"Pay":    payments{provider},
		"Cancel": worker.Unclaimed(worker.HandlerFunc(cancel)),
	}, worker.RejectUnknown)
}

type order struct {
	Status string `json:"status,omitempty"`
	Charge string `json:"charge,omitempty"`
}

// cancel cancels an open order. It calls no other system, so it needs no claim.
func cancel(ctx context.Context, m worker.Message) (worker.Effects, error) {
	o, err := worker.Load[order](ctx, m, m.Partition)
	if err != nil || o.Value.Status != "Open" {
		return worker.Ignore("NotOpen"), err
	}

	o.Value.Status = "Cancelled"
	return worker.Apply(o.Save()), nil
}

type payments struct{ provider string }

// Handle charges for the order that the message's partition names.
func (p payments) Handle(ctx context.Context, m worker.Message) (worker.Effects, error) {
	o, err := worker.Load[order](ctx, m, m.Partition)
	if err != nil {
		return worker.Effects{}, err
	}

	if o.Value.Status != "Open" {
		charge, _, err := worker.OnceResult[string](ctx, m, "charge")
		if err != nil || charge == "" { // not called, or declined
			return worker.Ignore("NotOpen"), err
		}
		return worker.Effects{}.Send(worker.JSONMessage("payments", "Refund", order{Charge: charge})), nil
	}

	o.Value.Charge, err = worker.Once(ctx, m, "charge", func(ctx context.Context) (string, error) {
		return p.charge(ctx, m.Partition)
	})
	if err != nil {
		return worker.Effects{}, err
	}

	o.Value.Status = "Paid"
	if o.Value.Charge == "" {
		o.Value.Status = "Declined"
	}
	effects := worker.Apply(o.Save())
	effects.Outcome, err = json.Marshal(o.Value) // what support sees
	return effects, err
}

// client sends each request once. On a reused connection that drops, net/http would repeat a GET or a
// request with an Idempotency-Key. A redirect could turn the POST into a GET that succeeds.
var client = &http.Client{
	Timeout:       10 * time.Second,
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// charge returns the provider's ID for the charge, or "" if the card is declined.
func (p payments) charge(ctx context.Context, orderID string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.provider+"?order="+url.QueryEscape(orderID), nil)
	if err != nil {
		return "", err
	}

	response, err := client.Do(request)
	if err != nil {
		return "", err // in doubt, unless connecting failed
	}
	defer response.Body.Close()

	failure := fmt.Errorf("the provider responded with status %d", response.StatusCode)
	switch response.StatusCode {
	case http.StatusOK:
		id, err := io.ReadAll(io.LimitReader(response.Body, 256))
		if err == nil && len(id) == 0 {
			err = errors.New("the provider sent no charge ID")
		}
		return string(id), err
	case http.StatusPaymentRequired:
		return "", nil
	case http.StatusBadRequest, http.StatusUnprocessableEntity: // only this request is at fault
		return "", worker.Reject("InvalidCharge", worker.NoEffect(failure))
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return "", worker.Unavailable("provider", worker.NoEffect(failure))
	}
	return "", failure // in doubt
}
