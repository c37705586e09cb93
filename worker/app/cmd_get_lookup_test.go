package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/page"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/identity"
)

// A boxOffice is a program whose requests and messages are partitioned by show.
type boxOffice struct {
	t        *testing.T
	env      *testenv.Env
	program  Program
	settings map[string]string
	review   *reviewClients
	request  func(string, url.Values) string
}

func openBoxOffice(t *testing.T, o testenv.Options, partition string, settings ...string) *boxOffice {
	t.Helper()
	b := &boxOffice{t: t}
	b.env, b.settings = serve(t, o)
	for _, pair := range settings {
		name, value, _ := strings.Cut(pair, "=")
		b.settings[name] = value
	}

	b.program = Program{
		Name:         "tickets",
		Changes:      true,
		Partition:    admission.MustParsePartitionSource(partition),
		Destinations: []string{"orders"},
		Handler: worker.Route(worker.BySubject, map[string]worker.Handler{
			"Paid": worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
				return worker.Apply(worker.Upsert("last", []byte(`{}`))), nil
			}),
		}, worker.RejectUnknown),
	}.withDefaults()

	b.review, b.request = openUI(t, b.program, b.settings)
	return b
}

// book commits a request that stores a booking and schedules a message.
func (b *boxOffice) book(caller, key, body string) {
	b.t.Helper()
	reserve := func(_ context.Context, m worker.Message) (worker.Effects, error) {
		expire := worker.Outgoing{Name: "Expire", To: "orders", Body: m.Body, ScheduledAt: time.Now().Add(time.Hour)}
		return worker.Apply(worker.Upsert(fmt.Sprint("booking-", len(key)), []byte(`{"seats":2}`))).
			Send(expire), nil
	}

	request := worker.Request{Caller: caller, Key: key, Operation: "POST /bookings", Body: []byte(body)}
	committer, err := worker.NewCommitter(b.review.config.workerConfig(noopTelemetry()), b.review.store)
	require.NoError(b.t, err)
	defer committer.Close()

	_, err = committer.Commit(b.t.Context(), request, worker.HandlerFunc(reserve))
	require.NoError(b.t, err)
}

func (b *boxOffice) pay(id, body string) {
	b.t.Helper()
	result := b.process(id, body)
	require.True(b.t, result.Committed(), result)
}

func (b *boxOffice) process(id, body string) worker.Result {
	b.t.Helper()
	line, err := json.Marshal(map[string]any{"message_id": id, "subject": "Paid", "body": json.RawMessage(body)})
	require.NoError(b.t, err)
	m, err := queue.ImportLine(line)
	require.NoError(b.t, err)

	return b.review.pipeline.Process(b.t.Context(), m.Received())
}

func (b *boxOffice) get(args ...string) (code int, output string) {
	var out strings.Builder
	code = Run(b.t.Context(), b.program, Process{
		Args: append([]string{"get"}, args...), Environ: environOf(b.settings), Stdout: &out, Stderr: &out,
	})
	return code, out.String()
}

func (b *boxOffice) found(args ...string) (found getOutput) {
	b.t.Helper()
	code, output := b.get(append([]string{"-o=json"}, args...)...)
	require.Equal(b.t, cli.ExitOK, code, "%q: %s", args, output)
	require.NoError(b.t, json.Unmarshal([]byte(output), &found), output)
	return found
}

func (b *boxOffice) lookUp(value string) string {
	return b.request("/lookup?key="+url.QueryEscape(value), nil)
}

func TestGet_AcceptsEveryPrintedID(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show", "WORKER_CONSUMER=eu")
	long := strings.Repeat("é", 100)
	b.book("web", "k 1", `{"show":"Tosca 1"}`)
	b.book("psp", long, `{"show":"Tosca 1"}`)
	b.pay("m/1", `{"show":"Tosca 1"}`)

	const request, message = "~for.eu.~event.request:web.k~201", "~for.eu.m~2F1"
	digest := identity.Key{Consumer: "eu", Kind: identity.CloudEvent, Source: "request:psp", Value: long}.DocumentID()

	for value, want := range map[string]string{
		"k 1":                                  request,
		request:                                request,
		" \"" + request + "\",\n":              request,
		"“k 1”":                                request,
		`cloudevent(request:web "k 1") for eu`: request,
		`"cloudevent(request:web \"k 1\") for eu"`: request,
		"request k 1 from web":                     request,
		request + " in the partition Tosca~201":    request,
		request + "~part.inbox-record":             request,
		request + "~part.outbox":                   request,
		request + "~in.Tosca~7E201~part.charge":    request, // an idempotency key
		"Expire, sent by request k 1 from web":     request,
		digest:                                     digest,
		"m/1":                                      message,
		"`m/1 for eu`":                             message,
		message:                                    message,
	} {
		require.Equal(t, want, b.found("--scan-limit=0", "--", value).DocumentID, value)
	}

	require.Contains(t, b.lookUp(" '"+request+"~part.outbox' "), "Stored as "+request)
	require.Equal(t, "request k 1 from web", b.found("k 1", "--caller=web").Readable)
	require.Equal(t, digest, b.found(long, "--partition-value=Tosca 1").DocumentID)
	require.Contains(t, b.request("/lookup?key=k+1&caller=web", nil), "What happened to request k 1 from web?")
	require.Contains(t, b.lookUp("booking-3"), "All messages and requests in Tosca 1", "the handler's own document")

	for _, args := range [][]string{{"booking-3"}, {"booking-3", "--partition-value=Tosca 1"}} {
		code, output := b.get(args...)
		require.Equal(t, cli.ExitAbsent, code, "no record has this ID")
		require.Regexp(t, `(?s)^document +booking-3\npartition +Tosca 1\n.*request k 1 from web.*m/1`, output)
	}

	for _, args := range [][]string{
		{"k 1", "--caller=psp"}, {"k 1", "--partition-value=Aida"}, {request, "--kind=string"}, {"k~201"},
	} {
		code, output := b.get(args...)
		require.Equal(t, cli.ExitAbsent, code, "%q: %s", args, output)
		require.NotContains(t, output, "incomplete")
	}

	require.Contains(t, b.lookUp("~for.us.m~2F1"), "belongs to another consumer, us")
	require.Contains(t, b.lookUp(strings.Repeat("x", 9000)), "no ID has more than")
}

