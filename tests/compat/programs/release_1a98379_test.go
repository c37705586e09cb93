//go:build compat

package programs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

type call struct{ method, token, key, body string }

// serving notes the responses of an API. A problem's text may change, but not its code.
func serving(c worker.Config, handler func(*world) worker.Handler, calls ...call) func(*world) {
	return func(w *world) {
		api := workerhttp.API{Committer: w.committer(c), Authenticate: workerhttp.BearerToken("web", "secret")}
		h, mux := handler(w), http.NewServeMux()
		mux.Handle("POST /stores/{store}/orders", api.Commit(h))
		mux.Handle("GET /stores/{store}/orders", api.Read(h))

		for _, c := range calls {
			r := httptest.NewRequestWithContext(w.t.Context(), c.method, "/stores/s1/orders", strings.NewReader(c.body))
			r.Header.Set("Authorization", "Bearer "+c.token)
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Idempotency-Key", c.key)

			response := httptest.NewRecorder()
			mux.ServeHTTP(response, r)

			header, body := response.Header(), strings.TrimSpace(response.Body.String())
			var problem struct{ Code string }
			if header.Get("Content-Type") == "application/problem+json" && json.Unmarshal([]byte(body), &problem) == nil {
				body = problem.Code
			}
			w.note("responses", "%d %s replayed=%s location=%s retry=%t", response.Code, body,
				header.Get("Idempotent-Replayed"), header.Get("Location"), header.Get("Retry-After") != "")
		}
	}
}

func init() {
	post := call{http.MethodPost, "secret", `"k1"`, `{"n":1}`}
	always := func(h worker.HandlerFunc) func(*world) worker.Handler {
		return func(*world) worker.Handler { return h }
	}
	place := always(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		effects, _ := announce(ctx, m)
		return workerhttp.Respond(effects, http.StatusCreated, json.RawMessage(m.Body), "Location: /orders/1")
	})
	charging := func(script ...error) func(*world) worker.Handler {
		return func(w *world) worker.Handler { return &provider{w: w, script: script} }
	}
	plain, claimed := worker.Config{}, worker.Config{Claim: claiming(worker.Intervene, true).Claim}

	topics["http"] = map[string]func(*world){
		"repeat and reuse": serving(plain, place, post, post, call{http.MethodPost, "secret", `"k1"`, `{"n":2}`}),
		"invalid requests": serving(plain, place,
			call{http.MethodPost, "wrong", `"k1"`, `{}`},
			call{http.MethodPost, "secret", "", `{}`},
			call{http.MethodPost, "secret", `"k1"`, `{`}),
		"reject": serving(plain,
			always(returning(worker.Effects{}, workerhttp.Reject(http.StatusConflict, "SoldOut", "none left"))), post),
		"handler error": serving(plain, always(returning(worker.Effects{}, errors.New("broken"))), post),
		"read": serving(plain, always(func(_ context.Context, m worker.Message) (worker.Effects, error) {
			return workerhttp.Respond(worker.Effects{}, http.StatusOK, json.RawMessage(m.Body))
		}), call{http.MethodGet, "secret", "", ""}),
		"charge":        serving(claimed, charging(), post, post),
		"step fails":    serving(claimed, charging(errors.New("connection refused")), post, post),
		"step in doubt": serving(claimed, charging(worker.InDoubt(errors.New("no response"))), post, post),
	}
}

// A delivery is a request with the key k1, and the route that serves it.
type delivery struct {
	pattern, path, body string
	compare             func([]byte) []byte
}

// delivering notes the responses to deliveries, whose partition is the member "id".
func delivering(h worker.Handler, deliveries ...delivery) func(*world) {
	return func(w *world) {
		partition := admission.MustParsePartitionSource("body:/id")
		committer := w.committer(worker.Config{Admission: admission.Config{Partition: partition}})

		for _, d := range deliveries {
			api := workerhttp.API{
				Committer: committer, Authenticate: workerhttp.BearerToken("web", "secret"), Compare: d.compare,
			}
			method, _, _ := strings.Cut(d.pattern, " ")
			route, mux := api.Commit(h), http.NewServeMux()
			if method == http.MethodGet {
				route = api.Read(h)
			}
			mux.Handle(d.pattern, route)

			r := httptest.NewRequestWithContext(w.t.Context(), method, d.path, strings.NewReader(d.body))
			r.Header.Set("Authorization", "Bearer secret")
			r.Header.Set("Idempotency-Key", "k1")
			r.Header.Set("X-Event", "paid")

			response := httptest.NewRecorder()
			mux.ServeHTTP(response, r)
			w.note("responses", "%d replayed=%s", response.Code, response.Header().Get("Idempotent-Replayed"))
		}
	}
}

