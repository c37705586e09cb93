package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/giftcard"
)

// A listedRow is a row of a partition's list as a user sees it.
type listedRow struct {
	Name, State, Text string
	Green             bool
}

// readRows compares colours with the first row, which is a plain commit.
const readRows = `[...document.querySelectorAll(".history li")].map((row, _, all) => {
	const colour = r => getComputedStyle(r.querySelector(".verdict")).color
	return {
		Name: row.querySelector("a").innerText,
		State: row.querySelector(".verdict").innerText,
		Text: row.innerText,
		Green: colour(row) == colour(all.find(r => r.querySelector(".verdict.committed")) ?? row),
	}
})`

const hasGreen = `document.querySelector("main .verdict:is(.committed, .already-applied, .stale)") != null`

func TestInABrowser_OneSearchExplainsEachRedemption(t *testing.T) {
	shop := giftcard.New(t)
	shop.Redeem()
	b := launch(t, shop.Serve())

	for name, width := range map[string]int64{"desktop": 1360, "phone": 375} {
		b.run(chromedp.EmulateViewport(width, 760))
		b.open("/")
		b.lookUp("6001")
		b.inspect(name + "-partition")
		if name == "desktop" {
			b.screenshot("docs-partition")
		}

		var order []string
		rows := map[string]listedRow{}
		for _, row := range ask(b, chromedp.Evaluate[[]listedRow](readRows)) {
			order = append(order, row.Name+": "+row.State)
			rows[row.Name+": "+row.State] = row
			require.Equal(t, row.Name == "r1", row.Green, row.Text)
		}

		require.Len(t, order, 9)
		require.NotContains(t, b.text("main h2"), "Committed", "the card's own document is not a commit")
		for row, why := range map[string]string{
			"r1: Committed":                       "It was applied",
			"r2: Rejected":                        "the balance is 50.00",
			"r3: Conflict":                        "same key",
			"r4: Committed, follow-up waiting":    "Receipt has not been sent",
			"Receipt, sent by r4: Outbox pending": "mail",
			"r5: Claim in doubt":                  `step "payout"`,
			"r6: Committed, follow-up failed":     "AwardPoints",
			"AwardPoints, sent by r6: Rejected":   "no loyalty account",
		} {
			require.Contains(t, rows[row].Text, why, "%s in %q", row, order)
		}

		b.follow(`.history a[href="/messages/2"]`)
		require.Contains(t, b.text("main"), "InsufficientFunds")

		for key, want := range map[string]string{
			"r1": "cards Committed",
			"r2": "cards Rejected",
			"r3": "cards Committed Conflict",
			"r4": "cards Committed, follow-up waiting",
			"r5": "cards Claim in doubt",
		} {
			require.Equal(t, want, b.lookUp(key))
			require.Equal(t, key == "r1", ask(b, chromedp.Evaluate[bool](hasGreen)), key)
			require.Empty(t, b.overflowing(), key)
			b.screenshot(name + "-" + key)
		}

		// The link to a row must not narrow the next search.
		b.lookUp("6001")
		b.follow(".history a")
		b.lookUp("6010")
		require.Contains(t, b.text(".history"), "the card was never issued")
		require.NotContains(t, b.text("main"), "Nothing was found")

		b.lookUp("card-6010")
		b.inspect(name + "-document")
		require.Contains(t, b.text(".history"), "the card was never issued")
		require.NotContains(t, b.text("main"), "Committed")

		b.lookUp("bank")
		b.screenshot(name + "-nothing")
		b.follow(`main a[href="/?text=bank"]`)
		require.Contains(t, b.text("tbody"), "r5")
	}
	b.requireNoProblems()
}
