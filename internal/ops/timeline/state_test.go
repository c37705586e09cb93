package timeline_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/journal/journaltest"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source/sourcetest"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/storetest"
)

// A fate is what has become of a generated message.
type fate struct {
	// record and place select its inbox record and where the message is. Either may be empty.
	record, place string
	// state is what every search must say, apart from a remark on follow-ups. copy is the state of
	// a second message with its key.
	state, copy string
	unfinished  bool
}

var fates = []fate{
	{record: "commit", state: "committed"},
	{record: "commit", state: "committed"},
	{record: "commit", state: "committed"},
	{record: "commit", state: "committed"},
	{record: "commit", state: "committed"},
	{record: "stale", state: "committed, stale"},
	{record: "closed", state: "committed, closed"},
	{record: "commit in doubt", state: "committed, call-in-doubt", unfinished: true},
	{record: "commit", place: "conflict", state: "committed", copy: "conflict", unfinished: true},
	{record: "commit", place: "already-applied", state: "committed", copy: "already-applied", unfinished: true},
	{record: "running", place: "queue", state: "claimed", unfinished: true},
	{record: "ended", place: "retry", state: "waiting-for-retry", unfinished: true},
	{record: "ended", place: "rejected", state: "rejected", unfinished: true},
	{record: "ended", place: "dead", state: "dead-lettered", unfinished: true},
	{record: "ended", place: "discarded", state: "discarded"},
	{record: "in doubt", state: "claim-in-doubt", unfinished: true},
	{record: "in doubt", place: "retry", state: "claim-in-doubt", unfinished: true},
	{record: "in doubt", place: "dead", state: "claim-in-doubt", unfinished: true},
	{record: "in doubt", place: "claim-in-doubt", state: "claim-in-doubt", unfinished: true},
	{record: "unfinished", place: "discarded", state: "claim-unfinished", unfinished: true},
	{place: "queue", state: "queued", unfinished: true},
	{place: "retry", state: "waiting-for-retry", unfinished: true},
	{place: "schedule", state: "scheduled"},
	{place: "rejected", state: "rejected", unfinished: true},
	{place: "dead", state: "dead-lettered", unfinished: true},
	{place: "discarded", state: "discarded"},
}

// A generated is a message of a [story].
type generated struct {
	fate

	id, documentID string
	sent           []*generated
	// unsent is true if its outbox still has a message for another program.
	unsent bool
}

// open reports whether anything about the message or its follow-ups is unfinished, or has failed.
func (m *generated) open() bool {
	return m.unfinished || m.unsent ||
		slices.ContainsFunc(m.sent, func(sent *generated) bool { return sent.open() || sent.state == "discarded" })
}

// A story is a generated history of the partition "a", which also has the document "card".
type story struct {
	sourcetest.Unindexed

	t        *testing.T
	random   *rand.Rand
	consumer string

	messages []*generated
	records  []worker.Record
	queues   flowQueues
	journal  journaltest.Memory
	verdicts map[int64]string
}

func newStory(t *testing.T, seed uint64) *story {
	s := &story{t: t, random: rand.New(rand.NewPCG(seed, 0)), verdicts: map[int64]string{}}
	s.Mem = storetest.NewMem()
	s.consumer = []string{"", "billing"}[s.random.IntN(2)]

	for range 1 + s.random.IntN(3) {
		s.generate(0)
	}
	return s
}

func (s *story) generate(depth int) *generated {
	m := &generated{fate: fates[s.random.IntN(len(fates))], id: fmt.Sprint("m ", len(s.messages))}
	key := identity.Text(m.id)
	key.Consumer = s.consumer
	m.documentID = key.DocumentID()
	s.messages = append(s.messages, m)

	r := worker.Record{DocumentID: m.documentID, Key: key.String(), MessageID: m.id, Attempt: m.id}
	r.Lineage.Subject = "Redeem"
	r.CommittedAt = time.Now().Add(-time.Minute)

	claim := &worker.ClaimRecord{Number: 1, Since: r.CommittedAt, Over: true, OnceOnly: true}
	done, doubtful := []worker.Step{{Name: "charge", Result: []byte(`1`)}}, []worker.Step{{Name: "charge"}}
	switch m.record {
	case "commit":
		s.send(m, &r, depth)
	case "stale":
		r.Stale = true
	case "closed":
		r.Steps = done
		s.log(m, journal.Entry{Ending: journal.EndingFinished, PlanStep: journal.PlanStep{Action: journal.Resolve}})
	case "commit in doubt":
		r.Steps = doubtful
	case "running":
		r.Claim, claim.Over = claim, false
	case "ended":
		r.Claim = claim
	case "in doubt":
		r.Claim, r.Steps = claim, doubtful
	case "unfinished":
		r.Claim, r.Steps, claim.Awaiting = claim, done, worker.AwaitingClosure
	}
	if m.record != "" {
		s.records = append(s.records, r)
	}

	s.put(m)
	return m
}

