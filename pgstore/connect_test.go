package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
)

type credentialFunc func(policy.TokenRequestOptions) (string, error)

func (f credentialFunc) GetToken(_ context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := f(o)
	return azcore.AccessToken{Token: token}, err
}

func TestCredential_SuppliesPasswordOfEachConnection(t *testing.T) {
	t.Parallel()
	b, _ := bankOnOwnServer(t)

	u, err := url.Parse(b.url)
	require.NoError(t, err)
	password, _ := u.User.Password()
	u.User = url.User(u.User.Username())

	var failure atomic.Pointer[error]
	store := b.open(u.String(), func(o *pgstore.Options) {
		o.Credential = credentialFunc(func(o policy.TokenRequestOptions) (string, error) {
			require.Equal(t, []string{"https://ossrdbms-aad.database.windows.net/.default"}, o.Scopes)
			return password, *failure.Load()
		})
	})

	failure.Store(new(errors.New("no identity")))
	require.ErrorContains(t, store.Ready(t.Context()), "az login")

	failure.Store(new(error))
	require.NoError(t, store.Ready(t.Context()))
}

func TestCredential_RequiresVerifiedTLS(t *testing.T) {
	t.Parallel()

	// Opening does not connect, and the store is closed before it would.
	o := pgstore.Options{Credential: credentialFunc(nil)}
	for _, mode := range []string{"allow", "prefer", "require", "verify-ca", "verify-full"} {
		o.URL = pgstore.URL("postgres://worker@db.invalid/shop?sslmode=" + mode)
		o.Configure = func(c *pgxpool.Config) {
			require.False(t, c.ConnConfig.TLSConfig.InsecureSkipVerify, mode)
			require.Equal(t, "db.invalid", c.ConnConfig.TLSConfig.ServerName, mode)
			require.Empty(t, c.ConnConfig.Fallbacks, mode)
		}

		store, err := pgstore.Open(t.Context(), o)
		require.NoError(t, err)
		require.Equal(t, "db.invalid/shop/orderworker", store.Location())
		require.NoError(t, store.Close())
	}

	o.URL = "postgres://worker@db.invalid/shop?sslmode=disable"
	require.ErrorContains(t, o.Validate(), "sslmode=verify-full")
}

func TestOptions_ReportEveryErrorWithoutPassword(t *testing.T) {
	t.Parallel()

	o := pgstore.Options{URL: "postgres://u:hunter2@db:port/x", Schema: "My", MaxConns: 1, Isolation: "x", InboxRecordTTL: -1}
	err := o.Validate()
	for _, problem := range []string{"connection string", "schema", "connection limit", "isolation level", "time to live"} {
		require.ErrorContains(t, err, problem)
	}
	require.NotContains(t, fmt.Sprintf("%v %+v %#v", err, o, o), "hunter2")
}
