package app

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/harness"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// forHarness returns the source as a harness sees it.
func (s *runningSource) forHarness() harness.Source {
	return harness.Source{
		Name:      s.name,
		Env:       s.env,
		Store:     s.store,
		Worker:    s.worker,
		NewWorker: s.newWorker,
		Observe:   func(o worker.Observer) { s.harnessObservers = append(s.harnessObservers, o) },
	}
}

// listenHTTP returns the listener for the program's routes.
func (c config) listenHTTP() (net.Listener, error) {
	if c.network != nil {
		return c.network.Listen(), nil
	}
	return net.Listen("tcp", c.Listen.HTTP)
}

// routesHandler returns the handler that serves mux, which holds the routes. committer reports
// the requests that match none.
func (c config) routesHandler(mux *http.ServeMux, routes []route, committer *worker.Committer) http.Handler {
	if c.harness == nil {
		return reportUnmatched(mux, committer)
	}

	patterns := make([]string, len(routes))
	for i, r := range routes {
		patterns[i] = r.pattern
	}
	return c.harness.Routes(mux, patterns)
}

// requestObserver returns the observer of the events of env's committer.
func (c config) requestObserver(env *Env) worker.Observer {
	return worker.ObserverFunc(func(e worker.Event) {
		env.outcomes.Observe(e)
		if c.harness != nil && c.harness.Requests != nil {
			c.harness.Requests(c.Source, e)
		}

		// Its other kinds also occur for messages, so observers may expect a message in them.
		if slices.Contains(requestKeys(), e.Kind) {
			env.notify(e)
		}
	})
}

// harnessWarnings is a log handler that passes on the warnings that name a fix.
type harnessWarnings struct {
	warn func(text string)
	// attrs holds the fix and the detail of a logger that was derived with them.
	attrs []slog.Attr
}

func (harnessWarnings) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }
func (h harnessWarnings) WithGroup(string) slog.Handler              { return h }

func (h harnessWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.DeleteFunc(slices.Concat(h.attrs, attrs), func(a slog.Attr) bool {
		return a.Key != "fix" && a.Key != "detail"
	})
	return h
}

func (h harnessWarnings) Handle(_ context.Context, r slog.Record) error {
	r = r.Clone()
	r.AddAttrs(h.attrs...)

	text, fix := r.Message, ""
	for a := range r.Attrs {
		switch a.Key {
		case "fix":
			fix = a.Value.String()
		case "detail":
			text += ": " + a.Value.String()
		default:
			text += " (" + a.String() + ")"
		}
	}

	if fix != "" {
		h.warn(text + ". " + fix)
	}
	return nil
}

func valuesOf(configs []config) []settings.Values {
	values := make([]settings.Values, len(configs))
	for i, c := range configs {
		values[i] = c.Values
	}
	return values
}
