package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

const caller = "provider"

// providers has each provider's key and route, and builds a delivery as the provider documents it.
// Every event concerns the same object, so that the object's ID fails as a key.
var providers = map[string]struct {
	key      string
	route    worker.TypeSource
	verify   workerhttp.Authenticator
	delivery func(secret, id, kind string) (body string, headers []string)
}{
	"Stripe": {
		key:   "body:/id",
		route: worker.ByBody("/type"),
		verify: func(r *http.Request, body []byte) (string, error) {
			return caller, validatePayload(body, r.Header.Get("Stripe-Signature"), secret)
		},
		delivery: func(secret, id, kind string) (string, []string) {
			body := stripeEvent(id, kind, `{"id":"pi_1"}`)
			return body, []string{stripeHeader(secret, body)}
		},
	},
	"GitHub": {
		key:    "header:X-GitHub-Delivery",
		route:  worker.ByProperty("X-GitHub-Event"),
		verify: workerhttp.Signature(caller, "X-Hub-Signature-256", secret),
		delivery: func(secret, id, kind string) (string, []string) {
			const body = `{"action":"opened","repository":{"id":7}}`
			return body, githubHeaders(secret, id, kind, body)
		},
	},
	"Shopify": {
		key:    "header:X-Shopify-Webhook-Id",
		route:  worker.ByProperty("X-Shopify-Topic"),
		verify: workerhttp.Signature(caller, "X-Shopify-Hmac-Sha256", secret),
		delivery: func(secret, id, kind string) (string, []string) {
			const body = `{"id":1001,"total_price":"9.00"}`
			return body, []string{
				"X-Shopify-Webhook-Id: " + id, "X-Shopify-Topic: " + kind,
				"X-Shopify-Hmac-Sha256: " + base64.StdEncoding.EncodeToString(sign(secret, body)),
			}
		},
	},
	"Standard Webhooks": {
		key:    "header:webhook-id",
		route:  worker.ByBody("/type"),
		verify: verifyStandard,
		delivery: func(secret, id, kind string) (string, []string) {
			body, now := fmt.Sprintf(`{"type":%q,"data":{"id":"c1"}}`, kind), fmt.Sprint(time.Now().Unix())
			return body, []string{
				"webhook-id: " + id, "webhook-timestamp: " + now,
				"webhook-signature: " + standardSignature(secret, id, now, body),
			}
		},
	},
	"Event Grid": {
		key:    "body:/id",
		route:  worker.ByBody("/type"),
		verify: workerhttp.BearerToken(caller, secret),
		delivery: func(secret, id, kind string) (string, []string) {
			const event = `{"specversion":"1.0","id":%q,"source":"/shop","type":%q,"subject":"c1","data":{}}`
			return fmt.Sprintf(event, id, kind), []string{
				"Content-Type: application/cloudevents+json; charset=utf-8", "Authorization: Bearer " + secret,
			}
		},
	},
}

func standardSignature(secret, id, timestamp, body string) string {
	key, _ := base64.StdEncoding.DecodeString(secret)
	return "v1," + base64.StdEncoding.EncodeToString(sign(string(key), id+"."+timestamp+"."+body))
}

func verifyStandard(r *http.Request, body []byte) (string, error) {
	want := standardSignature(secret, r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), string(body))
	if r.Header.Get("webhook-signature") != want {
		return "", errors.New("no signature matches")
	}
	return caller, nil
}

// serving returns a program with the routes that add registers.
func serving(add func(*app.Env)) app.Program {
	setup := func(_ context.Context, env *app.Env) (worker.Handler, error) {
		add(env)
		return echo, nil
	}
	return app.Program{Name: "routes", Changes: true, Setup: setup}
}

var echo = worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
	return workerhttp.Respond(worker.Effects{}, http.StatusOK, m.Body)
})

func TestProviders_DeliverEachEventOnce(t *testing.T) {
	for name, provider := range providers {
		t.Run(name, func(t *testing.T) {
			router := worker.Route(provider.route, map[string]worker.Handler{"wanted": echo}, worker.IgnoreUnknown)
			api := workerhttp.API{Authenticate: provider.verify, Key: provider.key}
			p := serving(func(env *app.Env) {
				api.Committer = env.Committer
				env.Handle("POST /hook", api.Commit(router))
			})

			apptest.Test(t, p, func(_ *testing.T, s *apptest.Service) {
				deliver := func(secret, id, kind string) *apptest.Response {
					s.Advance(time.Second) // each attempt has its own timestamp
					body, headers := provider.delivery(secret, id, kind)
					return s.WhenRequest("POST /hook", body, headers...)
				}

				deliver(secret, "e1", "wanted").ThenStatus(200).ThenHeader("Idempotent-Replayed", "")
				deliver(secret, "e1", "wanted").ThenStatus(200).ThenHeader("Idempotent-Replayed", "true")
				deliver(secret, "e2", "wanted").ThenStatus(200).ThenHeader("Idempotent-Replayed", "")
				deliver(secret, "e3", "other").ThenStatus(204)
				deliver("b3RoZXI=", "e4", "wanted").ThenStatus(401)
			})
		})
	}
}

func TestEventGrid_HandshakeIsAnswered(t *testing.T) {
	apptest.Test(t, serving(allowEventGrid), func(_ *testing.T, s *apptest.Service) {
		s.WhenRequest("OPTIONS /webhooks/grid", "", "WebHook-Request-Origin: eventgrid.azure.net").
			ThenStatus(200).ThenHeader("WebHook-Allowed-Origin", "eventgrid.azure.net")
	})
}

func allowEventGrid(env *app.Env) {
	env.Handle("OPTIONS /webhooks/grid", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("WebHook-Allowed-Origin", r.Header.Get("WebHook-Request-Origin"))
		w.Header().Set("WebHook-Allowed-Rate", "*")
	}))
}

func TestCompare_AdmitsAnyBody(t *testing.T) {
	p := serving(func(env *app.Env) {
		api := workerhttp.API{Committer: env.Committer, Authenticate: workerhttp.BearerToken("web", "token")}
		env.Handle("POST /json", api.Commit(echo))

		api.Compare = func(body []byte) []byte { return body }
		env.Handle("POST /any", api.Commit(echo))
	})

	apptest.Test(t, p, func(t *testing.T, s *apptest.Service) {
		for i, body := range []string{"id=1&status=sent", `[{"id":1}]`} {
			key := fmt.Sprint("Idempotency-Key: k", i)
			s.WhenRequest("POST /json", body, token, key).ThenStatus(400)
			require.Equal(t, body, s.WhenRequest("POST /any", body, token, key).ThenStatus(200).Body)
		}
	})
}
