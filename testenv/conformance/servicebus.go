package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/testenv/servicebus"
)

const queueModule = "github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

// livePackage is a package of azservicebus with live tests.
type livePackage struct {
	dir   string
	files []string
	// live matches the source of tests that need a namespace.
	live *regexp.Regexp
	// excluded lists tests that are not run.
	excluded []string
}

var (
	// liveClients covers clients, senders, receivers and sessions. The WebSocket test is excluded
	// because it retries for most of a minute before it fails.
	liveClients = livePackage{
		dir: ".",
		files: []string{
			"admin_client_test.go",
			"client_list_sessions_live_test.go",
			"client_test.go",
			"messageSettler_test.go",
			"receiver2_test.go",
			"receiver_test.go",
			"sender_test.go",
			"session_receiver_test.go",
		},
		live: regexp.MustCompile(
			`\b(setupLiveTest|setupLiveTestWithSubscription|createQueue|createSubscription|newAdminClientForTest)\(`,
		),
		excluded: []string{"TestNewClientWithWebsockets"},
	}
	// liveAdministration lists the administration client's tests.
	liveAdministration = livePackage{
		dir:   "admin",
		files: []string{"admin_client_test.go", "admin_client_topic_filtercount_live_test.go"},
		live: regexp.MustCompile(
			`\b(newAdminClientForTest|setupLowPrivTest|createAdminClientWithTestTopic|createTestSub|` +
				`testCreateQueue|testTopicCreation)\(`,
		),
	}
)

// replacements patches the live test fixture to use keys instead of identities, and plain HTTP to
// the emulator.
func (q *queueBroker) replacements() []replacement {
	return []replacement{
		{"internal/test/test_helpers.go", "if options.UseConnectionString {", "if true {"},
		{"internal/atom/entity_manager.go", `fmt.Sprintf("https://%s/", ns)`, `"http://` + q.admin + `/"`},
	}
}

// prepare copies the azservicebus module to dir, patches its fixture and builds its tests.
func (q *queueBroker) prepare(ctx context.Context, dir string) (*suite, error) {
	source, err := locate(ctx, queueModule)
	if err != nil {
		return nil, err
	}

	root := filepath.Join(dir, "azservicebus")
	if err := os.CopyFS(root, os.DirFS(source)); err != nil {
		return nil, fmt.Errorf("copying the upstream tests: %w", err)
	}
	if err := writable(root); err != nil {
		return nil, err
	}
	if err := replaceAll(root, queueModule, q.replacements()); err != nil {
		return nil, err
	}

	s := &suite{dir: filepath.Join(root, q.tests.dir), binary: filepath.Join(dir, "azservicebus.test")}
	if s.tests, err = q.tests.names(s.dir); err != nil {
		return nil, err
	}

	return s, s.build(ctx)
}

// names lists the live tests in a copy of the package.
func (p livePackage) names(dir string) ([]string, error) {
	var names []string
	for _, file := range p.files {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return nil, fmt.Errorf("reading the upstream tests: %w", err)
		}
		for _, f := range strings.Split(string(text), "\nfunc ")[1:] {
			if name := testName.FindStringSubmatch(f); name != nil && !slices.Contains(p.excluded, name[1]) &&
				p.live.MatchString(f) {
				names = append(names, name[1])
			}
		}
	}

	if len(names) == 0 {
		return nil, errors.New("the upstream package has no live tests")
	}

	slices.Sort(names)
	return names, nil
}

var testName = regexp.MustCompile(`^(Test\w+)\(t \*testing\.T\)`)

// queueBroker is a broker on a free port, with its administration API on another.
type queueBroker struct {
	tests    livePackage
	broker   *servicebus.Broker
	admin    string // host and port of the administration API
	server   *http.Server
	settings []string
	stop     func()
}

func (q *queueBroker) environ() []string  { return q.settings }
func (q *queueBroker) refusals() []string { return q.broker.Refusals() }

// liveKeys maps the suffix of each connection string variable to the rights of its key.
var liveKeys = map[string]servicebus.Rights{
	"": servicebus.Manage, "_PREMIUM": servicebus.Manage, "_NO_MANAGE": servicebus.Listen | servicebus.Send,
	"_SEND_ONLY": servicebus.Send, "_LISTEN_ONLY": servicebus.Listen,
}

// openQueues starts an empty broker for the live tests of a package.
func openQueues(tests livePackage) func(context.Context) (subject, error) {
	return func(ctx context.Context) (subject, error) {
		var keys []servicebus.Key
		for name, rights := range liveKeys {
			keys = append(keys, servicebus.Key{Name: "key" + name, Secret: "secret" + name, Rights: rights})
		}

		b, err := servicebus.New(servicebus.Options{Keys: keys})
		if err != nil {
			return nil, err
		}

		listeners, err := listenTwice()
		if err != nil {
			b.Close()
			return nil, err
		}

		ctx, stop := context.WithCancel(ctx)
		go func() { _ = b.Serve(ctx, listeners[0]) }() // ends with the broker
		server := &http.Server{Handler: b.Handler()}   //nolint:gosec // on loopback, for one program
		go func() { _ = server.Serve(listeners[1]) }() // ends with Close
		q := &queueBroker{
			tests:  tests,
			broker: b,
			server: server,
			admin:  listeners[1].Addr().String(),
			stop:   stop,
			settings: []string{
				"AZURE_RECORD_MODE=live", "SERVICEBUS_ENDPOINT=localhost", "SERVICEBUS_ENDPOINT_PREMIUM=localhost",
			},
		}
		for name := range liveKeys {
			q.settings = append(
				q.settings,
				fmt.Sprintf(
					"SERVICEBUS_CONNECTION_STRING%s=Endpoint=sb://%s;SharedAccessKeyName=key%s;"+
						"SharedAccessKey=secret%s;UseDevelopmentEmulator=true",
					name,
					listeners[0].Addr(),
					name,
					name,
				),
			)
		}

		return q, nil
	}
}

func listenTwice() ([2]net.Listener, error) {
	var listeners [2]net.Listener
	for i := range listeners {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return listeners, fmt.Errorf("opening a port: %w", err)
		}
		listeners[i] = l
	}
	return listeners, nil
}

func (q *queueBroker) close() error {
	q.stop()
	err := q.server.Close()
	q.broker.Close()
	return err
}
