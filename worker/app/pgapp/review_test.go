package pgapp_test

import (
	"bufio"
	"bytes"
	"context"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

// withDeadLetters returns a fixture with a commit, its conflict as dead letter 2, and rejected
// orders as dead letters 3 and 4.
func withDeadLetters(t *testing.T, settings ...string) *fixture {
	t.Helper()
	f := migrated(t, settings...)
	f.deliver("m1", `{"id":"a","cents":5}`, "m1", `{"id":"a","cents":6}`,
		"m3", `{"id":"c","cents":30,"reject":true}`, "m4", `{"id":"d","cents":400,"reject":true}`)
	return f
}

// A browser uses the web UI of a fixture.
type browser struct {
	t      *testing.T
	base   string
	client *http.Client
}

// environ returns the settings with which a command reaches the fixture's broker and URL.
func (f *fixture) environ() []string {
	environ := []string{"POSTGRES_URL=" + f.url, "WORKER_ALLOW_KEYS=true"}
	for _, pair := range f.Services.Environ() {
		if strings.HasPrefix(pair, "SERVICEBUS_") {
			environ = append(environ, pair)
		}
	}
	return environ
}

// serve starts the web UI with actions, and signs in.
func (f *fixture) serve() *browser {
	ctx, cancel := context.WithCancel(f.t.Context())
	output, stdout := io.Pipe()
	environ := f.environ()

	done := make(chan struct{})
	go func() {
		defer close(done)
		defer stdout.Close()
		app.Run(ctx, f.program, app.Process{
			Args: []string{"deadletter", "serve", "--write", "--address", "127.0.0.1:0"}, Environ: environ,
			Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stdout,
		})
	}()
	f.t.Cleanup(func() {
		cancel()
		output.Close()
		<-done
	})

	var link []string
	for lines := bufio.NewScanner(output); link == nil; {
		require.True(f.t, lines.Scan(), "serve has ended")
		link = regexp.MustCompile(`sign-in link: (http://127[^/]+)(.*)`).FindStringSubmatch(lines.Text())
	}
	go func() { _, _ = io.Copy(io.Discard, output) }()

	jar, err := cookiejar.New(nil)
	require.NoError(f.t, err)
	b := &browser{t: f.t, base: link[1], client: &http.Client{Jar: jar}}
	b.get(link[2])
	return b
}

func (b *browser) get(path string) string { return b.do(http.MethodGet, path, nil) }

// submit sends the form of a page that posts to action, with its hidden fields and boxes checked.
// fields are further pairs of name and value.
func (b *browser) submit(page, action string, fields ...string) string {
	b.t.Helper()
	_, form, found := strings.Cut(b.get(page), `method="post" action="`+action+`"`)
	require.True(b.t, found, "%s has no form for %s", page, action)
	form, _, _ = strings.Cut(form, "</form>")

	values := url.Values{"why": {"checked"}}
	input := regexp.MustCompile(`type="(?:hidden|checkbox)"[^>]* name="([^"]+)"[^>]* value="([^"]*)"`)
	for _, m := range input.FindAllStringSubmatch(form, -1) {
		values.Set(m[1], html.UnescapeString(m[2]))
	}
	for i := 0; i < len(fields); i += 2 {
		values.Set(fields[i], fields[i+1])
	}
	return b.do(http.MethodPost, action, values)
}

func (b *browser) do(method, path string, form url.Values) string {
	b.t.Helper()
	request, err := http.NewRequestWithContext(b.t.Context(), method, b.base+path, strings.NewReader(form.Encode()))
	require.NoError(b.t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	response, err := b.client.Do(request)
	require.NoError(b.t, err)
	defer response.Body.Close()

	page, err := io.ReadAll(response.Body)
	require.NoError(b.t, err)
	require.Equal(b.t, http.StatusOK, response.StatusCode, "%s: %s", path, page)
	requireOwnWords(b.t, string(page))
	return string(page)
}

// Every command and page of a fixture is checked for the words of the other store.
func TestWording_SuitsPostgreSQL(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t)

	helped := 0
	var help func(path ...string)
	help = func(path ...string) {
		code, out := offline(t, billing(), nil, append(path, "--help")...)
		require.Zero(t, code)
		requireOwnWords(t, out)
		helped++

		for _, section := range regexp.MustCompile(`[Cc]ommands:\n((?:  .*\n)+)`).FindAllStringSubmatch(out, -1) {
			for line := range strings.Lines(section[1]) {
				help(append(path[:len(path):len(path)], strings.Fields(line)[0])...)
			}
		}
	}
	help()
	help("key") // hidden
	help("settings")
	require.Greater(t, helped, 30)

	for _, command := range []string{
		"check --peek 1", "check -o json", "get m1", "get m1 -o json", "manifest show", "manifest show -o json",
		"manifest migrate --key body:/id", "outbox list", "retries list", "deadletter list", "deadletter list -o json",
		"deadletter show 2", "deadletter show 2 -o json", "deadletter show 3", "deadletter export", "deadletter plan",
		"deadletter edit 2 --message-id m9 --dry-run --accept-warning", "deadletter log", "version",
	} {
		f.ok(strings.Fields(command)...)
	}
	require.Contains(t, f.run(4, "get", "nothing"), "there is no record")
	f.run(4, "get", "m3")

	get := f.serve().get
	for _, path := range []string{
		"/", "/overview", "/dashboard", "/history", "/messages.csv", "/messages/2", "/messages/3",
		"/lookup?key=m1", "/lookup?key=nothing",
	} {
		get(path)
	}
}

func TestWording_SuitsPostgreSQLInRareErrors(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_PARTITION=verbatim:body:/id")

	require.Contains(t, f.run(2, "key", "decode", "~~"), "not the record id of a key")
	require.Contains(t, f.run(4, "key", "decode", strings.TrimSpace(f.ok("key", "encode", strings.Repeat("k", 300)))),
		"get shows its key")

	f.exec(`INSERT INTO orderworker.inbox (id, consumer, message_id, written_at, released, record)
		VALUES ('~for.billing.foreign', '', '', now(), false, '{"format":1}')`)
	f.deliver("foreign", `{"id":"a"}`, "control", `{"id":"a\u0001"}`)

	dead := f.DeadLetters()
	for i, want := range []string{"use another schema", "control character"} {
		require.Contains(t, dead[i].Description, want)
		requireOwnWords(t, dead[i].Description)
		f.ok("deadletter", "show", strconv.Itoa(i+1))
	}

	f.exec(`UPDATE orderworker.manifest SET entry = '{}'`)
	require.Contains(t, f.run(1, "manifest", "show"), "was edited")
}

func TestWording_SuitsPostgreSQLInLibraryErrors(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, "")

	_, findErr := store.Find(t.Context(), "", "m")
	_, pendingErr := store.Pending(t.Context(), "", "m")
	for _, err := range []error{findErr, pendingErr} {
		require.ErrorIs(t, err, worker.ErrNotFound)
		requireOwnWords(t, err.Error())
	}

	p, err := worker.NewPipeline(worker.Config{}, store, billing().Handler)
	require.NoError(t, err)
	r := p.Process(t.Context(), &azservicebus.ReceivedMessage{MessageID: "\xff", Body: []byte(`{}`)})
	require.Contains(t, r.Detail, "not UTF-8")
	requireOwnWords(t, r.Detail)
}

