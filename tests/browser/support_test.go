package browser

import (
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/pagetest"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
)

// atEachWidth runs a scenario in a desktop and in a phone viewport.
func atEachWidth(t *testing.T, scenario func(t *testing.T, w *pagetest.Fixture, b *browser)) {
	for name, width := range map[string]int64{"desktop": 1360, "phone": 390} {
		t.Run(name, func(t *testing.T) {
			w, _ := pagetest.StartBehindProxy(t)
			w.SeedVerdicts()
			w.Entry = "/login?role=Operator"

			b := browse(w)
			b.run(chromedp.EmulateViewport(width, 760))
			scenario(t, w, b)
		})
	}
}

// inspect checks the page's layout and contrast, and takes a screenshot.
func (b *browser) inspect(name string) {
	b.t.Helper()
	b.screenshot(filepath.Base(b.t.Name()) + "-" + name)
	require.Empty(b.t, b.overflowing(), name)

	b.contrast()
}

func (b *browser) fill(selector, text string) {
	b.t.Helper()
	b.run(chromedp.SetValue(chromedp.CSS(selector), text))
}

func (b *browser) lookUp(key string) string {
	b.t.Helper()
	b.fill("#key", key)
	b.follow(`form[action="/lookup"] button`)
	return b.text("main h2")
}

func TestInABrowser_LookUpEditDiscardAndRestore(t *testing.T) {
	atEachWidth(t, func(t *testing.T, w *pagetest.Fixture, b *browser) {
		require.Equal(t, "orders Never applied", b.lookUp("1003"))
		b.follow(`.timeline a[href="/messages/2"]`)

		b.run(chromedp.Click(chromedp.CSS("#offer-edit summary")))
		b.follow("#offer-edit a")
		b.fill("#body", `{"orderId":"1003","amount":15}`)
		b.follow("#show-changes")
		require.Regexp(t, `(?s)/amount.*12\.5.*15`, b.text("#preview"))

		b.inspect("edit")

		b.fill("#why", "ticket 12")
		b.follow(`button[name="apply"]`)
		require.Equal(t, 4, w.Dead())
		require.Equal(t, "orders Committed", b.lookUp("1003"))
		b.run(chromedp.Click(chromedp.CSS("section summary")))
		require.Contains(t, b.text("pre"), `"amount": 15`)

		b.open("/messages/3")
		b.run(chromedp.Click(chromedp.CSS("#offer-discard summary")))
		b.fill("#why-discard", "ticket 13: test order")
		b.run(chromedp.Click(chromedp.CSS(`#offer-discard [name="acknowledged"]`)))
		b.follow("#offer-discard button")
		require.Equal(t, "orders Discarded", b.lookUp("1004"))
		require.Contains(t, b.text(".timeline"), `Operator@example.org: "ticket 13: test order"`)

		b.follow(`nav a[href="/history"]`)
		b.inspect("history")
		b.follow(`tbody tr:first-child a[href^="/archive/"]`)
		b.inspect("archive")
		b.fill("#why-reprocess", "ticket 14: the order was real")
		b.follow("#offer-reprocess button")
		require.Equal(t, 1, w.Mem.Creations("1004"))
		require.Equal(t, "orders Committed", b.lookUp("1004"))

		b.inspect("lookup")
		b.requireNoProblems()
	})
}

func TestInABrowser_ReaderIsDeniedAWrite(t *testing.T) {
	simulation.Long(t)
	atEachWidth(t, func(t *testing.T, w *pagetest.Fixture, b *browser) {
		// The operator role is withdrawn while a valid form is open.
		b.open("/messages/2")
		b.run(chromedp.Evaluate[chromedp.Void](`document.cookie = "role=Reader; path=/"`))
		b.fill("#why-reprocess", "ticket 15")
		b.follow("#offer-reprocess button")

		require.Contains(t, b.text(`[role="alert"]`), "Actions require the DeadLetter.Operator role")
		require.Equal(t, 5, w.Dead())
		require.Empty(t, w.Journal.All())
		b.inspect("denied")

		b.open("/messages/2")
		require.Contains(t, b.text("h1"), "1003")
		require.Zero(t, ask(b, chromedp.Evaluate[int](`document.querySelectorAll("form[method=post]").length`)))
	})
}

func TestInABrowser_OverviewFitsEachWidth(t *testing.T) {
	simulation.Long(t)
	w := pagetest.StartWithPendingWork(t, &pagetest.Outbox{})
	b := browse(w)
	b.open("/dashboard")

	for name, width := range map[string]int64{"desktop": 1360, "phone": 390} {
		b.run(chromedp.EmulateViewport(width, 760))
		b.screenshot(name + "-overview")
		require.Empty(t, b.overflowing())
		b.contrast()
	}
	b.requireNoProblems()
}
