// Package page is the server-rendered web UI for looking up messages and resolving dead letters.
//
// The pages load nothing from other hosts, and work on a phone and with a keyboard. Counts and the
// verdict filter use the cached verdicts of an index, whose oldest entries each scan refreshes. The
// overview finds stopped sessions among the dead letters, and claims in doubt both there and in the
// store.
//
// Message content is only ever rendered as text. Every value is escaped, invisible characters are
// spelled out, and the content security policy allows only the UI's own script, which refreshes
// counts and progress. Everything else works without JavaScript.
//
// An action requires write permission, an allowed Host header, a same-origin request and a CSRF
// token. Without an authenticating proxy, a writable server admits a browser through a one-time
// link (see [Options.Announce]), because every user of a shared machine can reach a loopback port.
// Browsers send cookies to all ports of a host, so another local server that is opened in the same
// browser can still read the session cookie.
//
// A [Server] is safe for concurrent use. It applies one plan at a time per source, because
// concurrent plans would compete for message locks.
package page

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"sync"

	"github.com/orderworker/orderworker/internal/ops/erasure"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/timeline"
)

// Options configure a [Server].
type Options struct {
	// Sources are the queues and subscriptions to show. At least one is required.
	Sources []Source
	// Hosts are the allowed values of the Host header. They prevent DNS rebinding.
	Hosts []string
	// Write enables actions. By default the UI is read-only.
	Write bool
	// Authenticate identifies users behind a proxy. If it is nil, every user is Actor.
	Authenticate Authenticator
	// Actor is the name that the journal records when Authenticate is nil.
	Actor string
	// Announce receives the path of the next one-time sign-in link. Anyone who can read it can act.
	// It is required with Write unless Authenticate is set.
	Announce func(path string)
}

// A Source is one queue or subscription.
type Source struct {
	// Name identifies the source in URLs if there are several.
	Name     string
	Reviewer *review.Reviewer
	Tracer   timeline.Tracer
	// Eraser is nil if the store supports no erasure.
	Eraser *erasure.Eraser
	// Outbox is nil if the program sends no messages.
	Outbox Outbox
	// Claims is nil if the source is known to have none.
	Claims *pending.Claims
	// Retry, if set, makes a deferred message due now.
	Retry func(ctx context.Context, sequence int64) error
	// Explain, if set, adds advice to an error.
	Explain func(error) error
	// Pace holds the defaults for applying a plan.
	Pace review.Pace
}

//go:embed templates/*.html assets/*
var files embed.FS

// Server serves the web UI. Create one with [New].
type Server struct {
	guard     *guard
	templates map[string]*template.Template
	mux       *http.ServeMux
	sources   []*sourcePages

	// Close closes closed and then waits for work.
	closed chan struct{}
	work   sync.WaitGroup
}

// sourcePages serves the pages of one [Source].
type sourcePages struct {
	*Server
	Source
	// Base is the source's path prefix. It is empty if there is only one source.
	Base string

	index    index
	jobs     jobs
	outcomes outcomes
	erasures erasureRuns
}

// Settings returns the source's settings.
func (s *sourcePages) Settings() source.Settings { return s.Reviewer.Settings() }

// New returns a server. The caller must close it.
func New(o Options) (*Server, error) {
	g, err := newGuard(o)
	if err != nil {
		return nil, err
	}
	if len(o.Sources) == 0 {
		return nil, errors.New("page: Sources is empty")
	}

	s := &Server{guard: g, mux: http.NewServeMux(), closed: make(chan struct{})}
	s.templates, err = parseTemplates()
	if err != nil {
		return nil, err
	}

	for _, configured := range o.Sources {
		src := &sourcePages{Server: s, Source: configured}
		src.Tracer.Explain = configured.Reviewer.Explain
		src.jobs.sem = make(chan struct{}, 1)
		src.index.entries = map[int64]indexEntry{}
		src.index.changed = map[string]bool{}
		if len(o.Sources) > 1 {
			src.Base = "/sources/" + url.PathEscape(src.Name)
		}

		src.routes()
		s.sources = append(s.sources, src)
	}

	s.routes()

	return s, nil
}