// send gives a commit its follow-ups.
func (s *story) send(m *generated, r *worker.Record, depth int) {
	for range s.random.IntN(3 - depth) {
		sent := s.generate(depth + 1)
		m.sent = append(m.sent, sent)

		listed := worker.SentMessage{Name: sent.id, To: "orders", MessageID: sent.id}
		listed.Receivers = map[string]worker.RecordLocation{"orders": {Partition: "a"}}
		if sent.place == "schedule" {
			listed.ScheduledAt = time.Now().Add(time.Hour)
		}
		r.Lineage.Sent = append(r.Lineage.Sent, listed)
	}

	if m.unsent = s.random.IntN(6) == 0; m.unsent {
		r.Lineage.Sent = append(r.Lineage.Sent, worker.SentMessage{Name: "mail", To: "mail", MessageID: m.id + " mail"})
	}
	r.Outbox = len(r.Lineage.Sent) > 0
}

func (s *story) put(m *generated) {
	add := func(to *[]*queue.Message, failures uint32) *queue.Message {
		msg := enqueue(to, flowMessage(m.id), failures)
		msg.Decoded.Properties.Subject = new("Redeem")
		return msg
	}

	switch m.place {
	case "":
	case "queue":
		add(&s.queues.queue, 0)
	case "retry":
		add(&s.queues.queue, 2)
	case "schedule":
		add(&s.queues.queue, 0).Decoded.Annotations = map[any]any{
			"x-opt-scheduled-enqueue-time": time.Now().Add(time.Hour), "x-opt-message-state": int32(2),
		}
	case "discarded":
		s.log(m, journal.Entry{PlanStep: journal.PlanStep{Action: journal.Discard}})
	case "dead":
		add(&s.queues.dead, 10)
	default:
		s.verdicts[add(&s.queues.dead, 0).Sequence] = m.place
	}
}

func (s *story) log(m *generated, e journal.Entry) {
	e.ID, e.ActionID, e.State, e.At, e.Queue = m.id, m.id, journal.Done, time.Now(), "orders"
	e.Actor, e.Why = "support", "test"
	e.MessageID, e.DocumentID, e.Partition = m.id, m.documentID, "a"
	require.NoError(s.t, s.journal.Append(s.t.Context(), e))
}

func (s *story) Find(_ context.Context, partition, id string) (worker.Record, error) {
	for _, r := range append([]worker.Record{{DocumentID: "card"}}, s.records...) {
		if partition == "a" && r.DocumentID == id {
			return r, nil
		}
	}
	return worker.Record{}, worker.ErrNotFound
}

func (s *story) FindPartitions(ctx context.Context, ids []string) (map[string][]string, error) {
	found := map[string][]string{}
	for _, id := range ids {
		if _, err := s.Find(ctx, "a", id); err == nil {
			found[id] = []string{"a"}
		}
	}
	return found, nil
}

func (s *story) ListRecords(_ context.Context, q worker.RecordQuery) (page worker.RecordPage, _ error) {
	if q.Partition == "a" {
		page.Records = s.records
	}
	return page, nil
}

func (s *story) Pending(_ context.Context, _, id string) (worker.Unsent, error) {
	for _, m := range s.messages {
		if m.documentID == id && m.unsent {
			return worker.Unsent{Messages: []worker.Sending{{To: "mail", MessageID: m.id + " mail"}}}, nil
		}
	}
	return worker.Unsent{}, worker.ErrNotFound
}

// open begins a search, as a page or a command does.
func (s *story) open() (*timeline.Follower, timeline.Tracer) {
	partition := admission.MustParsePartitionSource("body:/account")
	tracer := tracerOf(s.t, admission.Config{Consumer: s.consumer, Partition: partition}, nil)
	tracer.Broker, tracer.Store, tracer.Journal = &s.queues, s, &s.journal
	tracer.Settings.Queue = "orders"
	tracer.Settings.Scope.Consumer = s.consumer
	tracer.Settings.Scope.Partition = partition.String()
	tracer.Explain = func(_ context.Context, m *queue.Message) (verdict, why, label string) {
		return s.verdicts[m.Sequence], "", ""
	}

	f := &timeline.Follower{ScanLimit: 100}
	return f, f.Add(timeline.FlowSource{Tracer: tracer, Queue: "orders"})
}

// statesIn returns the states that a list gives a message, and whether a row of it is green.
func statesIn(h timeline.History, m *generated) (states []string, green bool) {
	for _, e := range h.Entries {
		if e.MessageID == m.id {
			states = append(states, e.Shown().String())
			green = green || e.Done
		}
	}
	return states, green
}

