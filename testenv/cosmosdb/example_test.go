package cosmosdb_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// The response to a create is lost, so the client's retry conflicts with its own document.
func Example() {
	plan := fault.Script(fault.On(history.CreateDocument).After(fault.DropReply()))
	account, err := cosmosdb.New(cosmosdb.Options{Faults: plan})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer account.Close()
	if err := account.CreateContainer("shop", cosmosdb.ContainerSpec{ID: "orders"}); err != nil {
		fmt.Println(err)
		return
	}
	key, _ := azcosmos.NewKeyCredential(account.Key())
	client, _ := azcosmos.NewClientWithKey("http://example.test/", key, &azcosmos.ClientOptions{
		ClientOptions: azcore.ClientOptions{Transport: account.Transport()}})
	defer client.Close()
	orders, _ := client.NewContainer("shop", "orders")

	for range 2 {
		_, err := orders.CreateItem(context.Background(), azcosmos.NewPartitionKeyString("1042"),
			[]byte(`{"id":"1042"}`), nil)
		if response, ok := errors.AsType[*azcore.ResponseError](err); ok {
			fmt.Println("status", response.StatusCode)
		} else {
			fmt.Println("response lost:", err != nil)
		}
	}
	fmt.Println("documents:", account.Count("shop", "orders"))
	// Output:
	// response lost: true
	// status 409
	// documents: 1
}