func init() {
	accept := func(context.Context, worker.Message) (worker.Effects, error) {
		return workerhttp.Respond(worker.Effects{}, http.StatusOK, "accepted")
	}
	plain := worker.HandlerFunc(accept)
	numbered := worker.Typed(func(ctx context.Context, m worker.Message, _ struct{ ID int64 }) (worker.Effects, error) {
		return accept(ctx, m)
	})
	routed := func(by worker.TypeSource) worker.Handler {
		return worker.Route(by, map[string]worker.Handler{"paid": plain}, worker.IgnoreUnknown)
	}
	hook := func(body string) delivery { return delivery{"POST /hook", "/hook", body, nil} }
	todo := func(id, body string) delivery { return delivery{"PUT /todos/{id}", "/todos/" + id, body, nil} }

	topics["routes"] = map[string]func(*world){
		"ignored type": delivering(routed(worker.ByBody("/type")), hook(`{"type":"ping"}`), hook(`{"type":"paid"}`)),
		"no type":      delivering(routed(worker.ByBody("/type")), hook(`{"id":"a"}`), hook(`{}`)),
		"header":       delivering(routed(worker.ByProperty("X-Event")), hook(`{"id":"a"}`)),
		"list":         delivering(plain, delivery{"GET /todos", "/todos", "", nil}),
		"integer":      delivering(numbered, todo("7", `{"id":7}`), todo("8", ""), todo("9", `{"id":1}`), todo("x", "")),
		"array":        delivering(plain, delivery{"POST /{id}", "/a", "[1]", bytes.Clone}),
		"renamed wildcard": delivering(plain,
			delivery{"POST /{id}/{line}", "/a/1", "", nil}, delivery{"POST /{id}/{item}", "/a/1", "", nil}),
		"changed comparison": delivering(plain, hook(`{"id":"a"}`),
			delivery{"POST /hook", "/hook", `{"id":"a"}`, bytes.Clone}, hook(`{"id":"a","n":1}`)),
	}
}

func init() {
	topics["step-errors"] = map[string]func(*world){
		"compare": func(w *world) {
			w.work(claiming(worker.TakeOver, true), worker.HandlerFunc(
				func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					_, err := worker.Once(ctx, m, "mail", func(context.Context) (int, error) {
						return 0, context.DeadlineExceeded
					})
					timedOut := err == context.DeadlineExceeded //nolint:errorlint // as programs do
					w.note("calls", "timed out: %t", timedOut)
					return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
				}))
			w.send("m1", "", `{}`)
		},
		"count": func(w *world) {
			p := &provider{w: w, script: []error{errors.New("refused")}}
			w.work(claiming(worker.TakeOver, true), worker.HandlerFunc(
				func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					failures := 0
					for _, name := range []string{"mail", "text", "push"} {
						_, err := worker.Once(ctx, m, name, func(context.Context) (string, error) {
							return p.charge(name)
						})
						if err != nil {
							failures++
						}
					}
					if failures > 0 {
						return worker.Effects{}, fmt.Errorf("%d notifications failed", failures)
					}
					return worker.Create(worker.Document{Type: "order", Content: m.Body}), nil
				}))
			w.send("m1", "", `{}`)
		},
	}
}

// patience is twice the time for which a handler's error is retried.
const patience = 4 * time.Hour

// asMessage sends one message. Unlike send, it records one that is never settled.
func asMessage(w *world, c worker.Config, h worker.Handler) {
	w.work(c, h)
	w.SendMessages(&azservicebus.Message{
		MessageID: new("m1"), Body: []byte(`{}`), ApplicationProperties: map[string]any{"tenant": "p"},
	})

	for deadline := time.Now().Add(patience); !w.settled() && time.Now().Before(deadline); {
		time.Sleep(5 * time.Second)
	}

	switch letters := w.DeadLetters(); {
	case !w.settled():
		w.note("settled", "never")
	case len(letters) > 0:
		w.note("settled", "dead-lettered as %s", letters[0].Reason)
	default:
		w.note("settled", "completed")
	}
}

