package testenv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

// Addresses holds listen addresses as host:port. An empty address selects a free loopback port, and
// port 0 a free port.
type Addresses struct {
	// AMQP is Service Bus, plain AMQP 1.0 without TLS.
	AMQP string
	// Management is the health and management endpoint of Service Bus over HTTP.
	Management string
	// Cosmos is Cosmos DB over plain HTTP.
	Cosmos string
}

// servers holds an environment's listeners.
type servers struct {
	mu         sync.Mutex
	served     Addresses        // guarded by mu; empty until Serve
	cosmos     *cosmosdb.Server // guarded by mu
	management *http.Server     // guarded by mu
	stop       func()           // guarded by mu
	running    sync.WaitGroup
	errs       chan error
}

// Serve serves in the background until the environment is closed or ctx is done, and returns the
// bound addresses. On error, no listener is left open. An environment can be served only once.
func (e *Env) Serve(ctx context.Context, wanted Addresses) (Addresses, error) {
	s := e.servers
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.stop != nil {
		return Addresses{}, errors.New("the environment is already serving")
	}

	listeners, err := listenAll([]endpoint{
		{
			"Service Bus",
			wanted.AMQP,
		},
		{"Service Bus health and management", wanted.Management},
		{"Cosmos DB", wanted.Cosmos},
	})
	if err != nil {
		return Addresses{}, err
	}

	ctx, cancel := context.WithCancel(ctx)
	s.stop = cancel
	s.errs = make(chan error, 2)
	s.running.Go(func() {
		err := e.Broker.Serve(ctx, listeners[0])
		if errors.Is(err, servicebus.ErrClosed) { // the broker closed before it took ownership of the listener
			err = listeners[0].Close()
		}
		s.errs <- err
	})

	s.management = &http.Server{Handler: e.Broker.Handler(), ReadHeaderTimeout: 10 * time.Second}
	s.running.Go(func() {
		if err := s.management.Serve(listeners[1]); !errors.Is(err, http.ErrServerClosed) {
			s.errs <- err
			return
		}
		s.errs <- nil
	})

	s.cosmos = e.Account.Serve(listeners[2])
	s.served = Addresses{
		AMQP:       listeners[0].Addr().String(),
		Management: listeners[1].Addr().String(),
		Cosmos:     listeners[2].Addr().String(),
	}
	return s.served, nil
}

// An endpoint is a named address to listen on.
type endpoint struct{ name, address string }

// listenAll listens on all endpoints or on none, and reports every failure.
func listenAll(wanted []endpoint) ([]net.Listener, error) {
	var listeners []net.Listener
	var errs []error
	for _, w := range wanted {
		l, err := net.Listen("tcp", cmp.Or(w.address, "127.0.0.1:0"))
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			errs = append(errs, &PortInUseError{Door: w.name, Address: w.address, Cause: err})
		case err != nil:
			errs = append(errs, fmt.Errorf("%s cannot listen on %s: %w", w.name, w.address, err))
		default:
			listeners = append(listeners, l)
		}
	}

	if len(errs) == 0 {
		return listeners, nil
	}

	for _, l := range listeners {
		errs = append(errs, l.Close())
	}

	return nil, errors.Join(errs...)
}

// PortInUseError reports that a listen address is already in use.
type PortInUseError struct {
	// Door names the service.
	Door    string
	Address string
	Cause   error
}

func (e *PortInUseError) Error() string {
	return fmt.Sprintf("%s cannot listen on %s: address already in use", e.Door, e.Address)
}
func (e *PortInUseError) Unwrap() error { return e.Cause }

// close stops listening.
func (s *servers) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop == nil {
		return nil
	}
	s.stop()
	return errors.Join(s.management.Close(), s.cosmos.Close())
}

// wait returns when all servers have stopped.
func (s *servers) wait() error {
	s.running.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for len(s.errs) > 0 {
		errs = append(errs, <-s.errs)
	}
	return errors.Join(errs...)
}
