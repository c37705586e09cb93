// Command loop runs the benchmark's baseline on Cosmos DB.
package main

import (
	"net/http"
	"os"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/testenv/bench/internal/loop"
)

func main() { loop.Main(open) }

func open(l *loop.Loop) (loop.Handler, error) {
	credential, err := azcosmos.NewKeyCredential(os.Getenv("COSMOS_KEY"))
	if err != nil {
		return nil, err
	}

	// The SDK's default keeps too few idle connections for this many writers.
	options := &azcosmos.ClientOptions{}
	options.Transport = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}

	client, err := azcosmos.NewClientWithKey(os.Getenv("COSMOS_ENDPOINT"), credential, options)
	if err != nil {
		return nil, err
	}

	l.Container, err = client.NewContainer(os.Getenv("COSMOS_DATABASE"), os.Getenv("COSMOS_CONTAINER"))
	return l.CosmosHandler(), err
}