// asRequest repeats one request until its response is final, and notes each change of the response.
func asRequest(w *world, c worker.Config, h worker.Handler) {
	committer := w.committer(c)
	request := worker.Request{
		Caller: "web", Key: "k1", Operation: "POST /orders", Body: []byte(`{}`),
		Properties: map[string]any{"tenant": "p"},
	}

	var last string
	deadline := time.Now().Add(patience)
	for pause := 15 * time.Second; time.Now().Before(deadline); pause = min(2*pause, 15*time.Minute) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 30*time.Second)
		response, err := committer.Commit(ctx, request, h)
		cancel()

		answer, final := answerOf(response, err)
		if errors.Is(err, worker.ErrUncommittedCall) {
			answer += " with an uncommitted call"
		}
		if answer != last {
			w.note("responses", "%s", answer)
		}
		if final {
			return
		}

		last = answer
		time.Sleep(pause)
	}
	w.note("responses", "never final")
}

func answerOf(response worker.Response, err error) (answer string, final bool) {
	rejection, rejected := errors.AsType[*worker.RejectError](err)
	failure, failed := errors.AsType[*worker.FailedError](err)

	switch {
	case err == nil && response.Ignored != "":
		return "ignored as " + response.Ignored, true
	case err == nil:
		return "committed", true
	case errors.Is(err, worker.ErrRequestInDoubt):
		return "in doubt", true
	case rejected:
		return "rejected as " + rejection.Reason, true
	case failed:
		return "failed as " + failure.Reason, true
	}
	return "retry", false
}

// addVariants adds a program for a message and one for a request, under each policy.
func addVariants(topic, name string, onceOnly bool, handler func(*world) worker.HandlerFunc) {
	if topics[topic] == nil {
		topics[topic] = map[string]func(*world){}
	}

	policies := map[string]worker.ClaimPolicy{"Intervene": worker.Intervene, "TakeOver": worker.TakeOver}
	for label, policy := range policies {
		c := claiming(policy, onceOnly)
		topics[topic][name+", message, "+label] = func(w *world) { asMessage(w, c, handler(w)) }
		topics[topic][name+", request, "+label] = func(w *world) { asRequest(w, c, handler(w)) }
	}
}

// A remote is another system, whose first calls fail with the errors in script.
type remote struct {
	w      *world
	name   string
	script []error
	calls  atomic.Int32
}

// step calls the system in a step that has its name.
func (r *remote) step(ctx context.Context, m worker.Message) (string, error) {
	return worker.Once(ctx, m, r.name, func(context.Context) (string, error) {
		if n := int(r.calls.Add(1)); n <= len(r.script) {
			r.w.note("calls", "%s failed", r.name)
			return "", r.script[n-1]
		}

		r.w.note("calls", "%s", r.name)
		return r.name + "_1", nil
	})
}

// losingOneRace makes the first commit of h fail, because a document that the run read has changed.
func losingOneRace(w *world, h worker.HandlerFunc) worker.HandlerFunc {
	w.put("o", `"status":"open"`)

	var raced atomic.Bool
	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if _, err := m.Read(ctx, "o"); err != nil {
			return worker.Effects{}, err
		}

		effects, err := h(ctx, m)
		if err == nil && !raced.Swap(true) {
			w.put("o", `"status":"changed"`)
		}
		return effects, err
	}
}

// notifying calls three recipients, of which one fails once, and returns the failures as one error.
func notifying(w *world, failing int, report func([]error) error) worker.HandlerFunc {
	recipients := []*remote{{w: w, name: "ann"}, {w: w, name: "bob"}, {w: w, name: "cy"}}
	recipients[failing].script = []error{errors.New("status 503")}

	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		var failures []error
		for _, r := range recipients {
			if _, err := r.step(ctx, m); err != nil {
				failures = append(failures, err)
			}
		}

		if len(failures) > 0 {
			return worker.Effects{}, report(failures)
		}
		return createOrder(ctx, m)
	}
}

func init() {
	summary := func(failures []error) error { return fmt.Errorf("%d of 3 failed", len(failures)) }
	reports := map[string]func([]error) error{
		"summary":     summary,
		"RetryAfter":  func(failures []error) error { return worker.RetryAfter(time.Minute, summary(failures)) },
		"Unavailable": func(failures []error) error { return worker.Unavailable("mail", summary(failures)) },
		"joined":      func(failures []error) error { return errors.Join(failures...) },
		"quoted":      func(failures []error) error { return fmt.Errorf("some failed: %v", failures) },
	}

	for name, report := range reports {
		for i, place := range []string{"first", "middle", "last"} {
			addVariants("loops", name+" of the "+place, true, func(w *world) worker.HandlerFunc {
				return notifying(w, i, report)
			})
		}
	}
}