func TestWording_SuitsPostgreSQLInLogs(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_LOG_LEVEL=debug")

	var log bytes.Buffer
	f.program.LogHandler = slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})
	f.deliver("m1", `{"id":"a"}`, "m1", `{"id":"a"}`, "m1", `{"id":"b"}`, "m2", `{"reject":true}`, "m3", `[`)

	require.Contains(t, log.String(), "first consumer manifest")
	requireOwnWords(t, log.String())
}

func TestConflict_WithoutBodiesNamesTheSetting(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t)

	const want = "set WORKER_KEEP_BODIES=true"
	shown := f.ok("deadletter", "show", "2")
	require.Contains(t, shown, want)
	require.NotContains(t, shown, "deadletter diff")
	require.NotRegexp(t, `[0-9a-f]{64}`, shown)
	require.Contains(t, f.run(4, "deadletter", "diff", "2"), want)
	require.Contains(t, f.serve().get("/messages/2"), want)
	require.Contains(t, f.DeadLetters()[0].Description, "WORKER_KEEP_BODIES")
	require.NotContains(t, f.ok("get", "m1", "-o=json"), "cents")
}

func TestConflict_WithBodiesShowsTheDifference(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t, "POSTGRES_KEEP_BODIES=true")

	require.Contains(t, f.run(3, "deadletter", "diff", "2"), "/cents\n    - 5\n    + 6")
	shown := f.ok("deadletter", "show", "2")
	require.NotContains(t, shown, "not kept")
	require.Contains(t, shown, "deadletter diff")
	require.Contains(t, f.ok("get", "m1", "-o=json"), `\"cents\":5`)

	get := f.serve().get
	require.Contains(t, get("/messages/2"), "Differences")
	require.Contains(t, get("/lookup?key=m1"), "Stored content")
}