func TestGet_PrefersAKeyToAnIDThatItResembles(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show")

	keys := []string{"a b", "a~20b", `"a b"`, " a b", "a~20b~part.outbox", "ulong(7)", "request k from web"}
	b.book("web", "k", `{"show":"A"}`)
	for _, key := range keys {
		b.pay(key, `{"show":"A"}`)
	}

	for _, key := range keys {
		id := identity.Text(key).DocumentID()
		require.Equal(t, id, b.found("--scan-limit=0", "--", key).DocumentID)
		require.Contains(t, b.request("/lookup?id="+url.QueryEscape(id), nil), "Stored as "+id+" in")
	}
}

func TestGet_FindsAHashedMessageIDOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show")
	key := strings.Repeat("k", 120)
	b.book("web", key, `{"show":"A"}`)

	record := b.found(key).DocumentID
	id := identity.OutgoingMessageID(identity.Scope(record, "A"), "Expire")
	require.Contains(t, id, "sha256")

	code, output := b.get(id)
	require.Equal(t, cli.ExitAbsent, code)
	require.Regexp(t, `scheduled +Message \d+ is scheduled for 2`, output)
	require.Contains(t, b.lookUp(id), "scheduled, due in 59 minutes")

	_, output = b.get(id, "--scan-limit=0")
	require.Contains(t, output, "the partition value of its sender")

	found := b.found(id, "--scan-limit=0", "--partition-value=A")
	require.Equal(t, record, found.DocumentID)
	require.Contains(t, found.Note, `"Expire"`)
}

func TestGet_ListsAPartitionInPages(t *testing.T) {
	t.Parallel()
	spec := cosmosdb.ContainerSpec{ID: "orders", PartitionKey: []string{"/tenant", "/show"}, DefaultTTL: -1}
	b := openBoxOffice(t, testenv.Options{ContainerSpec: &spec}, "string:body:/tenant,verbatim:body:/show")

	const body, partition = `{"tenant":"<b>","show":7}`, `["<b>",7]`
	b.book("web", "k1", body)
	b.pay("other", `{"tenant":"<b>","show":8}`)
	for n := range timeline.DefaultListLimit {
		b.pay(fmt.Sprint("m", n), body)
	}

	for _, value := range []string{partition, ` [ "<b>", 7 ] `, "<b>/7", "<b>, 7"} {
		require.Equal(t, partition, b.found("--scan-limit=0", "--", value).Listing.Partition, value)
	}

	_, output := b.get("--partition-value", partition, "--limit=2")
	require.Regexp(t, `request k1 from web +POST /bookings +committed\n`+
		`.* Expire, sent by request k1 from web +- +scheduled\n.*\n.* m0 +Paid +committed`, output)

	after := regexp.MustCompile(`Next page: .* (--after=\S+) --limit=2\n`).FindStringSubmatch(output)
	require.NotNil(t, after, output)
	next := strings.ReplaceAll(after[1], "'", "")
	require.Equal(t, "m1", b.found("--partition-value", partition, next).Listing.Rows[0].Readable)
	require.Equal(t, "m49", b.found("--partition-value", partition, "--newest-first").Listing.Rows[0].Readable)

	follow := func(page, link string) string {
		found := regexp.MustCompile(`href="([^"]+)"[^>]*>` + link + `<`).FindStringSubmatch(page)
		require.NotNil(t, found, page)
		return b.request(html.UnescapeString(found[1]), nil)
	}

	first := b.lookUp("<b>/7")
	require.NotContains(t, first, "<b>")
	require.NotContains(t, first, "Nothing was found")
	require.NotContains(t, first, ">m49<")
	require.Contains(t, follow(first, "request k1 from web"), "verdict committed")
	require.Contains(t, follow(follow(first, "Next page"), "m49"), "Stored as m49")

	for want, args := range map[int][]string{
		cli.ExitAbsent: {"--partition-value=<b>/9"}, cli.ExitUsage: {"--partition-value=<b>"},
	} {
		code, output := b.get(args...)
		require.Equal(t, want, code, output)
	}
	require.Contains(t, b.request("/lookup?partition=a/1&after=x", nil), "could not be listed")
}

