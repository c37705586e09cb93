package model_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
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
	repeats   []*message // sent after the quiet day

	focus       focus
	stallFrom   time.Duration // the next run to reach its stall is the slow one
	callTime    time.Duration // of every external call
	extraFaults []fault.Choice
	afterCalls  map[int64]incidentKind // what follows an external call, by its number from 1
}

// A deployment holds the settings on which the guarantees depend. It says nothing about faults.
type deployment struct {
	partitions int
	layout     keyLayout
	migration  migration

	sessions, groupCommit     bool
	claims, intervene         bool
	claimsRollOut             bool // only some replicas have claims
	defaultTTL, recordsExpire bool
	duplicateDetection        bool // at the destination
	embedded                  bool // inbox records are in the first document; with mixedOptIns, in some replicas
}

type features struct {
	deployment

	replicas, concurrency   int
	lagMillis, brokerMillis int
	throughput              int // RU/s, or 0 for no limit

	outbox, lookFirst, deferral               bool
	onceOnly, reconcilesSteps, elaborateSteps bool
	atMostOnce                                bool // the declaration; its steps fail with arbitrary errors
	uniqueKey, viewExists                     bool
	storeFaults, brokerFaults, restarts       bool

	requests, patientClients bool // some messages are HTTP requests; their clients retry only much later
	eagerClients             bool // a charged client retries throughout the end of an outage
	lateClients              bool // but only once the outage is over
	unstorableRequest        bool
	strays                   bool // some events have an ignored type, and no key or partition
	comparisonsChange        bool // between the attempts of a request
	outagesOnly              bool // the store has no other faults
	whole                    bool // replicas are programs of package app
	lateWrites               int  // percentage of writes that arrive after their connection has broken
	mixedOptIns              bool // each replica has some of lookFirst, deferral and groupCommit
	unclaimed                marking
	backlog                  bool // the queue begins with many messages that are scheduled for much later
	mixedRecords             bool // every replica embeds its records, and some actions are WithoutRecord
	overtakenLookups         bool // copies of another type commit during a lookup
	shortOverlap             bool // of the migration; it ends before the operator acts
	operator                 bool // works through the dead letters at the end
	stopSessions             bool // at a dead letter, until the operator has removed it
	conversations            bool // handlers reply, and send timeouts to their own queue
	lifetimes                bool // messages have a short time to live
	rush                     bool // many messages arrive at once
	crashes, countsCrashes   bool // a message kills the process; sessions have a limit for that
	crashPoint               crashPoint
	longOutage               bool
	providerOutage           bool // a backlog meets a provider whose calls end in doubt
	stall                    stall
	quietDay                 bool // a day passes at the end, and then senders repeat messages
}

// alwaysClaims is true if every replica has claims.
func (d deployment) alwaysClaims() bool { return d.claims && !d.claimsRollOut }

// hasManifest is true if replicas record their settings in a consumer manifest.
func (f features) hasManifest() bool { return f.whole || f.migration != noMigration }

func (f features) servesRequests() bool { return f.requests || f.unstorableRequest }

// faulty is true if anything but replica lag and the handlers goes wrong.
func (f features) faulty() bool { return f.storeFaults || f.losesLocks() }

func (f features) randomStoreFaults() bool { return f.storeFaults && !f.outagesOnly }

func (f features) losesLocks() bool {
	return f.brokerFaults || f.restarts || f.crashes || f.migration != noMigration
}

// maxDeliveries is low unless faults use up deliveries, because retries dominate a seed's CPU time.
func (f features) maxDeliveries() int {
	if f.losesLocks() {
		return 10
	}

	return 5
}

// backlogSize returns the number of messages that stay scheduled throughout.
func (f features) backlogSize() int {
	if f.backlog {
		return 60
	}

	return 0
}

type incident struct {
	at     time.Duration
	kind   incidentKind
	target int // a replica or a partition
	id     string
	length time.Duration // of an outage, or the time to live of a document
}

type incidentKind string

const (
	foreignWrite      incidentKind = "another service writes"
	kill              incidentKind = "kill"
	restart           incidentKind = "graceful restart"
	storeOutage       incidentKind = "store outage"
	destinationOutage incidentKind = "destination outage"
	migrate           incidentKind = "migration"
	strayEvent        incidentKind = "event of an ignored type"
	unstorableRequest incidentKind = "unstorable request"
)

const (
	bursts       = 2
	burstEvery   = 8 * time.Second
	recoveryTime = 40 * time.Second // random faults end
)

