package apptest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/orderworker/orderworker/internal/jsonmatch"
)

// requestTimeout ends a request to a route that never responds.
const requestTimeout = 10 * time.Minute

// A Response is the program's response to a request.
type Response struct {
	Status int
	Header http.Header
	Body   string

	deployment *deployment
	request    string
}

// WhenRequest sends an HTTP request, such as "POST /orders", to the program's routes. Each header
// has the form "Name: value". A body is application/json unless a header says otherwise.
func (s *Service) WhenRequest(request, body string, headers ...string) *Response {
	d := s.deployment
	d.t.Helper()

	routes := d.routes.Load()
	if routes == nil {
		d.fatalf("%s: the program serves no routes. Setup must call Env.Handle", request)
	}

	r, err := newRequest(d.t.Context(), request, body, headers)
	if err != nil {
		d.fatalf("%v", err)
	}

	response, err := routes.do(r)
	if err != nil {
		d.fatalf("%s got no response: %v", request, err)
	}

	response.deployment = d
	response.request = request
	d.timeline.note("%s: %d %s", request, response.Status, clip(response.Body))
	d.waitUntilIdle()
	return response
}

func newRequest(ctx context.Context, request, body string, headers []string) (*http.Request, error) {
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		return nil, fmt.Errorf("the request %q needs a method and a path, such as POST /orders", request)
	}

	r, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}

	for _, header := range headers {
		name, value, ok := strings.Cut(header, ":")
		if !ok {
			return nil, fmt.Errorf("the header %q needs a name and a value, such as Idempotency-Key: k1", header)
		}
		r.Header.Add(name, strings.TrimSpace(value))
	}

	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	if body != "" && r.Header.Values("Content-Type") == nil {
		r.Header.Set("Content-Type", "application/json")
	}
	return r, nil
}

// ThenStatus asserts the status code.
func (r *Response) ThenStatus(want int) *Response {
	r.deployment.t.Helper()
	return r.expect(r.Status == want, fmt.Sprint("status ", want))
}

// ThenHeader asserts the value of a header. An empty one asserts that it is absent.
func (r *Response) ThenHeader(name, want string) *Response {
	r.deployment.t.Helper()
	return r.expect(r.Header.Get(name) == want, fmt.Sprintf("the header %s: %q", name, want))
}

// ThenBody asserts that the body matches want. The newline that [http.Error] adds may be left out.
func (r *Response) ThenBody(want string) *Response {
	r.deployment.t.Helper()
	return r.expect(jsonmatch.Matches(r.Body, want) || r.Body == want+"\n", "the body "+want)
}

func (r *Response) expect(ok bool, want string) *Response {
	r.deployment.t.Helper()
	if !ok {
		r.deployment.fatalf("%s: want %s, got %d %v\n%s", r.request, want, r.Status, r.Header, r.Body)
	}
	return r
}

// A pipeListener connects requests to the program's HTTP server in memory.
type pipeListener struct {
	connections chan net.Conn
	closed      chan struct{}
	closing     sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{connections: make(chan net.Conn), closed: make(chan struct{})}
}

// do sends a request over a new connection. It follows no redirect.
func (l *pipeListener) do(r *http.Request) (*Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()

	transport := &http.Transport{DialContext: l.dial, DisableKeepAlives: true}
	response, err := transport.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	return &Response{Status: response.StatusCode, Header: response.Header, Body: string(body)}, err
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.connections <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Accept implements [net.Listener].
func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.connections:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (*pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: "apptest"} }