func TestGet_IgnoresTheManifestsOfOtherEntities(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "key", "WORKER_CONSUMER=billing")
	b.pay("c1", `{}`)
	delete(b.settings, "SERVICEBUS_CONNECTION_STRING")

	var errs []error
	for _, source := range []string{"plain", "other"} {
		config := b.review.config.workerConfig(noopTelemetry())
		config.Admission.Consumer = source
		config.Manifest.Source = source
		errs = append(errs, worker.MigrateManifest(t.Context(), config, b.review.store,
			worker.Migration{Actor: "test", Reason: "upgraded"}))
	}
	require.NoError(t, errors.Join(errs...))

	b.settings["SERVICEBUS_QUEUE"] = "invoices"
	require.Equal(t, "~for.billing.c1", b.found("c1").DocumentID)

	delete(b.settings, "WORKER_CONSUMER")
	code, output := b.get("c1")
	require.Equal(t, cli.ExitAbsent, code, output)
}

// unlistedStore is down for the listing of a partition.
type unlistedStore struct{ driver.Store }

func (unlistedStore) ListRecords(context.Context, worker.RecordQuery) (worker.RecordPage, error) {
	return worker.RecordPage{}, &worker.UnavailableError{Cause: errors.New("dial: connection refused")}
}

func TestLookup_OfAPartitionSaysOnceThatTheDatabaseIsDown(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show")

	source, err := b.review.pageSource()
	require.NoError(t, err)
	source.Tracer.Store = unlistedStore{b.review.store}
	ui, err := page.New(page.Options{
		Sources: []page.Source{source}, Hosts: []string{"example.com"}, Authenticate: page.TrustedProxy,
	})
	require.NoError(t, err)
	t.Cleanup(ui.Close)

	for _, query := range []string{"partition=Tosca", "key=Tosca"} {
		request := httptest.NewRequest(http.MethodGet, "/lookup?"+query, nil)
		request.Header.Set(page.NameHeader, "support")
		response := httptest.NewRecorder()
		ui.ServeHTTP(response, request)

		require.Equal(t, 1, strings.Count(response.Body.String(), "The database is down"), query)
		require.NotContains(t, response.Body.String(), "Nothing was found", query)
	}
}

func TestLookup_ShowsTheDocumentNamedAfterThePartition(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show", "WORKER_CONSUMER=eu")

	for _, c := range []struct{ show, partition, id string }{
		{"Tosca", "Tosca", "Tosca"},
		{"#9", "~239", "~239"},
		{"Don Carlo", "Don~20Carlo", "Don Carlo"},
	} {
		b.book("web", "k1", fmt.Sprintf(`{"show":%q}`, c.show))
		require.NoError(t, b.env.Account.Seed(b.env.Database, b.env.Container,
			fmt.Sprintf(`{"id":%q,"pk":%q,"hall":"<b>East"}`, c.id, c.partition)))

		code, output := b.get(c.show)
		require.Zero(t, code)
		require.Regexp(t, `(?s)content now .*East.*request k1`, output)

		shown := b.lookUp(c.show)
		require.Regexp(t, `(?s)What happened in .*East.*request k1`, shown)
		require.NotContains(t, shown, "<b>")
		require.NotContains(t, shown, "None needs attention", "the rows are not folded")
	}
}

func TestLookup_ShowsADocumentAboveItsNeighbours(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show", "WORKER_CONSUMER=eu")
	b.book("web", "k1", `{"show":"Tosca"}`)

	_, output := b.get("booking-2")
	require.Regexp(t, `content now +{.*"seats":2`, output)

	shown := html.UnescapeString(b.lookUp("booking-2"))
	require.Regexp(t, `(?s)What happened to booking-2\?.*"seats": 2.*may concern other documents.*request k1`, shown)

	// A worker's own documents may hold the messages of other consumers.
	for id, members := range map[string]string{
		"m7":             `"request":{"key":"m7","attempt":"a","body":"private"}`,
		"m8~part.outbox": `"messages":["private"]`,
		"~for.us.m9":     `"note":"private"`,
	} {
		require.NoError(t, b.env.Account.Seed(b.env.Database, b.env.Container,
			fmt.Sprintf(`{"id":%q,"pk":"Tosca",%s}`, id, members)))

		_, output = b.get(id)
		require.NotContains(t, output+b.lookUp(id), "private", id)
	}
}
