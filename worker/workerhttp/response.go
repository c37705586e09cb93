package workerhttp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// A response is stored as the outcome {"httpResponse": response}. Its JSON form is a storage format.
type response struct {
	Status int         `json:"status"`
	Header http.Header `json:"header,omitempty"`
	// Text is the body, unless that is not UTF-8 and thus in Binary.
	Text   string `json:"body,omitempty"`
	Binary []byte `json:"bodyBase64,omitempty"`

	// problem, if set, is rendered in place of the header and the body.
	problem *problem
	// challenge is the WWW-Authenticate header of a 401, unless the handler or middleware sets one.
	challenge string
}

// defaultChallenge stands for an [Authenticator] whose scheme is unknown. RFC 9110 requires a
// challenge in every 401.
const defaultChallenge = "Custom"

type outcome struct {
	Response *response `json:"httpResponse"`
}

// Respond returns effects with a response, which is committed with them and replayed for every
// repeat. A handler that does not call it is answered with 200 and its [worker.Effects.Outcome], or
// with 204.
//
// body is encoded as JSON, unless it is nil or a []byte. Each header has the form "Name: value".
// A committed response must fit in [worker.MaxOutcome] bytes, of which each quote takes two.
//
// A status of 400 or above is committed like any other, and is then the final answer for the key.
// [Reject] leaves the key unused.
func Respond(effects worker.Effects, status int, body any, header ...string) (worker.Effects, error) {
	r, err := newResponse(status, body, header)
	if err == nil {
		effects.Outcome, err = json.Marshal(outcome{&r})
	}
	if err != nil {
		return worker.Effects{}, worker.Reject(reason.InvalidEffects, fmt.Errorf("workerhttp: Respond: %w", err))
	}

	return effects, nil
}

func newResponse(status int, body any, header []string) (response, error) {
	r := response{Status: status, Header: http.Header{}}
	if !validStatus(status) {
		return r, fmt.Errorf("the status is %d; use 200 to 599", status)
	}

	for i, line := range header {
		name, value, ok := strings.Cut(line, ":")
		if !ok || !isToken(name) || !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return r, fmt.Errorf(`header %d is not one line of the form "Name: value"`, i+1)
		}
		r.Header.Add(name, strings.TrimSpace(value))
	}

	contentType := "application/octet-stream"
	content, raw := body.([]byte)
	if !raw && body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			return r, fmt.Errorf("the body: %w", err)
		}
		contentType = "application/json"
	}

	if len(content) > 0 && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", contentType)
	}
	if utf8.Valid(content) {
		r.Text = string(content)
	} else {
		r.Binary = content
	}

	return r, nil
}

func validStatus(status int) bool { return status >= 200 && status <= 599 }

// responseOf returns the response for a handler's outcome, which may be empty.
func responseOf(stored []byte) response {
	if len(stored) == 0 {
		return response{Status: http.StatusNoContent, Header: http.Header{}}
	}

	o := outcome{Response: &response{Header: http.Header{}}}
	if json.Unmarshal(stored, &o) == nil && o.Response != nil && o.Response.Header != nil &&
		validStatus(o.Response.Status) {
		return *o.Response
	}

	return response{
		Status: http.StatusOK,
		Header: http.Header{"Content-Type": {"application/json"}},
		Text:   string(stored),
	}
}

func (r response) write(w http.ResponseWriter) {
	body := append([]byte(r.Text), r.Binary...)

	h := w.Header()
	maps.Copy(h, r.Header)
	h.Set("X-Content-Type-Options", "nosniff")
	if r.Status == http.StatusUnauthorized && h.Get("WWW-Authenticate") == "" {
		h.Set("WWW-Authenticate", cmp.Or(r.challenge, defaultChallenge))
	}
	h.Del("Transfer-Encoding")
	h.Set("Content-Length", strconv.Itoa(len(body)))

	w.WriteHeader(r.Status)
	_, _ = w.Write(body) // the client may have disconnected
}
