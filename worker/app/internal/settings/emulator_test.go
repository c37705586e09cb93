package settings

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
)

const allowKeysEnv = "WORKER_ALLOW_KEYS=true"

// withoutTLS returns the settings of both emulators at a host.
func withoutTLS(host string) []string {
	return []string{
		"SERVICEBUS_CONNECTION_STRING=" + strings.Replace(emulatorString, "127.0.0.1", host, 1),
		"COSMOS_ENDPOINT=http://" + host + ":8081",
		"COSMOS_KEY=a2V5",
	}
}

func TestEmulators_InAPrivateNetworkNeedAllowKeys(t *testing.T) {
	t.Parallel()
	for _, host := range []string{
		"servicebus-emulator", "shop_cosmos_1", "host.docker.internal", "Host.Containers.Internal.",
		"emulators.dev.svc", "emulators.dev.svc.cluster.local", "172.17.0.1", "[fd00::2]",
	} {
		_, err := loadOne(t, withoutTLS(host))
		require.ErrorContains(t, err, "2 errors", host)
		require.ErrorContains(t, err, "SERVICEBUS_CONNECTION_STRING: "+fixEmulatorElsewhere)
		require.ErrorContains(t, err, "COSMOS_ENDPOINT: "+fixEmulatorElsewhere)

		_, err = loadOne(t, append(withoutTLS(host), allowKeysEnv))
		require.NoError(t, err, host)
	}
}

func TestEmulators_AreNeverPublic(t *testing.T) {
	t.Parallel()
	for _, host := range []string{
		"shop.servicebus.windows.net", "shop.documents.azure.com.", "shop.privatelink.documents.azure.cn",
		"local.example.org", "203.0.113.7", "[2001:db8::1]", "[2001:db8::1%25eth0]",
	} {
		for _, allow := range []string{allowKeysEnv, "WORKER_ALLOW_KEYS=false"} {
			_, err := loadOne(t, append(withoutTLS(host), allow))
			require.ErrorContains(t, err, "SERVICEBUS_CONNECTION_STRING: UseDevelopmentEmulator disables TLS", host)
			require.ErrorContains(t, err, "would send credentials unencrypted: use https", host)
			require.NotContains(t, err.Error(), fixEmulatorElsewhere, "that would not help")
		}
	}
}

func TestEmulators_GetNoToken(t *testing.T) {
	t.Parallel()
	_, err := loadOne(t, append(withoutTLS("cosmos"), allowKeysEnv, "COSMOS_KEY="))
	require.ErrorContains(t, err, "1 error")
	require.ErrorContains(t, err, "COSMOS_KEY: not set, and tokens cannot be sent over plain http")

	c, err := loadOne(t, []string{namespaceEnv, endpointEnv})
	require.NoError(t, err)

	library := cosmosstore.Options{
		Endpoint: "http://cosmos:8081", AllowHTTP: true, Credential: c.Credential, Database: "d", Container: "c",
	}
	require.ErrorContains(t, library.Validate(), "would send a token unencrypted")
}
