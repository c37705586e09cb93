package settings

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestSources_ResolvePrefixedVariables(t *testing.T) {
	t.Parallel()
	shop := Declaration{Name: "all", Sources: []Declaration{declare("shop"), declare("shop-payments")}}
	good := []string{namespaceEnv, endpointEnv}
	for _, tt := range []struct {
		name, want string
		more       []string
	}{
		{"one queue for both", "SHOP_PAYMENTS_SERVICEBUS_QUEUE: shop and shop-payments both receive from orders", nil},
		{
			"one consumer for both",
			`SHOP_PAYMENTS_WORKER_CONSUMER: shop and shop-payments share a container and the consumer name "x"`,
			[]string{"SHOP_SERVICEBUS_QUEUE=a", "WORKER_CONSUMER=x"},
		},
		{
			"shared queue, different spelling", "both receive from orders",
			[]string{"SHOP_PAYMENTS_SERVICEBUS_NAMESPACE_FQDN=Shop.servicebus.windows.net"},
		},
		{
			"shared container, different spelling", "share a container and the consumer name",
			[]string{"SHOP_SERVICEBUS_QUEUE=a", "SHOP_PAYMENTS_COSMOS_ENDPOINT=https://Shop.documents.azure.com:443/"},
		},
		{
			"one destination for both",
			`SHOP_PAYMENTS_WORKER_CONSUMER: shop and shop-payments share a destination and the consumer name ""`,
			[]string{
				"SHOP_SERVICEBUS_QUEUE=a", "SHOP_PAYMENTS_COSMOS_CONTAINER=payments", "WORKER_DESTINATIONS=stock"},
		},
		{
			"one destination in two namespaces",
			"SHOP_PAYMENTS_COSMOS_CONTAINER: shop and shop-payments share a container and a destination", []string{
				"SHOP_PAYMENTS_WORKER_CONSUMER=x",
				"SHOP_PAYMENTS_SERVICEBUS_NAMESPACE_FQDN=other.servicebus.windows.net",
				"WORKER_DESTINATIONS=stock"},
		},
		{"no consumer for either", `Set a distinct name, such as shop-payments`, []string{"SHOP_SERVICEBUS_QUEUE=a"}},
		{
			"invalid value for one source", "SHOP_PAYMENTS_WORKER_CONCURRENCY: \"many\" is not",
			[]string{"SHOP_PAYMENTS_WORKER_CONCURRENCY=many"},
		},
		{
			"misspelt setting", "SHOP_PAYMENTS_WORKER_CONCURENCY: there is no such setting; did you mean " +
				"SHOP_PAYMENTS_WORKER_CONCURRENCY?", []string{"SHOP_PAYMENTS_WORKER_CONCURENCY=2"},
		},
		{
			"misspelt source", "SHOP_PAYMENT_WORKER_CONCURRENCY: there is no such setting; did you mean " +
				"SHOP_PAYMENTS_WORKER_CONCURRENCY?", []string{"SHOP_PAYMENT_WORKER_CONCURRENCY=2"},
		},
		{
			"process-wide setting with prefix",
			"SHOP_WORKER_LOG_LEVEL: applies to the whole process. Set WORKER_LOG_LEVEL",
			[]string{"SHOP_WORKER_LOG_LEVEL=debug"},
		},
		{"shared error is reported once", "1 error", []string{"WORKER_HASH_FORM=loud"}},
		{
			"separate settings", "",
			[]string{
				"SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments", "SHOP_PAYMENTS_WORKER_CONSUMER=payments",
				"SHOP_WORKER_CONCURRENCY=2",
			},
		},
		{"source overrides exclusive settings", "", []string{
			"SERVICEBUS_TOPIC=events", "SERVICEBUS_SUBSCRIPTION=billing", "SHOP_SERVICEBUS_QUEUE=orders",
			"SHOP_PAYMENTS_WORKER_CONSUMER=payments", "SHOP_PAYMENTS_SERVICEBUS_QUEUE=payments",
			"WORKER_HASH_IGNORE=/sentAt", "SHOP_WORKER_HASH_ONLY=/order", "SHOP_WORKER_CONCURRENCY=2"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			in := Input{Program: shop, Environ: slices.Concat(good, tt.more), Flags: &pflag.FlagSet{}}
			all, err := Load(in, Everything)
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}

			require.NoError(t, err)
			require.Equal(t, []string{"orders", "payments"}, []string{all[0].Broker.Queue, all[1].Broker.Queue})
			require.Equal(t, []int{2, 16}, []int{all[0].Worker.Concurrency, all[1].Worker.Concurrency})
			require.Equal(t, []string{"", "payments"},
				[]string{all[0].Worker.Admission.Consumer, all[1].Worker.Admission.Consumer})
		})
	}
}