func TestDeadletter_ActionsAreJournalled(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t)
	f.lenient.Store(true)
	dir := t.TempDir()
	act := func(args ...string) string {
		return f.ok(append(append([]string{"deadletter"}, args...), "--reason", "it's 100% \\ \x00 fine")...)
	}

	act("discard", "3", "--accept-warning", "--archive", filepath.Join(dir, "archive"))
	require.Contains(t, f.run(4, "get", "m3"), "discarded")
	act("restore", "3")
	act("import", filepath.Join(dir, "archive"), "--execute")
	require.Contains(t, f.run(1, "deadletter", "edit", "2", "--message-id", "m2", "--reason", "new"),
		"second set of records")
	act("edit", "2", "--message-id", "m2", "--accept-warning")
	act("resubmit", "4")
	f.deliver()

	require.Equal(t, 5+6+30+400, f.count("SELECT sum(cents) FROM invoices"))
	require.Empty(t, f.DeadLetters())
	require.Regexp(t, `(?s)resubmit.*edit.*restore.*discard`, f.ok("deadletter", "log"))
	require.Contains(t, f.serve().get("/history"), "Restore")
}

func TestWebUI_ActionsReachTheTables(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t)
	f.lenient.Store(true)
	b := f.serve()

	b.submit("/messages/3", "/messages/3/reprocess")
	require.Equal(t, 5+30, f.count("SELECT sum(cents) FROM invoices"))

	b.submit("/messages/2", "/messages/2/discard")
	b.submit("/messages/4", "/messages/4/resubmit")
	f.deliver()

	require.Equal(t, 5+30+400, f.count("SELECT sum(cents) FROM invoices"))
	require.Empty(t, f.DeadLetters())
	require.Regexp(t, `(?s)resubmit.*discard.*reprocess`, f.ok("deadletter", "log"))
}

func TestPlan_FitsOnlyItsSchema(t *testing.T) {
	t.Parallel()
	f := withDeadLetters(t)
	f.lenient.Store(true)
	f.ok("migrate", "--schema", "other")

	plan := filepath.Join(t.TempDir(), "plan")
	f.ok("deadletter", "plan", "--reason", "OnHold", "--file", plan)
	text, err := os.ReadFile(plan)
	require.NoError(t, err)
	requireOwnWords(t, string(text))

	apply := []string{"deadletter", "apply", plan, "--execute", "--reason", "fixed"}
	require.Contains(t, f.run(2, append(apply, "--schema", "other")...), `POSTGRES_SCHEMA=orderworker (now "other")`)
	require.Contains(t, migrated(t).run(2, apply...), "made with database=")

	f.ok(apply...)
	require.Equal(t, 5+30+400, f.count("SELECT sum(cents) FROM invoices"))
}

func TestGet_NeedsNoPartitionValue(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_PARTITION=body:/id")
	f.deliver("m1", `{"id":"a"}`, "m1", `{"id":"b"}`)

	out := f.ok("get", "m1")
	require.Equal(t, 1, strings.Count(out, "It was applied."), out)
	require.Contains(t, out, "committed; conflict")
	require.NotContains(t, out, "incomplete")
	require.Contains(t, f.ok("deadletter", "list"), "conflict")
}

func TestOutbox_ListsAndDiscards(t *testing.T) {
	t.Parallel()
	f := migrated(t, "WORKER_DESTINATIONS=missing")
	f.deliver("m1", `{"id":"a","to":"missing"}`)

	require.Contains(t, f.ok("outbox", "list"), "~for.billing.m1")
	require.Contains(t, f.ok("outbox", "show", "m1"), "Invoiced")
	require.Contains(t, f.ok("get", "m1"), "outbox-pending")
	require.Contains(t, f.serve().get("/dashboard"), "~for.billing.m1")
	require.Contains(t, f.run(1, "outbox", "send", "--execute", "--reason", "test"), "not sent")

	f.ok("outbox", "discard", "m1", "--execute", "--reason", "test")
	require.Contains(t, f.ok("outbox", "list"), "No messages are waiting")
	require.Equal(t, 1, f.count("SELECT count(*) FROM orderworker.archive"))
}
