package model_test

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
)

// These tests check the checks, on histories that are falsified after a run. Package planted in the
// tests module does so with bugs in the product.

func observed(t *testing.T, s *scenario) (o observation) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s)
		w.run()
		o = w.observed
	})

	return o
}

// oneCharge returns a scenario in which one message makes one call under TakeOver.
func oneCharge() *scenario {
	count := action{verb: commit, writes: []write{{increment, total}}}

	return &scenario{
		features: features{
			deployment:  deployment{partitions: 1, layout: escapedKey, claims: true},
			replicas:    1,
			concurrency: 1,
		},
		routes:   []route{{call: onceLast, rules: []rule{{always, count}}}},
		messages: []*message{{key: "m1", content: content{Amount: 5}, at: time.Second}},
	}
}

// firstRecord returns the index of the first event that writes a matching inbox record.
func firstRecord(t *testing.T, events []history.Event, matches func(stored) bool) int {
	i := slices.IndexFunc(events, func(e history.Event) bool {
		return e.Effect && len(e.Writes) > 0 && matches(decode(e.Writes[0]))
	})
	require.GreaterOrEqual(t, i, 0)

	return i
}

func firstOp(t *testing.T, events []history.Event, op string) int {
	i := slices.IndexFunc(events, func(e history.Event) bool { return e.Op == op })
	require.GreaterOrEqual(t, i, 0)

	return i
}

// byOtherAttempt returns an event that writes only the inbox record of e, with another attempt ID.
func byOtherAttempt(e history.Event) history.Event {
	w := e.Writes[0]
	w.Body = bytes.ReplaceAll(w.Body, []byte(decode(w).Request.Attempt), []byte("other"))
	e.Writes = []history.Write{w}

	return e
}

func TestOracle_RejectsFalsifiedHistory(t *testing.T) {
	t.Parallel()

	s := oneCharge()
	right := observed(t, s)
	require.Empty(t, check(s, right).String())

	events := right.events
	intent := firstRecord(t, events, func(s stored) bool { return len(s.pendingSteps()) > 0 })
	committed := firstRecord(t, events, stored.committed)
	call, completion := firstOp(t, events, opCall), firstOp(t, events, history.Complete)

	announced := events[call]
	announced.Op = opCallInDoubt

	without := func(i int) []history.Event { return slices.Delete(slices.Clone(events), i, i+1) }
	after := func(i int, e history.Event) []history.Event { return slices.Insert(slices.Clone(events), i+1, e) }

	for want, falsified := range map[string][]history.Event{
		"call without an intent":            without(intent),
		"claim stolen":                      after(intent, byOtherAttempt(events[intent])),
		"commit replaced":                   after(committed, byOtherAttempt(events[committed])),
		"applied twice":                     after(committed, events[committed]),
		"unexplained settlement":            without(committed),
		"never settled":                     without(completion),
		"the handler is told of no doubt":   after(call, events[call]),
		"although the store has its result": after(committed-1, announced),
	} {
		t.Run(want, func(t *testing.T) {
			for i := range falsified {
				falsified[i].Seq = i + 1
			}

			wrong := right
			wrong.events = falsified

			// Faults that the scenario allows, but that have not happened, excuse nothing.
			faulty := *s
			faulty.storeFaults = true
			faulty.restarts = true

			require.Contains(t, verdict{violations: check(&faulty, wrong).violations}.String(), want)
		})
	}
}

func TestOracle_RejectsACallThatIsNotListed(t *testing.T) {
	t.Parallel()

	s := oneCharge()
	s.requests = true
	s.routes = []route{{call: onceToDecide, rules: []rule{{always, action{verb: reject}}}}}
	s.messages[0].via = viaHTTP

	o := observed(t, s)
	require.Empty(t, check(s, o).String())

	clear(o.surveys[0].Listed)
	require.Contains(t, verdict{violations: check(s, o).violations}.String(), "call unaccounted for")
}

func TestOracle_RunWithFailedStepAcknowledgesNothing(t *testing.T) {
	t.Parallel()

	// The handler reads the result of its call, and rejects.
	rejectedAfter := func(c companion) (*scenario, observation) {
		s := oneCharge()
		s.requests = true
		s.routes = []route{{call: onceFirst, companion: c, rules: []rule{{always, action{verb: reject}}}}}
		s.messages[0].via = viaHTTP
		s.messages[0].Amount = 2

		return s, observed(t, s)
	}

	s, o := rejectedAfter(fallback)
	require.Empty(t, check(s, o).String())
	clear(o.surveys[0].Listed)
	require.Contains(t, check(s, o).String(), "violation: call unaccounted for")

	s, o = rejectedAfter(noCompanion)
	require.Empty(t, check(s, o).String())
	o.surveys[0].Listed[o.arrivals[0].identity()] = true
	require.Contains(t, check(s, o).String(), "acknowledged call listed")
}

// throttled returns a scenario whose throughput is limited until backlogRelayed.
func throttled(s scenario) *scenario {
	s.throughput = 20
	s.outbox = true
	s.brokerFaults = true

	return &s
}

