package devenv

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/orderworker/orderworker/testenv/traffic"
)

// provider serves a fake payment provider on loopback.
type provider struct {
	*traffic.Provider
	server *http.Server
	url    string
}

// serveProvider starts a provider with seeded faults.
func serveProvider(seed uint64) (*provider, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start the payment provider: %w", err)
	}
	p := &provider{Provider: traffic.NewProvider(seed), url: "http://" + listener.Addr().String() + "/"}
	// The provider drops connections on purpose, so discard the error log.
	p.server = &http.Server{
		Handler:           p.Provider,
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	go func() { _ = p.server.Serve(listener) }() // until close
	return p, nil
}

// settings returns the worker variables for this provider. With an even seed, the worker looks up
// the outcome of earlier attempts.
func (p *provider) settings(seed uint64) []string {
	return []string{"SHOP_PROVIDER=" + p.url, fmt.Sprint("SHOP_ASKS=", seed%2 == 0)}
}

// close closes all connections. It does nothing if p is nil.
func (p *provider) close() error {
	if p == nil {
		return nil
	}
	return p.server.Close()
}