func init() {
	// Each program charges, then reads or not, and rejects.
	reads := map[string]func(context.Context, *world, worker.Message){
		"no read":   func(context.Context, *world, worker.Message) {},
		"own read":  func(ctx context.Context, _ *world, m worker.Message) { _, _ = m.Read(ctx, "stock") },
		"elsewhere": func(ctx context.Context, w *world, _ worker.Message) { w.readElsewhere(ctx) },
	}

	for name, read := range reads {
		addVariants("rejections", name, true, func(w *world) worker.HandlerFunc {
			card := &remote{w: w, name: "charge"}

			return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				if _, err := card.step(ctx, m); err != nil {
					return worker.Effects{}, err
				}

				read(ctx, w, m)
				return worker.Effects{}, workerhttp.Reject(http.StatusConflict, "SoldOut", "none left")
			}
		})
	}
}

// readElsewhere reads another partition straight from the store, as Read of app.Env does.
func (w *world) readElsewhere(ctx context.Context) {
	o := w.StoreOptions()
	o.Partition = partitioned().Admission.Partition
	o.InboxRecords = true

	store, err := cosmosstore.Open(ctx, o)
	if assert.NoError(w.t, err) {
		_, err = store.Read(ctx, "warehouse", "stock")
		assert.ErrorIs(w.t, err, worker.ErrNotFound)
		assert.NoError(w.t, store.Close())
	}
}

// mailing charges, sends an email that fails with the errors in script, and goes on regardless.
func mailing(w *world, end worker.HandlerFunc, script ...error) worker.HandlerFunc {
	card, mail := &remote{w: w, name: "charge"}, &remote{w: w, name: "mail", script: script}

	return func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if _, err := card.step(ctx, m); err != nil {
			return worker.Effects{}, err
		}

		_, _ = mail.step(ctx, m)
		return end(ctx, m)
	}
}

func init() {
	const topic = "lost-connections"

	// The error of an HTTP client whose connection has dropped.
	eof := &url.Error{Op: "Post", URL: "https://mail.example", Err: io.EOF}

	addVariants(topic, "optional step and a race", true, func(w *world) worker.HandlerFunc {
		return losingOneRace(w, mailing(w, createOrder, eof))
	})
	addVariants(topic, "optional step and Ignore", true, func(w *world) worker.HandlerFunc {
		return mailing(w, returning(worker.Ignore("Done"), nil), eof)
	})
	addVariants(topic, "optional step, a race and Ignore", true, func(w *world) worker.HandlerFunc {
		return losingOneRace(w, mailing(w, func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if o, err := worker.Load[order](ctx, m, "o"); err != nil || o.Value.Status != "open" {
				return worker.Ignore("NotOpen"), err
			}
			return createOrder(ctx, m)
		}, eof))
	})
	addVariants(topic, "lookup without OnceOnly", false, func(w *world) worker.HandlerFunc {
		return failingFirst(mailing(w, createOrder), eof, false)
	})
}

func init() {
	type sized struct {
		Size string `json:"size"`
		SKU  string `json:"sku"`
		Qty  int    `json:"qty"`
	}
	type named struct {
		SKU  string `json:"sku"`
		Size string `json:"size"`
		Qty  int    `json:"qty"`
	}
	type basket[T any] struct {
		Lines []T `json:"lines"`
	}
	const lines = `"lines":[{"size":"L","sku":"tv","qty":1,"price":900},{"size":"M","sku":"cable","qty":2,"price":5}]`

	// Each replacement gives the same Go value as the edit below it.
	topics["replaced-lines"] = map[string]func(*world){
		"another product": saving(lines, func(b *basket[sized]) { b.Lines = []sized{{"L", "radio", 1}} }),
		"renamed product": saving(lines, func(b *basket[sized]) {
			b.Lines = b.Lines[:1]
			b.Lines[0].SKU = "radio"
		}),
		"another size": saving(lines, func(b *basket[named]) { b.Lines = append(b.Lines[1:], named{"tv", "XL", 1}) }),
		"corrected size": saving(lines, func(b *basket[named]) {
			b.Lines[0].Size = "XL"
			slices.Reverse(b.Lines)
		}),
	}
}
