package browser

import (
	"bufio"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/incident"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/worker/app"
)

// browseShop serves the web UI of the corrected program, and opens its list.
func browseShop(t *testing.T, s *incident.Shop) *browser {
	output, stdout := io.Pipe()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		defer stdout.Close()
		app.Run(t.Context(), s.Good(), app.Process{
			Args:    []string{"deadletter", "serve", "--write", "--address", "127.0.0.1:0", "--actor", "ann"},
			Environ: append(s.Services.Environ(), s.Settings...),
			Stdin:   strings.NewReader(""),
			Stdout:  stdout,
			Stderr:  t.Output(),
		})
	})

	var link []string
	for lines := bufio.NewScanner(output); link == nil && lines.Scan(); {
		link = regexp.MustCompile(`sign-in link: (http://[^/]+)(.*)`).FindStringSubmatch(lines.Text())
	}
	require.NotNil(t, link)
	running.Go(func() { _, _ = io.Copy(io.Discard, output) })

	b := launch(t, link[1])
	b.open(link[2])
	b.open("/")
	return b
}

// previewAll makes a plan for everything that the list's filter selects.
func (b *browser) previewAll(action string) {
	b.fill("#scope", "all")
	b.fill("#action", action)
	b.follow("#plan button")
	b.run(chromedp.WaitVisible(chromedp.CSS("#why")))
}

func (b *browser) applyPlan() {
	b.fill("#why", "incident")
	b.fill("#rate", "1000")
	b.run(chromedp.Click(chromedp.CSS(`input[name="confirm"]`)))
	b.follow(`section[aria-labelledby="apply"] button`)
	b.run(chromedp.WaitNotPresent(chromedp.CSS(`form[action$="/stop"]`)))
}

func TestInABrowser_DiscardAReplay(t *testing.T) {
	simulation.Long(t)
	s := incident.Start(t, incident.Setup{Postgres: true})
	conflicts := s.Replay(100, 4)
	b := browseShop(t, s)

	b.follow(`#by-difference a[href$="total"]`)
	require.Equal(t, 4, strings.Count(b.text("#rows"), "-Placed"))
	b.inspect("conflicts")

	b.follow(`#by-difference a[href$="sentAt"]`)
	b.run(chromedp.Click(chromedp.CSS(`#plan input[name="acknowledged"]`)))
	b.previewAll("discard")
	require.Regexp(t, `96\s+/sentAt\s`, b.text(`section[aria-labelledby="discarded"]`))
	b.inspect("plan")

	b.applyPlan()
	require.ElementsMatch(t, conflicts, s.Remaining())
	b.requireNoProblems()
}

func TestInABrowser_RepairABadRelease(t *testing.T) {
	simulation.Long(t)
	s := incident.Start(t, incident.Setup{Sessions: true})
	statuses := s.BadRelease(40)
	b := browseShop(t, s)
	require.Contains(t, b.text("#rows"), "overtaken")
	b.screenshotTop("bad-release", 900)

	b.previewAll("reprocess")
	require.Contains(t, b.text(`[role="alert"]`), "20 overtaken dead letters")
	b.inspect("warning")

	b.open("/?session=A1")
	require.Equal(t, 2, strings.Count(b.text("#rows"), incident.Reason))

	b.open("/")
	b.fill("#overtaken", "no")
	b.follow(".filter button")
	b.previewAll("reprocess")
	require.Regexp(t, `20\s+yes.*\s+not in the plan`, b.text(`section[aria-labelledby="order"]`))
	b.inspect("plan")

	b.applyPlan()
	require.Equal(t, statuses, s.Statuses())
	require.Len(t, s.Remaining(), 20)
	b.requireNoProblems()
}
