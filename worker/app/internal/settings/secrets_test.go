package settings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSettings_NameThePlaceOfAMisplacedSecret(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"SERVICEBUS_NAMESPACE_FQDN=" + azureString: "this is a connection string. Move it to " +
			"SERVICEBUS_CONNECTION_STRING",
		"COSMOS_DATABASE=AccountEndpoint=https://a.invalid;AccountKey=a2V5": "this is a connection string. " +
			fixCosmosConnectionString,
		"WORKER_KEY=" + strings.Repeat("a2V5", 21) + "aw==": "this looks like a key. If it is the account's key, " +
			"move it to COSMOS_KEY",
		"WORKER_HASH_IGNORE=/" + strings.Repeat("a2V5", 21) + "w==": "this looks like a key. If it is the " +
			"account's key, move it to COSMOS_KEY",
		"WORKER_KEY=property:" + azureString: "this is a connection string. Move it to SERVICEBUS_CONNECTION_STRING",
		"WORKER_CONSUMER=postgres://app:pw@db.invalid/shop": "this is a connection string. This setting takes no " +
			"secret, so replace it",
	} {
		name, _, _ := strings.Cut(given, "=")
		_, err := loadOne(t, []string{namespaceEnv, endpointEnv, given})
		require.EqualError(t, err, "invalid configuration, 1 error:\n  - "+name+": "+want)
	}
}

func TestSettings_AcceptNamesThatResembleSecrets(t *testing.T) {
	t.Parallel()
	for _, given := range []string{
		"SERVICEBUS_QUEUE=password-resets",
		"SERVICEBUS_QUEUE=sharedaccesskey.rotations",
		"SERVICEBUS_QUEUE=Contoso/Sales/Events/V2/OrderPlacedEvent123",
		"SERVICEBUS_QUEUE=Shop.Contracts~Order_Placed",
		"SERVICEBUS_QUEUE=3f2504e0-4f89-41d3-9a0c-0305e82c3301",
		"SERVICEBUS_TOPIC=events;SERVICEBUS_SUBSCRIPTION=billing$client$D",
		"WORKER_CONSUMER=Bearer Bonds",
		"WORKER_CONSUMER=team=billing",
		"WORKER_CONSUMER=" + strings.Repeat("3f", 32),
		"WORKER_KEY=property:Authorization",
		"WORKER_KEY=property:password=",
		"WORKER_KEY=property:http://schemas.example:8080/tenant,body:/@id",
		"WORKER_KEY=message-id,body:/links/self?sig=",
		"WORKER_PARTITION=string:property:Bearer ID",
		"WORKER_HASH_IGNORE=/password,/token,/sig",
		"WORKER_HASH_IGNORE=/form/password=,/sentAt",
		"WORKER_HASH_ONLY=/order/customer/attributes/dGVuYW50SWQ=",
		"WORKER_DESTINATIONS=keys,surveyJobs.v2.done",
		"COSMOS_DATABASE=AccountKeys",
	} {
		_, err := loadOne(t, withEmulator(strings.Split(given, ";")...))
		require.NoError(t, err, given)
	}
}

func TestSettings_NameThePlaceOfAnotherSettingsSecret(t *testing.T) {
	t.Parallel()
	const (
		broker  = "SERVICEBUS_CONNECTION_STRING="
		account = "AccountEndpoint=https://a.invalid;AccountKey=a2V5"
		other   = "this is another service's connection string. "
		unused  = "this is the connection string of a service that the program does not use. Replace it"
	)
	key := strings.Repeat("a2V5", 21) + "aw=="

	for given, want := range map[string]string{
		"COSMOS_KEY=" + emulatorString:            other + "Move it to SERVICEBUS_CONNECTION_STRING",
		"COSMOS_KEY=" + account:                   "this is a connection string. " + fixCosmosConnectionString,
		"COSMOS_KEY=postgres://u:pw@db.invalid/a": unused,
		"COSMOS_KEY=" + key[1:]:                   "the account key is not base64: check that it was copied completely",
		broker + account:                          other + fixCosmosConnectionString,
		broker + "host=db.invalid password=pw":    unused,
		broker + key: "it has no Endpoint=sb://... part. Copy the complete connection string. This looks like a " +
			"key. If it is the account's key, move it to COSMOS_KEY",
	} {
		name, _, _ := strings.Cut(given, "=")
		_, err := loadOne(t, withEmulator(given))
		require.EqualError(t, err, "invalid configuration, 1 error:\n  - "+name+": "+want)
	}

	_, err := loadOne(t, withEmulator(broker+emulatorString+";"+account, "COSMOS_KEY="+key))
	require.NoError(t, err)
}

func TestSettings_RejectImpossibleSourceNames(t *testing.T) {
	t.Parallel()
	for _, variable := range []string{"SERVICEBUS_QUEUE", "SERVICEBUS_TOPIC", "SERVICEBUS_SUBSCRIPTION"} {
		for _, name := range []string{"my orders", "orders,payments", "a+b", "sb://a/b", strings.Repeat("q", 261)} {
			_, err := loadOne(t, withEmulator(variable+"="+name))
			require.ErrorContains(t, err, fmt.Sprintf("%s: %q is not a name in Service Bus", variable, name))
		}
	}
}

func TestCheckDestination_QuotesNoSecret(t *testing.T) {
	t.Parallel()
	err := CheckDestination(azureString)
	require.ErrorContains(t, err, "connection string")
	require.NotContains(t, err.Error(), "c2VjcmV0")
}

func TestRedact_RemovesWholeValues(t *testing.T) {
	t.Parallel()
	const url = `postgres://app:a"b,c é@db.invalid/shop`
	unpadded := strings.Repeat("a2V5", 10) + "a2U"
	path := "/" + unpadded[1:]

	for _, tt := range []struct{ given, text, want string }{
		{url, "open " + url + ": no such file", "open <redacted>: no such file"},
		{url, fmt.Sprintf("unknown command %q", url), `unknown command "<redacted>"`},
		{url, fmt.Sprintf("the schema is %+q", url), "the schema is <redacted>"},
		{url, fmt.Sprintf("%q is not a pointer", `postgres://app:a"b`), "<redacted> is not a pointer"},
		{unpadded, unpadded + " is not a number", "<redacted> is not a number"},
		{"property:password=x", "no property:password=x", "no <redacted>"},
		{path, "open " + path, "open " + path},
		{"ordres", `queue "ordres" does not exist`, `queue "ordres" does not exist`},
	} {
		require.Equal(t, tt.want, Redact(tt.text, []string{"ANY=" + tt.given}, nil))
		for _, prefix := range []string{"", "--any-flag=", "-o", "-o="} {
			require.Equal(t, tt.want, Redact(tt.text, nil, []string{prefix + tt.given}), prefix)
		}
	}
}
