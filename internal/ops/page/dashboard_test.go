package page_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/pagetest"
	"github.com/orderworker/orderworker/internal/ops/page"
)

// attribute returns the first attribute value in body that starts with prefix.
func attribute(t *testing.T, body, prefix string) string {
	t.Helper()
	found := regexp.MustCompile(`="(` + regexp.QuoteMeta(prefix) + `[^"]*)"`).FindStringSubmatch(body)
	require.NotNil(t, found, "no %s in %s", prefix, body)
	return html.UnescapeString(found[1])
}

func TestDashboard_ShowsPendingWorkWithActions(t *testing.T) {
	outbox := &pagetest.Outbox{}
	v := pagetest.StartWithPendingWork(t, outbox).Visit()
	form := url.Values{"token": {v.Token("/")}, "why": {"ticket 1"}}

	_, body := v.Get("/dashboard")
	for _, want := range []string{
		"under an hour", "invoices is disabled", `/messages/6">Resolve the claim`, "1 message waiting",
		"Resolve dead letter 7",
	} {
		require.Contains(t, body, want)
	}

	v.Do(http.MethodPost, attribute(t, body, "/outbox/send"), form, nil)
	require.Equal(t, "sent 1001", outbox.Last.Load())

	v.Do(http.MethodPost, attribute(t, body, "/outbox/discard"), form, nil)
	_, body = v.Get("/history")
	v.Do(http.MethodPost, attribute(t, body, "/outbox/restore"), form, nil)
	require.Equal(t, "restored messages", outbox.Last.Load())

	_, body = v.Get("/messages/6")
	require.Contains(t, body, "1010~part.charge for step")
}

func TestLookup_ExplainsEachState(t *testing.T) {
	v := pagetest.StartWithPendingWork(t, &pagetest.Outbox{}).Visit()

	for key, want := range map[string]string{
		"1002":   `verdict neutral">committed`, // it also has a conflict
		"+1003+": "verdict never-applied",
		"1010":   "verdict claim-in-doubt",
		"1012":   "is stopped until dead letter 7 is resolved",
		"other":  "Nothing was found in the store",
	} {
		_, body := v.Get("/lookup?key=" + key)
		require.Contains(t, body, want)
	}
}

func TestSources_HaveSeparatePages(t *testing.T) {
	var payments page.Source
	other := pagetest.Start(t, func(o *page.Options) { payments = o.Sources[0] })
	other.DeadLetter("Declined", pagetest.Message("pay-1", `{"a":1}`, nil))

	w := pagetest.Start(t, func(o *page.Options) {
		o.Sources[0].Name = "orders"
		payments.Name = "payments"
		o.Sources = append(o.Sources, payments)
	})

	w.SeedVerdicts()
	v := w.Visit()

	_, body := v.Get("/lookup?key=pay-1")
	path := attribute(t, body, "/sources/payments/messages/")
	_, body = v.Do(http.MethodPost, path+"/reprocess", url.Values{"token": {v.Token(path)}, "why": {"x"}}, nil)
	require.Contains(t, body, "Done.")
	require.Zero(t, other.Dead())
	require.Equal(t, 5, w.Dead())

	for _, path := range []string{"/", "/sources/orders/", "/sources/orders/messages/4", "/sources/payments/history"} {
		status, body := v.Get(path)
		require.Equal(t, http.StatusOK, status)
		require.NotRegexp(t, `="/(messages|history|archive|plans|overview|\?|")`, body, "a link lacks its source")
	}
}
