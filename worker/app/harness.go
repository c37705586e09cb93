package app

import (
	"net"

	"github.com/orderworker/orderworker/worker/app/internal/harness"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// forHarness returns the source as a harness sees it.
func (s *source) forHarness() harness.Source {
	return harness.Source{
		Name:      s.name,
		Env:       s.env,
		Store:     s.store,
		Worker:    s.worker,
		NewWorker: s.newWorker,
		Observe:   s.env.Observe,
	}
}

// listenHTTP returns the listener for the program's routes.
func (c config) listenHTTP() (net.Listener, error) {
	if c.harness != nil {
		return c.harness.Listen(), nil
	}
	return net.Listen("tcp", c.Listen.HTTP)
}

func valuesOf(configs []config) []settings.Values {
	values := make([]settings.Values, len(configs))
	for i, c := range configs {
		values[i] = c.Values
	}
	return values
}