// A handler serves a request. An error is rendered as an error page.
type handler func(http.ResponseWriter, *http.Request) error

func (s *Server) routes() {
	s.handle("GET "+entryPath, s.enter)
	s.handle("GET /dashboard", s.dashboard)
	s.handle("GET /lookup", s.lookup)
	s.handle("/", func(http.ResponseWriter, *http.Request) error { return errNoPage })
	s.mux.Handle("GET /assets/", http.FileServerFS(files))

	if len(s.sources) > 1 {
		s.mux.Handle("GET /{$}", http.RedirectHandler("/dashboard", http.StatusSeeOther))
	}
}

func (s *sourcePages) routes() {
	s.get("/{$}", s.list)
	s.get("/overview", s.overview)
	s.get("/messages.csv", s.csv)
	s.get("/history", s.history)
	s.get("/outcomes/{id}", s.outcome)

	for _, path := range []string{"/messages/{sequence}", "/archive/{archive}"} {
		s.get(path, s.withMessage(s.message))
		s.get(path+"/export", s.withMessage(s.export))
		s.get(path+"/body", s.withMessage(s.body))
		s.get(path+"/edit", s.withMessage(s.editor))
		s.post(path+"/edit", s.withMessage(s.edit))
		s.post(path+"/{action}", s.act)
	}

	s.post("/plans", s.makePlan)
	s.get("/jobs/{id}", s.withJob(s.job))
	s.get("/jobs/{id}/plan.jsonl", s.withJob(s.planFile))
	s.get("/jobs/{id}/discarded.jsonl", s.withJob(s.discards))
	s.post("/jobs/{id}/apply", s.withJob(s.applyPlan))
	s.post("/jobs/{id}/stop", s.withJob(s.stopJob))

	s.claimRoutes()
	if s.Eraser != nil {
		s.get("/erase", s.previewErasure)
		s.post("/erase", s.erase)
	}
	if s.Retry != nil {
		s.post("/retries/{sequence}", s.retry)
	}
	if s.Outbox != nil {
		s.post("/outbox/send", s.outboxAction(s.Outbox.Send, "The messages were sent."))
		s.post("/outbox/discard", s.outboxAction(s.Outbox.Discard, "The messages were archived and discarded."))
		s.post("/outbox/restore", s.restoreOutbox)
	}

	// Deprecated aliases from release 2d238b6.
	s.get("/letters.csv", s.csv)
	s.get("/letters/{sequence}", s.withMessage(s.message))
	s.get("/letters/{sequence}/export", s.withMessage(s.export))
	s.post("/letters/{sequence}/{action}", s.act)
}

func (s *sourcePages) get(path string, h handler)  { s.handle("GET "+s.Base+path, h) }
func (s *sourcePages) post(path string, h handler) { s.handle("POST "+s.Base+path, h) }

func (s *sourcePages) redirect(w http.ResponseWriter, r *http.Request, path string) error {
	http.Redirect(w, r, s.Base+path, http.StatusSeeOther)
	return nil
}

func (s *Server) handle(pattern string, h handler) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if err := h(w, r); err != nil {
			s.fail(w, r, err)
		}
	})
}

// Close stops background work, waits for it, and releases all message locks.
func (s *Server) Close() {
	close(s.closed)
	s.work.Wait()
}

// background returns a context for work that outlives its request. It ends with Close. The caller
// must call the cancel function.
func (s *Server) background() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	s.work.Go(func() {
		select {
		case <-s.closed:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, cancel
}

// healthPath responds with 200 to anyone, for the platform's probes.
const healthPath = "/healthz"

// ServeHTTP authorizes a request before routing it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header())
	if r.URL.Path == healthPath {
		fmt.Fprintln(w, "ok")
		return
	}

	r, err := s.guard.authorize(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}

	s.mux.ServeHTTP(w, r)
}

// setHeaders restricts the browser to the UI's own styles, script and forms.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy",
		"default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; "+
			"form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	// With no-referrer, browsers would omit a form's Origin header, which the guard checks.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}
