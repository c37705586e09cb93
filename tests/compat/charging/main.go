//go:build compat

// Charging calls the provider at PROVIDER_URL for each message, and stores its answer. The upgrade
// test builds it against this version, and with another declaration of claims against a release.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

func main() {
	app.Main(app.Program{
		Name:    "shop",
		Types:   []string{"order"},
		Claim:   worker.AtMostOnce(),
		Handler: worker.HandlerFunc(pay),
	})
}

type receipt struct {
	Charge string `json:"charge"`
}

func pay(ctx context.Context, m worker.Message) (worker.Effects, error) {
	r, err := worker.Once(ctx, m, "charge", charge)
	if err != nil {
		return worker.Effects{}, err
	}

	content, err := json.Marshal(r)
	return worker.Create(worker.Document{Type: "order", Content: content}), err
}

// charge does not mark its failure, so only AtMostOnce takes it for a call in doubt.
func charge(ctx context.Context) (receipt, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("PROVIDER_URL"), nil)
	if err != nil {
		return receipt{}, err
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return receipt{}, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return receipt{}, errors.New(response.Status)
	}

	var r receipt
	err = json.NewDecoder(response.Body).Decode(&r)
	return r, err
}