func generate(seed uint64) *scenario {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	s := &scenario{seed: seed, features: features{
		deployment: deployment{
			partitions:         oneOf(d, 1, 2),
			layout:             oneOf(d, escapedKey, verbatimKey, numericKey, hierarchicalKey, computedKey),
			sessions:           d.percent(30),
			claims:             d.percent(30),
			defaultTTL:         d.percent(25),
			duplicateDetection: d.percent(50),
		},

		replicas:     oneOf(d, 1, 2, 2, 3),
		concurrency:  oneOf(d, 1, 2, 4),
		lagMillis:    oneOf(d, 20, 200, 3000),
		outbox:       d.percent(50),
		lookFirst:    d.percent(25),
		viewExists:   d.percent(50),
		uniqueKey:    d.percent(25),
		storeFaults:  d.percent(50),
		brokerFaults: d.percent(25),
		restarts:     d.percent(35),

		requests:       d.percent(30),
		patientClients: d.percent(30),
		mixedOptIns:    d.percent(25),
		operator:       d.percent(25),
		quietDay:       d.percent(15),
	}}
	s.deferral = !s.sessions && d.percent(50)
	s.intervene = s.claims && d.percent(50)
	s.recordsExpire = s.quietDay && d.percent(70)
	if s.storeFaults {
		s.lateWrites = oneOf(d, 0, 5)
	}
	if d.percent(10) {
		d.chooseMigration(s)
	}

	for range 2 + d.IntN(2) {
		s.routes = append(s.routes, d.route(s.features))
	}
	s.messages = d.traffic(s)
	s.incidents = d.incidents(s)
	d.applyFocus(s)
	d.applyGroupCommit(s)
	d.applyOnceOnly(s)
	d.applyClaimsRollOut(s)
	d.applySteps(s)
	d.applyQuietDay(s)
	d.applyKeySourceMigration(s)
	d.applyDefaultPartition(s)
	d.applyConversations(s)
	d.applyUnprotectedReads(s)
	d.applyStall(s)
	d.applyStoppedSessions(s)
	d.applyLongOutage(s)
	d.applyFinerKey(s)
	d.applyShortOverlap(s)
	d.applyLifetimes(s)
	d.applyRush(s)
	d.applyUnclaimed(s)
	d.applyContestedKey(s)
	d.applyClosingSale(s)
	d.applyUnstorableRequest(s)
	d.applyWholePrograms(s)
	d.applyWebhooks(s)
	d.applyThroughput(s)
	d.applyOvertakenLookups(s)
	d.applyCrashes(s)
	d.applyAtMostOnce(s)
	d.applyProviderOutage(s)

	return s
}

// applyClaimsRollOut switches claims on in some replicas of a program that calls nothing yet.
func (d dice) applyClaimsRollOut(s *scenario) {
	if s.claims || !s.mixedOptIns || s.hasFailure(dependencyHangs) || !d.percent(40) {
		return
	}

	s.claims = true
	s.claimsRollOut = true
	s.onceOnly = true
	for i := range s.routes {
		s.routes[i].call = noCall
	}
}

// applyLongOutage lets some outages outlast the time for which a worker holds a delivery.
func (d dice) applyLongOutage(s *scenario) {
	for j, i := range s.incidents {
		if (i.kind == storeOutage || i.kind == destinationOutage) && d.percent(20) {
			s.longOutage = true
			s.incidents[j].length = 10*time.Minute + d.duration(25*time.Minute)
		}
	}
}

// moment returns a time at most spread after the start of a burst, when messages are in flight.
func (d dice) moment(spread time.Duration) time.Duration {
	return time.Second + time.Duration(d.IntN(bursts))*burstEvery + d.duration(spread)
}

func (d dice) duration(below time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(below))).Truncate(time.Millisecond)
}

func (d dice) incidents(s *scenario) []incident {
	const inFlight = 150 * time.Millisecond

	var list []incident
	for range oneOf(d, 0, 3, 8) {
		i := incident{at: d.moment(inFlight), kind: foreignWrite, target: d.IntN(s.partitions)}
		i.id = oneOf(d, accounts...)
		if s.defaultTTL { // expires before the next burst, or as it begins
			i.length = oneOf(d, 0, time.Second, burstEvery)
		}
		list = append(list, i)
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
	if s.migration != noMigration {
		list = append(list, incident{at: d.moment(oneOf(d, inFlight, 5*time.Second)), kind: migrate})
	}

	return list
}

// faults returns the faults that the emulators draw at random until recoveryTime.
func (s *scenario) faults() []fault.Choice {
	choices := slices.Clone(s.extraFaults)
	add := func(op string, phase fault.Phase, probability float64, a fault.Action) {
		choices = append(choices, fault.Choice{Op: op, Phase: phase, Probability: probability, Action: a})
	}

	if s.randomStoreFaults() {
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

	return append(choices, s.brokerLatency()...)
}

func (s *scenario) String() string {
	text := fmt.Sprintf("seed %d, focus %q, %+v\n", s.seed, s.focus, s.features)
	for i, r := range s.routes {
		text += fmt.Sprintf("  route%d: %v\n", i, r)
	}

	return text
}
