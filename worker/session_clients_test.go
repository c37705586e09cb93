package worker_test

import (
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

func newUnconnectedClient() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(
		"Endpoint=sb://localhost;SharedAccessKeyName=name;SharedAccessKey=key", nil)
}

func TestOpenSessions_UsesUpToSixteenClients(t *testing.T) {
	clients := 0
	broker := worker.NewBroker(func() (*azservicebus.Client, error) {
		clients++
		return newUnconnectedClient()
	}, "orders").(worker.SessionBroker)

	var last worker.SessionAcceptor
	for i := range 40 {
		acceptor, err := broker.OpenSessions(t.Context())
		require.NoError(t, err)
		require.Equal(t, min(i+1, 16), clients)
		last = acceptor
	}

	require.NoError(t, last.Close(t.Context()))
	_, err := broker.OpenSessions(t.Context())
	require.NoError(t, err)
	require.Equal(t, 17, clients, "a retired client is replaced")
}

func TestOpenSessions_SharesAReusedClient(t *testing.T) {
	client, err := newUnconnectedClient()
	require.NoError(t, err)
	broker := worker.NewBroker(func() (*azservicebus.Client, error) { return client, nil }, "orders")

	for range 2 {
		_, err := broker.(worker.SessionBroker).OpenSessions(t.Context())
		require.NoError(t, err)
	}
}
