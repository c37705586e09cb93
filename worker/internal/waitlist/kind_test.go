package waitlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFailingKind_OutlastsSuccessesAfterASlowFailure(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		began := l.Now()
		time.Sleep(time.Minute)
		n := failure(l, 1, Outage)
		n.Dependency = "payments"
		l.Failed(n)
		l.KindFailed("pay", n, began)
		require.False(t, l.LikelyToFail("ship", Note{}))

		time.Sleep(time.Minute)
		l.KindCommitted("pay", l.Now())
		require.True(t, l.LikelyToFail("pay", Note{}))

		time.Sleep(2 * time.Minute)
		l.KindCommitted("pay", l.Now())
		require.False(t, l.LikelyToFail("pay", Note{}))
		require.True(t, l.LikelyToFail("pay", n), "the message itself still waits for the dependency")

		l.KindFailed("pay", n, began)
		for range healthyCommits {
			require.True(t, l.LikelyToFail("pay", Note{}))
			l.KindCommitted("pay", began)
		}
		require.False(t, l.LikelyToFail("pay", Note{}))

		l.KindFailed("pay", n, began)
		l.Succeeded(Scope{Dependency: "payments"}, l.Now())
		require.False(t, l.LikelyToFail("pay", n))
	})
}
