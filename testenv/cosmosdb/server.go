package cosmosdb

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Server serves an account on a listener. Close it before discarding the account.
type Server struct {
	server *http.Server
	url    string
	pem    []byte
	done   chan error
}

// Serve serves plain HTTP/1 on l in the background. The server takes ownership of l.
func (a *Account) Serve(l net.Listener) *Server { return Serve(l, a) }

// Serve is like [Account.Serve] for any handler, such as [Account.ComputeGateway].
func Serve(l net.Listener, h http.Handler) *Server { return start(l, h, "http") }

// ServeTLS serves HTTPS (HTTP/1 and HTTP/2) on l in the background, with a self-signed certificate
// for localhost and the loopback addresses. The server takes ownership of l.
func (a *Account) ServeTLS(l net.Listener) (*Server, error) { return ServeTLS(l, a) }

// ServeTLS is like [Account.ServeTLS] for any handler, such as [Account.ComputeGateway].
func ServeTLS(l net.Listener, h http.Handler) (*Server, error) {
	cert, pem, err := SelfSigned("localhost", "127.0.0.1", "::1")
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		Certificates: []tls.Certificate{cert},
		NextProtos:   []string{"h2", "http/1.1"},
		MinVersion:   tls.VersionTLS12,
	}
	s := start(tls.NewListener(l, config), h, "https")
	s.pem = pem
	return s, nil
}

func start(l net.Listener, h http.Handler, scheme string) *Server {
	s := &Server{
		url:  scheme + "://" + l.Addr().String() + "/",
		done: make(chan error, 1),
		server: &http.Server{
			Handler:           h,
			ReadHeaderTimeout: time.Minute,
			// Connections are broken on purpose, and the history already records that.
			ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		},
	}

	go func() { s.done <- s.server.Serve(l) }()
	return s
}

// URL returns the client endpoint, with a trailing slash.
func (s *Server) URL() string { return s.url }

// CertificatePEM is the certificate that clients must trust, or nil for plain HTTP.
func (s *Server) CertificatePEM() []byte { return s.pem }

// Close closes the listener and all connections.
func (s *Server) Close() error {
	err := s.server.Close()
	if served := <-s.done; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	s.done <- http.ErrServerClosed // keep a second Close from blocking
	return err
}

// Shutdown waits for in-flight requests until ctx is done, then closes the server.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.server.Shutdown(ctx)
	return errors.Join(err, s.Close())
}