func (s *story) check() {
	t, ctx := s.t, s.t.Context()

	f, _ := s.open()
	listed, err := f.History(ctx, "", worker.RecordQuery{Partition: "a"})
	require.NoError(t, err)
	require.Empty(t, listed.Gaps)
	require.Equal(t, !slices.ContainsFunc(s.messages, (*generated).open), timeline.Finished(nil, &listed))
	oneScan := s.queues.peeks

	for _, partition := range []string{"", "a"} {
		s.queues.peeks = 0
		f, tracer := s.open()
		card := tracer.Trace(ctx, timeline.Lookup{Value: "card", Partition: partition, ScanLimit: 100})
		require.Subset(t, []timeline.State{{Stage: timeline.StageDocument}}, card.States())

		h, ok := f.DocumentHistory(ctx, "", card, worker.RecordQuery{})
		require.True(t, ok)
		require.True(t, h.Covers(card))
		require.Equal(t, rowsOf(listed), rowsOf(h))
		require.Equal(t, oneScan, s.queues.peeks, "the views share a scan")
	}

	for _, m := range s.messages {
		s.checkMessage(m, listed)
	}
}

func (s *story) checkMessage(m *generated, listed timeline.History) {
	t, ctx := s.t, s.t.Context()
	about := fmt.Sprintf("%s: %+v", m.id, m.fate)
	wantGreen := m.state == "committed" && !m.open()

	states, green := statesIn(listed, m)
	require.NotEmpty(t, states, about)
	require.Regexp(t, "^"+m.state+"(, follow-up-[a-z]+)?$", states[0], about)
	require.Equal(t, m.copy, strings.Join(states[1:], " "), about)
	require.Equal(t, wantGreen, green, about)

	for _, l := range []timeline.Lookup{
		{Value: m.id}, {Value: m.id, Partition: "a"}, {Value: m.documentID}, {Value: m.documentID, Exact: true},
	} {
		l.ScanLimit = 100
		f, tracer := s.open()
		trace := tracer.Trace(ctx, l)
		flow := f.FollowTrace(ctx, "", &trace)

		var traced []string
		for _, state := range trace.States() {
			traced = append(traced, state.String())
		}
		require.ElementsMatch(t, states, traced, about)

		worked := slices.ContainsFunc(trace.States(), timeline.State.Worked)
		require.Equal(t, wantGreen, worked && timeline.Finished([]timeline.Trace{trace}, nil), about)
		if m.record != "" || m.place != "discarded" { // only an archive has the subject of a discarded message
			require.Equal(t, "Redeem", trace.Type, about)
		}

		if len(m.sent) > 0 {
			s.checkFlow(m, flow.Record, listed)
		}
	}
}

func (s *story) checkFlow(m *generated, n *timeline.FlowNode, listed timeline.History) {
	for i, sent := range m.sent {
		states, _ := statesIn(listed, sent)
		require.Equal(s.t, states[0], n.Sent[i].Shown().String(), "%s: %+v", sent.id, sent.fate)
		s.checkFlow(sent, n.Sent[i], listed)
	}
}

func TestState_IsTheSameInEverySearchAndGreenOnlyIfFinished(t *testing.T) {
	t.Parallel()

	for seed := range uint64(300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { newStory(t, seed).check() })
	}
}

func TestTrace_FindsEscapedTextInDeadLetters(t *testing.T) {
	t.Parallel()
	m := flowMessage("m1")
	m.Body = []byte(`{"account":"b","name":"M\u00fcller"}`)

	s := newStory(t, 0)
	enqueue(&s.queues.dead, m, 0)

	_, tracer := s.open()
	require.Equal(t, 1, tracer.Trace(t.Context(), timeline.Lookup{Value: "MÜLLER", ScanLimit: 100}).Mentions)
}

func TestHistory_ExplainsADeadLetterThatTheScanHadNoRoomFor(t *testing.T) {
	t.Parallel()
	s := &story{t: t, verdicts: map[int64]string{1: "rejected"}}
	s.Mem = storetest.NewMem()
	enqueue(&s.queues.dead, flowMessage("large"), 0).Encoded = make([]byte, timeline.MaxKeptBytes+1)

	unplaced := flowMessage("unplaced")
	unplaced.Body = []byte(`a`)
	enqueue(&s.queues.dead, unplaced, 0).Encoded = s.queues.dead[0].Encoded

	f, _ := s.open()
	h, err := f.History(t.Context(), "", worker.RecordQuery{Partition: "a"})
	require.NoError(t, err)
	require.Equal(t, []string{"large rejected"}, rowsOf(h))
	require.Equal(t, []string{"1 of the messages whose partition cannot be read were not searched for this value."},
		h.Gaps)
}
