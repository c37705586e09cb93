package model_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/internal/simtime"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
)

// applyWholePrograms runs the replicas of some scenarios through package app, with its settings,
// its HTTP server and its order of stopping. There, a partition source implies separate inbox
// records, which a container partitioned on /id cannot hold.
func (d dice) applyWholePrograms(s *scenario) { s.whole = s.layout != idKey && d.percent(35) }

// runProgram executes the run command until ctx ends, which is what SIGTERM does.
func (r *replica) runProgram(ctx context.Context) error {
	defer r.cutOff() // requests that outlast the drain end with the process

	return r.command(ctx, &listener{requests: r.requests, closed: make(chan struct{})}, "run")
}

// command executes a command line of the replica's program.
func (r *replica) command(ctx context.Context, l *listener, args ...string) error {
	c := r.config()
	p := app.Program{
		Name:         program,
		Changes:      r.inboxRecords,
		Claim:        c.Claim,
		Key:          c.Admission.KeySource,
		Partition:    c.Admission.Partition,
		Destinations: c.Outbox.Destinations,
		LogHandler:   c.Logger.Handler(),
		Setup: func(_ context.Context, env *app.Env) (worker.Handler, error) {
			if r.world.servesRequests() {
				env.Handle("/", l.handler(env.Committer))
			}
			return r.handler(), nil
		},
	}
	if r.world.embedded {
		p.Types = []string{"entry"}
	}

	var stderr strings.Builder
	ctx = simtime.With(ctx, simtime.Network{Dial: r.dial, Transport: r, Listen: func() net.Listener { return l }})
	code := app.Run(ctx, p, app.Process{
		Args:    args,
		Environ: r.environ(c),
		Stdin:   strings.NewReader(""),
		Stdout:  io.Discard,
		Stderr:  &stderr,
	})
	if code != 0 {
		return fmt.Errorf("%s exited with %d: %s", args[0], code, &stderr)
	}

	return nil
}

// environ returns the variables that have the effect of c.
func (r *replica) environ(c worker.Config) (environ []string) {
	set := func(name string, value any) { environ = append(environ, fmt.Sprint(name, "=", value)) }

	set("GOGC", gcPercent)
	set("SERVICEBUS_CONNECTION_STRING", r.world.broker.ConnectionString("localhost"))
	set("SERVICEBUS_QUEUE", queue)
	set("SERVICEBUS_SESSIONS", c.Sessions)
	set("COSMOS_ENDPOINT", r.endpoint())
	set("COSMOS_KEY", r.world.account.Key())
	set("COSMOS_DATABASE", database)
	set("COSMOS_CONTAINER", container)
	set("WORKER_ALLOW_KEYS", true)
	set("WORKER_HEALTH_ADDRESS", "off") // it would need a socket
	set("WORKER_CONCURRENCY", c.Concurrency)
	set("WORKER_CONSUMER", c.Admission.Consumer)
	set("WORKER_DISABLE_RECEIVE_AHEAD", c.DisableReceiveAhead)
	set("WORKER_DRAIN_TIMEOUT", c.DrainTimeout)
	set("WORKER_GROUP_COMMIT", c.GroupCommit)
	set("WORKER_LOCK_DURATION", c.LockDuration)
	set("WORKER_MAX_DELIVERY_COUNT", c.MaxDeliveryCount)
	set("WORKER_RETRY_ATTEMPTS", c.Retry.Attempts)
	set("WORKER_RETRY_DEFER", c.Retry.Defer)
	set("WORKER_RETRY_SPREAD", c.Retry.Spread)
	set("WORKER_SESSION_MAX_CRASHES", c.SessionMaxCrashes)

	if c.HandlerTimeout > 0 {
		set("WORKER_HANDLER_TIMEOUT", c.HandlerTimeout)
	}
	if c.LookFirst {
		set("WORKER_LOOK_FIRST", "always")
	}
	if c.StopSessions {
		set("WORKER_SESSION_ON_FAILURE", "stop")
	}
	if r.world.recordsExpire {
		set("WORKER_INBOX_RECORD_TTL", recordTTL)
	}

	return environ
}

// A listener passes a replica's requests to its program's HTTP server, each over a new connection.
type listener struct {
	requests <-chan func(connection)
	routes   sync.Map // of each request, by its Connection-Id header
	accepted int

	closed  chan struct{}
	closing sync.Once
}

const connectionID = "Connection-Id"

func (l *listener) Accept() (net.Conn, error) {
	select {
	case request := <-l.requests:
		l.accepted++
		client, server := net.Pipe()
		go l.carry(request, client, fmt.Sprint(l.accepted))

		return server, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// carry lets a client use its end of a connection.
func (l *listener) carry(client func(connection), conn net.Conn, id string) {
	defer conn.Close()

	client(func(request *http.Request, routes routes) (*http.Response, error) {
		l.routes.Store(id, routes)
		request.Header.Set(connectionID, id)
		if err := request.Write(conn); err != nil {
			return nil, err
		}

		return http.ReadResponse(bufio.NewReader(conn), request)
	})
}

// handler serves each request with its own routes, whose handler knows which attempt it is.
func (l *listener) handler(c *worker.Committer) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		own, _ := l.routes.Load(request.Header.Get(connectionID))
		own.(routes)(c).ServeHTTP(w, request)
	})
}

func (l *listener) Close() error {
	l.closing.Do(func() { close(l.closed) })

	return nil
}

func (*listener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: program} }
