package worker_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
)

// A singleListener accepts one connection, and then blocks until it is closed.
type singleListener struct {
	conns chan net.Conn
	close func()
}

func (l singleListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l singleListener) Close() error { l.close(); return nil }
func (singleListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }

// stopDuringRequest stops a server while it has one request, which then goes on to handle. It
// returns the result of Serve.
func stopDuringRequest(t require.TestingT, drainTimeout time.Duration, handle func(*http.Request)) error {
	client, conn := net.Pipe()
	conns := make(chan net.Conn, 1)
	conns <- conn

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		defer client.Close()

		fmt.Fprint(client, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
		if response, err := http.ReadResponse(bufio.NewReader(client), nil); err == nil {
			assert.NoError(t, response.Body.Close())
		}
	})

	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	running.Add(1)
	server := &http.Server{ReadHeaderTimeout: time.Minute}
	server.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		defer running.Done()

		stop()
		synctest.Wait()
		handle(r)
	})

	return worker.Serve(ctx, server, singleListener{conns, sync.OnceFunc(func() { close(conns) })}, drainTimeout)
}

func TestServe_StopsOnlyTheClaimedRequestsOfItsServer(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		committers := []*worker.Committer{b.committer(), b.committer()}

		err := stopDuringRequest(b, time.Minute, func(r *http.Request) {
			wrapped, cancel := context.WithTimeout(r.Context(), time.Hour) // as middleware may
			defer cancel()

			for _, c := range committers {
				_, err := c.Commit(wrapped, requestWithKey("served"), b.topUp(nil))
				assert.ErrorIs(b, err, worker.ErrStopping)
			}

			_, err := committers[0].Commit(b.Context(), requestWithKey("background"), b.topUp(nil))
			assert.NoError(b, err)
		})

		require.NoError(b, err)
		b.requireOneTopUp()
	})
}

func TestServe_CancelsRequestsAtTheDrainTimeout(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		err := stopDuringRequest(t, time.Minute, func(r *http.Request) { <-r.Context().Done() })
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestReport_EmitsAResultOnceWithItsResponse(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		var events []worker.Event
		b.config.Observer = worker.ObserverFunc(func(e worker.Event) { events = append(events, e) })
		c := b.committer()
		defer c.Close()

		request := bankRequest()
		request.Exchange = &worker.Exchange{Route: "POST /top-ups"}
		_, err := c.Commit(b.Context(), request, b.topUp(nil))
		require.NoError(b, err)
		require.Empty(b, events)

		c.Report(b.Context(), request.Exchange)
		c.Report(b.Context(), request.Exchange)
		require.Len(b, events, 1)
		require.Equal(b, worker.EventRequestCommitted, events[0].Kind)
		require.Equal(b, "POST /top-ups", events[0].Route)
	})
}
