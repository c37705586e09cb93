package model_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
)

// A scenario is everything that a seed determines.
type scenario struct {
	features
	seed      uint64
	routes    []route
	messages  []*message
	incidents []incident

	focus       focus
	extraFaults []fault.Choice
	fatalCalls  []int64 // the external calls, counted from 1, that kill their replica
}

type features struct {
	replicas, concurrency, partitions int
	lagMillis                         int

	sessions, outbox, lookFirst, deferral, claims, intervene bool
	groupCommit, onceOnly, reconcilesSteps                   bool
	layout                                                   keyLayout
	defaultTTL, uniqueKey, viewExists                        bool
	storeFaults, brokerFaults, restarts                      bool
}

// faulty is true if anything but replica lag and the handlers goes wrong.
func (f features) faulty() bool { return f.storeFaults || f.brokerFaults || f.restarts }

// maxDeliveries is low unless faults use up deliveries, because retries dominate a seed's CPU time.
func (f features) maxDeliveries() int {
	if f.restarts || f.brokerFaults {
		return 10
	}

	return 5
}

// A message is one copy on the queue. Copies share a key and a partition.
type message struct {
	content
	number    int64 // the broker's sequence number
	key       string
	partition int
	session   string
	at        time.Duration
}

// content is what tells a duplicate from a conflict.
type content struct {
	route   int     // sent as the subject
	Amount  int64   `json:"amount"`
	Failure failure `json:"failure,omitempty"`
}

// A failure is how the handler fails on a message.
type failure string

const (
	poisonError  failure = "poison"
	poisonPanic  failure = "panic"
	passingError failure = "error"
	retryAfter   failure = "retry after"
	unavailable  failure = "unavailable"
)

func (f failure) permanent() bool { return f == poisonError || f == poisonPanic }

// end returns when a temporary failure ends. A stated outage outlasts all retries of a plain error.
func (f failure) end() time.Duration {
	if f == unavailable {
		return retrySpread + time.Minute
	}

	return recoveryTime
}

type incident struct {
	at     time.Duration
	kind   incidentKind
	target int // a replica or a partition
	id     string
	length time.Duration
}

type incidentKind string

const (
	foreignWrite      incidentKind = "another service writes"
	kill              incidentKind = "kill"
	restart           incidentKind = "graceful restart"
	storeOutage       incidentKind = "store outage"
	destinationOutage incidentKind = "destination outage"
)

const (
	bursts       = 2
	burstEvery   = 8 * time.Second
	recoveryTime = 40 * time.Second // all faults and outages have ended
)

func generate(seed uint64) *scenario {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	s := &scenario{seed: seed, features: features{
		replicas:     oneOf(d, 1, 2, 2, 3),
		concurrency:  oneOf(d, 1, 2, 4),
		partitions:   oneOf(d, 1, 1, 2),
		lagMillis:    oneOf(d, 20, 200, 3000),
		sessions:     d.percent(30),
		outbox:       d.percent(50),
		lookFirst:    d.percent(25),
		claims:       d.percent(30),
		layout:       oneOf(d, escapedKey, verbatimKey, numericKey, hierarchicalKey, computedKey),
		defaultTTL:   d.percent(25),
		viewExists:   d.percent(50),
		uniqueKey:    d.percent(25),
		storeFaults:  d.percent(50),
		brokerFaults: d.percent(25),
		restarts:     d.percent(35),
	}}
	s.deferral = !s.sessions && d.percent(50)
	s.intervene = s.claims && d.percent(50)

	for range 2 + d.IntN(2) {
		s.routes = append(s.routes, d.route(s.features))
	}
	s.messages = d.traffic(s)
	s.incidents = d.incidents(s)
	d.applyFocus(s)
	d.applyGroupCommit(s)
	d.applyOnceOnly(s)

	return s
}

// moment returns a time at most spread after the start of a burst, when messages are in flight.
func (d dice) moment(spread time.Duration) time.Duration {
	return time.Second + time.Duration(d.IntN(bursts))*burstEvery + d.duration(spread)
}

func (d dice) duration(below time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(below))).Truncate(time.Millisecond)
}

