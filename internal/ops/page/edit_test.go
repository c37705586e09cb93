package page_test

import (
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/pagetest"
)

func TestEdit_AppliesOnlyThePreviewedChange(t *testing.T) {
	w := pagetest.Start(t, nil)
	w.SeedVerdicts()
	v := w.Visit()
	form := url.Values{"token": {v.Token("/")}, "why": {"x"}, "body": {`{"amount":41}`}}
	submit := func() string {
		_, body := v.Do(http.MethodPost, "/messages/4/edit", form, nil)
		if digest := regexp.MustCompile(`name="apply" value="(\w+)"`).FindStringSubmatch(body); digest != nil {
			form.Set("apply", digest[1])
		}
		return body
	}

	require.Contains(t, submit(), "an edit never overwrites")
	require.False(t, form.Has("apply"), "no button that can only fail")

	form.Set("message-id", "1002-b")
	require.Contains(t, submit(), "such as a second order")

	form.Set("acknowledged", "yes")
	form.Set("body", `{"amount":42}`)
	require.Contains(t, submit(), "changed after the preview")
	require.Zero(t, w.Mem.Creations("1002-b"))

	require.Contains(t, submit(), "Done.")
	require.Equal(t, 1, w.Mem.Creations("1002-b"))
	require.Equal(t, 4, w.Dead())

	_, body := v.Get("/lookup?key=1002")
	require.Contains(t, body, "The corrected message is 1002-b")
}

func TestPages_NeverContainRawControlCharacters(t *testing.T) {
	const text = "a\x1b\u202e</textarea><b>"
	w := pagetest.Start(t, nil)
	w.DeadLetter(text, pagetest.Message(text, text, nil))
	v := w.Visit()

	escaped := url.QueryEscape(text)
	for _, path := range []string{
		"/", "/?reason=" + escaped + "&text=" + escaped, "/dashboard", "/lookup?key=" + escaped, "/messages/1",
		"/messages/1/edit",
		"/history?message-id=" + escaped,
	} {
		status, body := v.Get(path)
		require.Equal(t, http.StatusOK, status, path)
		require.NotRegexp(t, "\x1b|\u202e|<b>", body, path)
	}

	_, body := v.Get("/")
	_, body = v.Get("/?reason=" + url.QueryEscape(attribute(t, body, `a\x1b`)))
	require.Equal(t, "1", listed(body), "the escaped option still selects its messages")
}

func TestMessage_LaterVersionHasAWarningCheckbox(t *testing.T) {
	w := pagetest.Start(t, nil)
	w.DeadLetter("Timeout", pagetest.Message("k", `{"v":1}`, nil), pagetest.Message("k", `{"v":2}`, nil))

	_, body := w.Visit().Get("/messages/2")
	offer := regexp.MustCompile(`(?s)id="offer-reprocess".*?</details>`).FindString(body)
	require.Contains(t, offer, "1 earlier dead letter with")
	require.Contains(t, offer, `name="acknowledged"`)
}

func TestRoutes_LettersAliasesWork(t *testing.T) {
	w := pagetest.Start(t, nil)
	w.SeedVerdicts()
	v := w.Visit()

	for _, path := range []string{"/letters.csv", "/letters/2", "/letters/2/export"} {
		_, body := v.Get(path)
		require.Contains(t, body, "1003")
	}

	v.Do(http.MethodPost, "/letters/2/reprocess", url.Values{"token": {v.Token("/")}, "why": {"x"}}, nil)
	require.Equal(t, 1, w.Mem.Creations("1003"))
}

func TestArchive_ShowsLaterCorrection(t *testing.T) {
	w := pagetest.Start(t, nil)
	w.SeedVerdicts()
	v := w.Visit()
	form := url.Values{"token": {v.Token("/")}, "why": {"x"}, "acknowledged": {"yes"}}
	_, body := v.Do(http.MethodPost, "/messages/2/discard", form, nil)
	require.Equal(t, 4, w.Dead(), body)

	archive := "/archive/" + w.Journal.All()[0].Archive
	_, body = v.Get(archive)
	require.NotContains(t, body, "second set of records")

	form.Set("body", `{"amount":41}`)
	form.Set("message-id", "1003-b")
	_, body = v.Do(http.MethodPost, archive+"/edit", form, nil)
	form.Set("apply", regexp.MustCompile(`name="apply" value="(\w+)"`).FindStringSubmatch(body)[1])
	v.Do(http.MethodPost, archive+"/edit", form, nil)
	require.Equal(t, 1, w.Mem.Creations("1003-b"))

	_, body = v.Get(archive)
	require.Contains(t, body, `<span class="verdict replaced">`)
	require.Contains(t, body, "second set of records")
}

func TestMessage_AcceptsOnlyTheCorrectionThatItShowed(t *testing.T) {
	w := pagetest.Start(t, nil)
	w.DeadLetter("Timeout", pagetest.Message("k", `{"v":1}`, nil), pagetest.Message("k", `{"v":1}`, nil))
	v := w.Visit()

	_, body := v.Get("/messages/2")
	require.NotContains(t, body, `name="again"`)

	form := url.Values{"token": {v.Token("/")}, "why": {"x"}, "acknowledged": {"yes"}}
	form.Set("body", `{"v":1}`)
	form.Set("message-id", "moved")
	_, body = v.Do(http.MethodPost, "/messages/1/edit", form, nil)
	form.Set("apply", regexp.MustCompile(`name="apply" value="(\w+)"`).FindStringSubmatch(body)[1])
	v.Do(http.MethodPost, "/messages/1/edit", form, nil)
	require.Equal(t, 1, w.Mem.Creations("moved"))

	_, body = v.Do(http.MethodPost, "/messages/2/reprocess", form, nil)
	require.Contains(t, body, "already corrected")
	require.Zero(t, w.Mem.Creations("k"))

	_, body = v.Get("/messages/2")
	require.Contains(t, body, `name="again"`)

	form.Set("again", "yes")
	v.Do(http.MethodPost, "/messages/2/reprocess", form, nil)
	require.Equal(t, 1, w.Mem.Creations("k"))
}
