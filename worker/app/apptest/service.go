package apptest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker/app"
)

// A Service is a running program with its queues and its store. Call its methods only from the
// goroutine of the test.
//
// A step (When, WhenMessage, WhenRequest, Advance, Run or Restart) returns when the program is
// idle: each message is settled, scheduled, or waiting for a retry. A Then method ends the test on
// a mismatch. A wanted JSON object matches if the actual one has its top-level members.
// Numbers are compared exactly, by value.
type Service struct {
	// Services holds the emulators, their injected faults and their request history. For example,
	// Services.Account.LimitThroughput(400) throttles the container at 400 RU/s.
	Services *testenv.Env

	deployment *deployment
	source     *source
}

// Test runs f against p as it is deployed, on the emulators and in simulated time. Each setting has
// the form NAME=value, or --name=value for one of [app.Program.Flags]. The emulators follow the
// settings:
//
//   - The program receives from SERVICEBUS_QUEUE, which is orders unless a setting or
//     [app.Program.Defaults] changes it, or from its subscription.
//   - Each destination is a queue, unless the program subscribes to a topic of that name.
//   - The container is partitioned on /pk. The levels of a hierarchical key are named after their
//     sources, such as /tenantId for body:/tenantId, or else /pk1, /pk2 and /pk3.
//   - A PostgreSQL program needs the setting from pgtest.Setting. Its schema is migrated.
//
// When f returns, the test fails for each failure that no assertion has expected: a dead letter, a
// panic, a message that is still retrying or unsent, or a response with a status of 500 or more.
//
// The clock starts on 1 January 2000, UTC, or at the present for a PostgreSQL program. A step moves
// it only as far as the work needs.
//
// f runs in a [testing/synctest] bubble, so it cannot call t.Run or t.Parallel, and goroutines that
// Setup starts must end with its context. To fake an HTTP dependency, use [Server].
func Test(t *testing.T, p app.Program, f func(*testing.T, *Service), settings ...string) {
	t.Helper()
	TestWith(t, p, func(*testenv.Options) {}, f, settings...)
}

// TestWith is like [Test], but lets adjust change the emulators, for example to have another
// partition key, unique keys or subscription rules. Entities and ContainerSpec are already filled
// in.
func TestWith(
	t *testing.T,
	p app.Program,
	adjust func(*testenv.Options),
	f func(*testing.T, *Service),
	settings ...string,
) {
	t.Helper()
	stalls := watchStalls()
	defer stalls.stop()

	present := time.Now()
	synctest.Test(t, func(t *testing.T) {
		t.Helper()
		stalls.enter()

		d := &deployment{t: t, program: p, stalls: stalls}
		d.configure(settings)
		d.create(adjust, present)
		t.Cleanup(d.remove)
		d.start()

		f(t, &Service{Services: d.services, deployment: d, source: d.sources[0]})
		d.verify()
	})
}

// Source returns the service with another of [app.Program.Sources] selected. Messages go to the
// selected source, and documents are in its container. At first that is the first source.
func (s *Service) Source(name string) *Service {
	d := s.deployment
	d.t.Helper()

	source := d.sourceNamed(name)
	if source == nil {
		var names []string
		for _, other := range d.sources {
			names = append(names, other.name)
		}
		d.fatalf("%s has no source %q. It has %q", d.program.Name, name, names)
	}
	return &Service{Services: s.Services, deployment: d, source: source}
}

// Env returns the environment that the source's Setup got, until the next [Service.Restart]. Pass
// it to pgapp.Pool to use the tables of a PostgreSQL program.
func (s *Service) Env() *app.Env {
	env, _ := s.source.opened.Env.(*app.Env)
	return env
}

// Given stores JSON documents, each with its id and partition key. Their numbers are rounded to a
// double, as in Cosmos DB.
func (s *Service) Given(documents ...string) {
	d := s.deployment
	d.t.Helper()

	c := s.container()
	for _, document := range documents {
		var members map[string]any
		if err := json.Unmarshal([]byte(document), &members); err != nil {
			d.fatalf("the document %s is not a JSON object: %v", document, err)
		}
		for _, path := range c.spec.PartitionKey {
			if _, ok := members[strings.Split(path, "/")[1]]; !ok {
				d.fatalf("the document %s lacks the partition key %s. Add it, or change the container with TestWith",
					document, path)
			}
		}

		if err := s.Services.Account.Seed(c.database, c.spec.ID, document); err != nil {
			d.fatalf("store %s: %v", document, err)
		}
	}
}

// Advance lets time pass. Scheduled messages are delivered, failed ones are retried, and documents
// expire. The clock of a PostgreSQL server does not move.
//
// To skip a long time in which nothing is due, the workers are stopped and started again. Setup
// does not run again, and its routes and goroutines keep running. A month then takes milliseconds.
// While a message waits for a retry, a simulated day takes seconds.
func (s *Service) Advance(by time.Duration) {
	d := s.deployment
	d.t.Helper()

	if by < 0 {
		d.fatalf("cannot advance by %v: time only moves forward", by)
	}
	d.advance(time.Now().Add(by))
}

// Restart stops the program gracefully and starts it again, with any further settings. Queues and
// the store stay as they are.
func (s *Service) Restart(settings ...string) {
	d := s.deployment
	d.t.Helper()

	d.stop()
	d.configure(settings)
	d.timeline.note("restarted")
	d.start()
}

// Run executes one of the program's commands, such as "deadletter", "list", and returns its output.
// It ends the test if the command fails.
func (s *Service) Run(args ...string) string {
	d := s.deployment
	d.t.Helper()

	if s.source.name != "" {
		args = slices.Concat([]string{"--source=" + s.source.name}, args)
	}

	for _, source := range d.sources {
		source.noteDeadLetters(d.services.Broker) // before the command removes any
	}

	output := d.command(d.network(), d.harness(), args...)
	d.waitUntilIdle()
	return output
}

// container returns the container of the selected source.
func (s *Service) container() container {
	d := s.deployment
	d.t.Helper()

	if s.source.container == nil {
		d.fatalf("a PostgreSQL program has no documents. Use SQL through pgapp.Pool(s.Env())")
	}
	return *s.source.container
}

func (d *deployment) fatalf(format string, args ...any) {
	d.t.Helper()
	d.t.Fatalf("apptest: %s", fmt.Sprintf(format, args...))
}