func (d dice) traffic(s *scenario) []*message {
	failing := oneOf(d, 0, 0, 0, 3)

	var messages []*message
	for i := range 6 + d.IntN(5) {
		m := &message{
			content:   content{route: d.IntN(len(s.routes)), Amount: 1 + d.Int64N(90)},
			key:       fmt.Sprintf("m%d", i+1),
			partition: d.IntN(s.partitions),
			at:        d.moment(20 * time.Millisecond),
		}
		if s.sessions {
			m.session = fmt.Sprintf("s%d.%d", m.partition, d.IntN(2))
		}
		if i < failing {
			m.Failure = oneOf(d, "", poisonError, poisonPanic, passingError, retryAfter, unavailable)
		}

		messages = append(messages, m)
		if d.percent(35) {
			messages = append(messages, d.copyOf(*m, len(s.routes)))
		}
	}

	slices.SortStableFunc(messages, func(a, b *message) int { return cmp.Compare(a.at, b.at) })
	for i, m := range messages {
		m.number = int64(i + 1)
	}

	return messages
}

// copyOf returns a duplicate of m, or a message that reuses its key.
func (d dice) copyOf(m message, routes int) *message {
	m.at = oneOf(d, m.at, d.moment(20*time.Millisecond))
	switch d.IntN(5) {
	case 0:
		m.Amount++
	case 1:
		m.route = (m.route + 1) % routes
	}

	return &m
}

func (d dice) incidents(s *scenario) []incident {
	const inFlight = 150 * time.Millisecond

	var list []incident
	for range oneOf(d, 0, 3, 8) {
		list = append(list, incident{
			at:     d.moment(inFlight),
			kind:   foreignWrite,
			target: d.IntN(s.partitions),
			id:     oneOf(d, accounts...),
		})
	}

	if s.restarts {
		for range 1 + d.IntN(3) {
			kind := oneOf(d, kill, kill, restart)
			list = append(list, incident{at: d.moment(inFlight), kind: kind, target: d.IntN(s.replicas)})
		}
	}
	if s.storeFaults && d.percent(30) {
		list = append(list, incident{at: d.moment(inFlight), kind: storeOutage, length: d.duration(20 * time.Second)})
	}
	if s.brokerFaults && s.outbox {
		length := d.duration(20 * time.Second)
		list = append(list, incident{at: d.moment(inFlight), kind: destinationOutage, length: length})
	}

	return list
}

// faults returns the faults that the emulators draw at random until recoveryTime.
func (s *scenario) faults() []fault.Choice {
	choices := slices.Clone(s.extraFaults)
	add := func(op string, phase fault.Phase, probability float64, a fault.Action) {
		choices = append(choices, fault.Choice{Op: op, Phase: phase, Probability: probability, Action: a})
	}

	if s.storeFaults {
		for _, op := range []string{history.ExecuteBatch, history.CreateDocument, history.ReadDocument} {
			add(op, fault.Before, 0.02, fault.DropReply())
			add(op, fault.Before, 0.02, fault.Throttle(100*time.Millisecond))
			add(op, fault.Before, 0.02, fault.Wait(requestTimeout+300*time.Millisecond)) // a late write
			add(op, fault.Before, 0.01, fault.Wait(burstEvery))
			add(op, fault.After, 0.05, fault.DropReply())
			add(op, fault.After, 0.02, fault.Reply(503, 0))
			add(op, fault.After, 0.02, fault.Action{Kind: fault.Silence})
			add(op, fault.After, 0.02, fault.Action{Kind: fault.Garble})
		}
	}

	if s.brokerFaults {
		ops := []string{history.Complete, history.Abandon, history.DeadLetter, history.Defer, history.Send}
		for _, op := range ops {
			add(op, fault.Before, 0.03, fault.DropReply())
			add(op, fault.Before, 0.03, fault.Reject("com.microsoft:server-busy"))
			add(op, fault.After, 0.03, fault.DropReply())
		}
	}

	return choices
}

func (m *message) String() string {
	text := fmt.Sprintf("#%d %s route%d amount=%d p%d %s %s",
		m.number, m.key, m.route, m.Amount, m.partition, m.session, m.Failure)

	return strings.Join(strings.Fields(text), " ")
}

func (s *scenario) String() string {
	text := fmt.Sprintf("seed %d, focus %q, %+v\n", s.seed, s.focus, s.features)
	for i, r := range s.routes {
		text += fmt.Sprintf("  route%d: %v\n", i, r)
	}

	return text
}
