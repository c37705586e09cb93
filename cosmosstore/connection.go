package cosmosstore

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/orderworker/orderworker/worker"
)

// A connection is an azcosmos client together with the container's layout. Once open, it is
// immutable except for its synchronised fields.
type connection struct {
	client    *azcosmos.Client
	container *azcosmos.ContainerClient
	layout    layout
	readAt    time.Time
	// incompatible is the latest error of a message that the container could not hold.
	incompatible atomic.Pointer[worker.MisconfiguredError]
	// checksDeniedUntil is the Unix time in nanoseconds until which commits omit read checks.
	checksDeniedUntil atomic.Int64
	// warned holds the findings that commits have logged.
	warned sync.Map

	// opened is closed once the connection is open or err is set.
	opened chan struct{}
	err    error
	cancel context.CancelFunc // aborts the connection attempt
}

const (
	// connectTimeout bounds the account and container metadata reads.
	connectTimeout = 20 * time.Second
	// Container metadata is refreshed after containerMaxAge. A failed refresh is retried after
	// refreshRetryDelay.
	containerMaxAge   = 5 * time.Minute
	refreshRetryDelay = time.Minute
)

// errClosed is returned by a closed store.
var errClosed = errors.New("cosmosstore: the store is closed")

// connection returns the current connection, opening one if needed. An old one is refreshed in the
// background, to detect changes such as a new default TTL that would expire new documents.
func (s *Store) connection(ctx context.Context) (*connection, error) {
	if ctx.Err() != nil {
		return nil, timeoutError(ctx, opReadContainer, "context ended before the request was sent")
	}
	if err := s.stopError(ctx); err != nil {
		return nil, err
	}

	s.mu.Lock()
	conn := s.current
	if conn != nil && conn.needsRefresh() && time.Now().After(s.nextRefresh) {
		s.openLocked(ctx)
	}

	s.mu.Unlock()
	if conn != nil {
		return conn, nil
	}

	return s.reconnect(ctx)
}

// needsRefresh reports whether the account and container metadata are due for a refresh.
func (s *connection) needsRefresh() bool { return time.Since(s.readAt) > containerMaxAge }

// reconnect returns a new connection. azcosmos ignores the caller's deadline while it reads the
// account and caches a failure for five minutes, so each open uses a new client and a separate
// goroutine that the caller need not wait for.
func (s *Store) reconnect(ctx context.Context) (*connection, error) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil, &worker.UnavailableError{Cause: errClosed}
	}

	next := s.openLocked(ctx)
	s.mu.Unlock()
	select {
	case <-next.opened:
		return next, next.err
	case <-ctx.Done():
		return nil, timeoutError(ctx, opReadContainer, s.route.explain("the account did not respond in time"))
	}
}

// openLocked returns the connection attempt in flight, or starts one. The caller holds mu.
func (s *Store) openLocked(ctx context.Context) *connection {
	if s.opening != nil {
		return s.opening
	}

	ctx, cancel := connectContext(ctx)
	next := &connection{opened: make(chan struct{}), cancel: cancel, readAt: time.Now()}
	s.opening = next
	s.openers.Go(func() {
		defer cancel()
		err := s.open(ctx, next)
		s.mu.Lock()
		defer s.mu.Unlock()
		defer close(next.opened)

		s.opening = nil
		if s.closed {
			err = &worker.UnavailableError{Cause: errClosed}
		}

		next.err = err
		if err == nil {
			s.replaceLocked(next)
			return
		}

		next.close()
		if isPermanent(err) {
			s.replaceLocked(nil)
		}

		// After a transient failure, the current connection stays in use.
		s.nextRefresh = time.Now().Add(refreshRetryDelay)
	})

	return next
}

func (s *connection) close() {
	if s.client != nil {
		s.client.Close()
	}
}

// replaceLocked closes the current connection and installs next, which may be nil. The caller holds
// mu.
func (s *Store) replaceLocked(next *connection) {
	if old := s.current; old != nil {
		old.close()
		if next != nil && reflect.DeepEqual(next.layout, old.layout) {
			next.incompatible.Store(old.incompatible.Load())
		}
	}
	s.current = next
}

