package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/app/apptest"
)

const (
	token  = "Authorization: Bearer token"
	secret = "c2VjcmV0" // base64, as Standard Webhooks requires
)

var settings = []string{"API_TOKEN=token", "GITHUB_SECRET=" + secret, "STRIPE_SECRET=" + secret}

func sign(key, text string) []byte {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func githubHeaders(secret, id, event, body string) []string {
	return []string{
		"X-GitHub-Delivery: " + id, "X-GitHub-Event: " + event,
		fmt.Sprintf("X-Hub-Signature-256: sha256=%x", sign(secret, body)),
	}
}

// stripeHeader also has the signature of a former secret, as during a rotation.
func stripeHeader(secret, body string) string {
	now := time.Now().Unix()
	signed := fmt.Sprint(now, ".", body)
	return fmt.Sprintf("Stripe-Signature: t=%d,v1=%x,v1=%x", now, sign("former", signed), sign(secret, signed))
}

func stripeEvent(id, kind, object string) string {
	return fmt.Sprintf(`{"id":%q,"object":"event","pending_webhooks":2,"type":%q,"data":{"object":%s}}`, id, kind, object)
}

func donation(id string) string {
	return stripeEvent(id, "payment_intent.succeeded", `{"id":"pi_1","amount_received":500,"metadata":{"project":"7"}}`)
}

func TestProjects_HaveIntegerIDsAndAList(t *testing.T) {
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		require.JSONEq(t, "[]", s.WhenRequest("GET /projects", "", token).ThenStatus(200).Body)

		s.WhenRequest("PUT /projects/10", `{"name":"saw"}`, token, "Idempotency-Key: k1").ThenStatus(200)
		require.Contains(t, s.WhenRequest("GET /projects", "", token).Body, "saw")

		s.WhenRequest("PUT /projects/7", `{"id":7,"name":"ax"}`, token, "Idempotency-Key: k2").ThenStatus(200)
		s.WhenRequest("PUT /projects/7", `{"id":8,"name":"awl"}`, token, "Idempotency-Key: k3").ThenStatus(400)
		s.WhenRequest("PUT /projects/x", `{"name":"awl"}`, token, "Idempotency-Key: k4").ThenStatus(400)
		s.When("m1", "", `{"id":7,"name":"axe"}`).ThenCommitted()

		s.WhenRequest("GET /projects/7", "", token).ThenBody(`{"projectId":7,"name":"axe"}`)
		s.WhenRequest("GET /projects/8", "", token).ThenStatus(404)
		require.JSONEq(t,
			`[{"projectId":7,"name":"axe","pushes":0,"cents":0},{"projectId":10,"name":"saw","pushes":0,"cents":0}]`,
			s.WhenRequest("GET /projects", "", token).Body)
	}, settings...)
}

func TestWebhooks_ChangeOneProjectOnce(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		pushed := fmt.Sprintf(`{"repository":{"id":7},"commits":[{"message":%q}]}`, strings.Repeat("a", 300<<10))
		for _, id := range []string{"d1", "d1", "d2"} {
			s.WhenRequest("POST /webhooks/github", pushed, githubHeaders(secret, id, "push", pushed)...).ThenStatus(204)
		}

		retry := strings.Replace(donation("evt_1"), `"pending_webhooks":2`, `"pending_webhooks":1`, 1)
		for _, body := range []string{donation("evt_1"), retry, donation("evt_2")} {
			s.WhenRequest("POST /webhooks/stripe", body, stripeHeader(secret, body)).ThenStatus(204)
		}

		s.WhenRequest("GET /projects/7", "", token).ThenBody(`{"pushes":2,"cents":1000}`)
	}, settings...)
}

func TestWebhooks_AcknowledgeUnrelatedEvents(t *testing.T) {
	apptest.Test(t, program, func(t *testing.T, s *apptest.Service) {
		const ping = `{"hook_id":1}`
		s.WhenRequest("POST /webhooks/github", ping, githubHeaders(secret, "d1", "ping", ping)...).ThenStatus(204)

		for _, body := range []string{
			stripeEvent("evt_1", "balance.available", `{}`),
			stripeEvent("evt_2", "customer.created", `{"metadata":{"project":"none"}}`),
			stripeEvent("evt_3", "payment_intent.succeeded", `{"amount_received":500,"metadata":{}}`),
		} {
			s.WhenRequest("POST /webhooks/stripe", body, stripeHeader(secret, body)).ThenStatus(204)
		}

		require.JSONEq(t, "[]", s.WhenRequest("GET /projects", "", token).Body)
	}, settings...)
}

func TestWebhooks_RefuseAHandledEventWithoutItsProject(t *testing.T) {
	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		const pushed = `{"repo":{"id":7}}`
		s.WhenRequest("POST /webhooks/github", pushed, githubHeaders(secret, "d1", "push", pushed)...).
			ThenStatus(400).ThenBody(`{"code":"MissingPartition"}`)
		s.ThenNoDocument("project-0")
	}, settings...)
}

func TestStripeSignature_RefusesOtherRequests(t *testing.T) {
	require.Nil(t, stripeSignature(""))

	apptest.Test(t, program, func(_ *testing.T, s *apptest.Service) {
		body := donation("evt_1")
		header := stripeHeader(secret, body)
		s.WhenRequest("POST /webhooks/stripe", body).ThenStatus(401)
		s.WhenRequest("POST /webhooks/stripe", donation("evt_2"), header).ThenStatus(401)

		s.Advance(6 * time.Minute)
		s.WhenRequest("POST /webhooks/stripe", body, header).ThenStatus(401)
	}, settings...)
}