func TestChecker_DeadlineBeginsWhenThrottlingEnds(t *testing.T) {
	t.Parallel()

	o := observed(t, oneCharge())
	completedAt := func(s *scenario, at time.Duration) string {
		o.events[firstOp(t, o.events, history.Complete)].At = o.start.Add(at)
		return check(s, o).String()
	}

	s := throttled(*oneCharge())
	require.Empty(t, completedAt(s, backlogRelayed+recoveryBound))
	require.Contains(t, completedAt(s, backlogRelayed+recoveryBound+2*time.Minute), "held up")

	s.throughput = 0
	require.Contains(t, completedAt(s, backlogRelayed+recoveryBound), "held up")
}

func TestWorld_OperatorWaitsUntilThrottlingEnds(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, throttled(*oneCharge()))
		defer w.close()

		w.awaitCalm()
		require.Greater(t, w.elapsed(), backlogRelayed)
	})
}

// reprocessed returns the history of a session's dead letter that sends a message when it is
// reprocessed, after an incident has begun.
func reprocessed(t *testing.T, during incident) (s *scenario, o observation) {
	s = oneCharge()
	s.claims = false
	s.sessions = true
	s.outbox = true
	s.storeFaults = true
	s.outagesOnly = true
	s.routes = []route{{rules: []rule{{always, action{verb: commit, create: true, send: true}}}}}
	s.messages[0].session = "s"
	s.messages[0].Failure = poisonError

	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s)
		defer w.close()

		w.startFleet()
		w.send(s.messages[0])
		w.settle()

		w.cause(during)
		w.operate(func(o operator) { o.reprocess(o.snapshots(deadLetters)[0]) })
		w.settle()
		o = w.observe()
	})

	return s, o
}

func TestChecker_SessionKeepsDeadLetterWhileOutboxIsPending(t *testing.T) {
	t.Parallel()

	const miss = "dead-lettered although committed"

	s, o := reprocessed(t, incident{kind: destinationOutage, length: time.Minute})
	require.EqualValues(t, kept, o.events[firstOp(t, o.events, opAnswer)].Note)
	require.Empty(t, check(s, o).String())

	plain := *s
	plain.sessions = false
	require.Contains(t, check(&plain, o).String(), miss, "without sessions")

	o.incidentsEnd = 0
	require.Contains(t, check(s, o).String(), miss, "after the faults")

	s, o = reprocessed(t, incident{kind: storeOutage, length: time.Second})
	require.Empty(t, check(s, o).String())

	o.incidentsEnd += time.Minute
	o.events[firstOp(t, o.events, opAnswer)].Note = string(kept)
	require.Contains(t, check(s, o).String(), miss, "with the outbox sent")
}

func TestVerdict_MissFailsOnlyFixedSeeds(t *testing.T) {
	t.Parallel()

	violated, missed := verdict{violations: findings{{}}}, verdict{misses: findings{{}}}
	require.True(t, violated.fails(fixedSeeds+1))
	require.True(t, missed.fails(fixedSeeds))
	require.False(t, missed.fails(fixedSeeds+1))
	require.False(t, verdict{}.fails(1))
}

func TestTally_AcceptsMissesUpToTheRate(t *testing.T) {
	t.Parallel()

	var fresh tally
	fresh.add(verdict{misses: findings{{}, {}}})
	for range missRate - 2 {
		fresh.add(verdict{})
	}
	require.False(t, fresh.acceptable())

	fresh.add(verdict{})
	require.True(t, fresh.acceptable())
}

func TestSavedHistory_GetsTheSameVerdict(t *testing.T) {
	t.Parallel()

	s := generate(1)
	for !s.requests || !s.storeFaults || !s.operator || !s.conversations || !s.claims {
		s = generate(s.seed + 1)
	}

	o := observed(t, s)
	for i, e := range o.events { // so that there is something to find
		o.events[i].Effect = e.Effect && e.Op != history.Complete
	}
	want := check(s, o)
	require.False(t, want.clean())

	name, err := saveHistory(t.TempDir(), s, o, want)
	require.NoError(t, err)

	generated, loaded, err := loadHistory(name)
	require.NoError(t, err)
	require.Equal(t, want, check(generated, loaded))
	require.Equal(t, o.arrivals, loaded.arrivals)
	require.Equal(t, o.responses, loaded.responses)
	require.Equal(t, o.surveys, loaded.surveys)

	story, err := os.ReadFile(strings.TrimSuffix(name, ".jsonl") + ".txt")
	require.NoError(t, err)
	require.Contains(t, string(story), want.String())
}

func TestLoadHistory_RefusesWhatItCannotJudge(t *testing.T) {
	t.Parallel()

	s := generate(1)
	name, err := saveHistory(t.TempDir(), s, observation{events: []history.Event{{Seq: 1}}}, verdict{})
	require.NoError(t, err)

	text, err := os.ReadFile(name)
	require.NoError(t, err)
	header, events, _ := strings.Cut(string(text), "\n")

	for want, damaged := range map[string]string{
		"is not a history of the model": events,
		"it has 0 of 1 events":          header,
		"event 1: unexpected EOF":       header + events[:len(events)/2],
		"generates another scenario":    strings.Replace(string(text), `"Seed":1`, `"Seed":2`, 1),
	} {
		require.NoError(t, os.WriteFile(name, []byte(damaged), 0o600))

		_, _, err := loadHistory(name)
		require.ErrorContains(t, err, want)
	}
}