// open creates a client and reads the container. azcosmos reads the account implicitly.
func (s *Store) open(ctx context.Context, conn *connection) (err error) {
	conn.client, err = s.newClient()
	if err == nil {
		conn.container, err = conn.client.NewContainer(s.opts.Database, s.opts.Container)
	}
	if err != nil {
		return &worker.MisconfiguredError{
			Fix:   "Correct the endpoint, key, database name or container name.",
			Cause: err,
		}
	}

	p, err := s.readContainer(ctx, conn)
	if err != nil {
		return err
	}

	conn.layout, err = layoutOf(p, s.opts)
	if err != nil {
		return err
	}

	s.containerWarning.Do(func() {
		s.warn(ctx, "container cannot hold every message", keyFindings(p.PartitionKeyDefinition, s.opts)...)
	})
	return s.checkRegions(ctx)
}

// checkRegions fails for an account with multi-region writes.
func (s *Store) checkRegions(ctx context.Context) error {
	if s.requests.multiRegionWrites.Load() {
		return storeError(ctx, resultOf(opReadContainer, nil, errMultiRegionWrites))
	}
	return nil
}

func (s *Store) readContainer(ctx context.Context, conn *connection) (azcosmos.ContainerProperties, error) {
	resp, err := conn.container.Read(ctx, nil)
	r := resultOf(opReadContainer, resp.RawResponse, err)
	if f := r.response.failure; f == notSent || f == connectionLost || f == timedOut {
		r.response.text = s.route.explain(r.response.text)
	}
	if err := probeError(ctx, r); err != nil {
		if e, ok := errors.AsType[*resultError](err); ok && r.class == misconfigured {
			e.note = fmt.Sprintf("database %q, container %q at %s", s.opts.Database, s.opts.Container, s.opts.Endpoint)
		}
		return azcosmos.ContainerProperties{}, err
	}

	// An empty body or an arbitrary object would parse as a permanently incompatible container.
	if resp.ContainerProperties == nil || resp.ContainerProperties.ID != s.opts.Container {
		return azcosmos.ContainerProperties{}, &worker.UnavailableError{Cause: &resultError{
			result: r,
			note:   "the response does not describe the container; check the endpoint and any proxy",
		}}
	}

	return *resp.ContainerProperties, nil
}

// newClient returns a client that has not sent anything yet.
//
// The SDK has the retry loop between [commitCall.writeWithRetries] and [throttlePolicy]. It repeats
// one HTTP request, and has two parts:
//
//   - azcosmos repeats a request that could not connect, follows a regional failover, and repeats a
//     read after a timeout or a server error. Its limits cannot be configured, so the context
//     bounds it: see [operationTimeout].
//   - azcore repeats, at most MaxRetries times, the failures that azcosmos passes on as retriable.
//     These are mainly the 429s that throttlePolicy leaves alone.
//
// throttlePolicy cannot do this, because the region and the credential's token are chosen before it
// is called. The SDK never repeats a write that may have been applied: [requestPolicy] prevents
// that.
func (s *Store) newClient() (*azcosmos.Client, error) {
	o := &azcosmos.ClientOptions{
		ClientOptions: azcore.ClientOptions{
			Transport: s.opts.Transport,
			Retry: policy.RetryOptions{
				MaxRetries:    3,
				RetryDelay:    100 * time.Millisecond,
				MaxRetryDelay: 2 * time.Second,
			},
			PerRetryPolicies: []policy.Policy{s.route, throttlePolicy{}, s.requests},
			Telemetry:        policy.TelemetryOptions{ApplicationID: s.opts.ApplicationID},
			TracingProvider:  quietTracing(s.opts.Tracing),
		},
	}
	if s.opts.Key == "" {
		return azcosmos.NewClient(s.opts.Endpoint, credential{s.opts.Credential}, o)
	}

	key, err := azcosmos.NewKeyCredential(string(s.opts.Key))
	if err != nil {
		return nil, err
	}

	return azcosmos.NewClientWithKey(s.opts.Endpoint, key, o)
}

// disconnect drops conn, so the next call reads the account and container again.
func (s *Store) disconnect(conn *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == conn {
		s.replaceLocked(nil)
	}
}

// Close cancels any metadata read and releases idle connections. Calls in flight run to completion;
// later ones fail. It always returns nil.
func (s *Store) Close() error {
	s.mu.Lock()
	s.closed = true
	if s.opening != nil {
		s.opening.cancel()
	}

	s.replaceLocked(nil)
	s.mu.Unlock()
	s.openers.Wait()
	if s.http != nil {
		s.http.CloseIdleConnections()
	}

	return nil
}
