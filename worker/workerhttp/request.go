package workerhttp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

const (
	// callerProperty holds the caller, for the partition source property:caller.
	callerProperty = "caller"
	// sessionWildcard is the wildcard for the partition source session-id.
	sessionWildcard = "sessionId"
)

// Caller returns the authenticated caller of a request, or "" for a message from a queue.
func Caller(m worker.Message) string {
	from, _ := m.ApplicationProperties[requestProperty].(origin)
	return from.caller
}

// Query returns the query parameters of a request. It is empty for a message from a queue.
func Query(m worker.Message) url.Values {
	from, _ := m.ApplicationProperties[requestProperty].(origin)
	values, _ := url.ParseQuery(from.query) // keeps the well-formed parameters, as net/http does
	return values
}

// Parts returns the parts of a multipart request, such as an upload, and otherwise nil. The
// message's body then holds only the wildcards.
func Parts(m worker.Message) *multipart.Reader {
	from, _ := m.ApplicationProperties[requestProperty].(origin)
	if from.boundary == "" {
		return nil
	}
	return multipart.NewReader(bytes.NewReader(from.body), from.boundary)
}

// An origin is the value of requestProperty. No message from a broker can have this type, so a
// sender cannot pose as a caller.
type origin struct {
	caller, query string
	// boundary is empty unless body is multipart.
	boundary string
	body     []byte
}

const requestProperty = "orderworker-request"

// admit authenticates r and converts it. It returns the handler to run for it.
func (e *endpoint) admit(w http.ResponseWriter, r *http.Request) (worker.Request, worker.Handler, error) {
	body, err := e.readBody(w, r)
	if err != nil {
		return worker.Request{}, nil, err
	}

	caller, err := e.authenticate(r, body)
	if err != nil {
		return worker.Request{}, nil, err
	}

	request := worker.Request{
		Caller:      caller,
		Operation:   r.Method + " " + r.URL.RequestURI(),
		ContentType: r.Header.Get("Content-Type"),
		SessionID:   r.PathValue(sessionWildcard),
		Properties:  map[string]any{},
	}

	path := wildcardsOf(r)
	for _, each := range path {
		request.Properties[each.name] = each.value
	}
	request.Properties[callerProperty] = caller
	from := origin{caller: caller, query: r.URL.RawQuery, boundary: boundaryOf(request.ContentType), body: body}
	request.Properties[requestProperty] = from

	if from.boundary != "" {
		body = nil
		request.ContentType = "application/json"
	}

	var bound bool
	request.Body, bound, err = path.bind(body)
	if err != nil {
		return worker.Request{}, nil, err
	}

	if e.commits {
		request.Digest = e.digest(from)
		request.Key, err = e.key.find(r.Header, bytes.TrimPrefix(request.Body, byteOrderMark))
	}
	if !bound {
		return request, onlyAsSent(e.handler, body), err
	}
	return request, e.handler, err
}

func (e *endpoint) readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return nil, errEncoded
	}

	tooLarge := func() error {
		return newProblem(http.StatusRequestEntityTooLarge, "TooLarge",
			fmt.Sprintf("Send a body of at most %d bytes.", e.api.MaxBytes))
	}
	if r.ContentLength > e.api.MaxBytes {
		return nil, tooLarge()
	}

	// A writer that has no connection cannot stall either.
	control := http.NewResponseController(w)
	deadline, _ := r.Context().Deadline()
	_ = control.SetReadDeadline(deadline)

	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, e.api.MaxBytes))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, tooLarge()
	}
	if err != nil {
		return nil, errIncomplete
	}

	_ = control.SetReadDeadline(time.Time{})
	return body, nil
}

func (e *endpoint) authenticate(r *http.Request, body []byte) (string, error) {
	caller, err := e.api.Authenticate(r, body)
	if p, ok := errors.AsType[*problem](err); ok {
		return "", p
	}
	if err != nil || identity.Blank(caller) {
		return "", errUnauthenticated
	}
	return caller, nil
}

func boundaryOf(contentType string) string {
	kind, parameters, _ := mime.ParseMediaType(contentType)
	if !strings.HasPrefix(kind, "multipart/") {
		return ""
	}
	return parameters["boundary"]
}

// digest returns what stands for the body in comparisons, or nil if the body itself does.
func (e *endpoint) digest(from origin) []byte {
	var parts [][]byte
	switch {
	case e.api.Compare != nil:
		parts = [][]byte{e.api.Compare(from.body)}
	case from.boundary != "": // clients choose a new one for each attempt
		parts = bytes.Split(from.body, []byte("--"+from.boundary))
	default:
		return nil
	}

	sum := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(sum, "%d:%s", len(part), part)
	}
	return sum.Sum(nil)
}

// onlyAsSent guards a body that lacks the path's members. If admission has decoded it, as from
// gzip, it could name another partition than the path for which the caller was authorised.
func onlyAsSent(h worker.Handler, body []byte) worker.Handler {
	return worker.Wrap(h, worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
		if looksLikeObject(m.Body) && !bytes.Equal(m.Body, body) {
			return worker.Effects{}, worker.Reject(errEncoded.Code, errEncoded)
		}
		return h.Handle(ctx, m)
	}))
}
