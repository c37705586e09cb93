package servicebus_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

// plainHTTP is a transport for the Go administration client, which otherwise insists on HTTPS.
type plainHTTP struct{}

func (plainHTTP) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	return http.DefaultClient.Do(r)
}

// The Go administration client needs the address of the handler, which is 127.0.0.1:5300 in devenv,
// and a transport without TLS.
func ExampleBroker_Handler() {
	broker, err := servicebus.New(servicebus.Options{})
	if err != nil {
		panic(err)
	}
	defer broker.Close()

	server := httptest.NewServer(broker.Handler())
	defer server.Close()

	var options admin.ClientOptions
	options.Transport = plainHTTP{}
	connection := broker.ConnectionString(server.Listener.Addr().String())
	client, err := admin.NewClientFromConnectionString(connection, &options)
	if err != nil {
		panic(err)
	}

	queue, err := client.CreateQueue(context.Background(), "invoices", nil)
	fmt.Println(queue.QueueName, err)
	// Output: invoices <nil>
}
