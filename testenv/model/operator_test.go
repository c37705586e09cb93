package model_test

import (
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/internal/ops/erasure"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/journal/journaltest"
	"github.com/orderworker/orderworker/internal/ops/pending"
	opsqueue "github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/queue/amqpbroker"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

// An operator has fixed the handlers, and acts on dead letters, claims and stored data while the
// workers run.
type operator struct {
	*world
	store    *cosmosstore.Store
	reviewer *review.Reviewer
	pending  pending.Claims
	eraser   *erasure.Eraser
}

// workThroughDeadLetters reviews the dead letters once the faults have ended. A stopped session
// that resumes can stop again, so it then repeats that until none is left.
func (w *world) workThroughDeadLetters(d dice) {
	const maxRounds = 40

	for round := 0; len(w.snapshots(deadLetters)) > 0 && (round == 0 || w.stopSessions); round++ {
		if round == maxRounds {
			w.t.Errorf("seed %d: dead letters remain", w.seed)
			return
		}

		w.awaitCalm()
		w.operate(func(o operator) { o.review(d) })
		w.settle()
	}
}

// operate runs an operator's commands in a process of their own.
func (w *world) operate(commands func(operator)) {
	w.fleetMu.Lock()
	tool := w.newReplica()
	w.fleetMu.Unlock()

	store, err := tool.openStore(w.t.Context())
	require.NoError(w.t, err)
	defer store.Close()

	config := tool.config()
	if w.outbox {
		defer func() { require.NoError(w.t, config.Outbox.Sender.Close(w.t.Context())) }()
	}
	pipeline, err := worker.NewPipeline(config, store, tool.handler())
	require.NoError(w.t, err)

	broker, err := amqpbroker.New(amqpbroker.Options{
		ConnectionString: w.broker.ConnectionString("model.test"),
		Queue:            queue,
		Dial:             tool.dial,
	})
	require.NoError(w.t, err)
	defer broker.Close()

	settings := source.Settings{
		Program:         program,
		Queue:           queue,
		Claims:          w.claims,
		RequiresSession: w.sessions,
		StopsSessions:   w.stopSessions,
		Lock:            lockDuration,
		Duplicates:      source.DuplicateDetection{Known: true},
		OverlapUntil:    w.overlapUntil,
	}
	settings.Scope.Partition = tool.layout.source().String()

	admitter, err := admission.New(config.Admission)
	require.NoError(w.t, err)

	reviewer := review.NewReviewer(broker, pipeline, &journaltest.Memory{}, settings)
	commands(operator{
		world:    w,
		store:    store,
		reviewer: reviewer,
		pending: pending.Claims{
			Log:             reviewer.Log(),
			Store:           store,
			Commits:         store.CommitsInDoubt(),
			Apply:           pipeline.ResolveClaim,
			End:             pipeline.CloseClaim,
			FormerConsumers: []string{w.initial().consumer},
		},
		eraser: &erasure.Eraser{
			Log:     reviewer.Log(),
			Store:   store.Erasable(),
			Abandon: pipeline.AbandonClaim,
			Tracer: timeline.Tracer{
				Journal:         reviewer.Log().Store,
				Store:           store,
				Admitter:        admitter,
				Settings:        settings,
				PartitionSource: tool.layout.source(),
			},
		},
	})
}

// review takes one action on each dead letter, sensible or not, and often a bulk action first. It
// heeds only the warning that leaves the guarantee to the operator.
func (o operator) review(d dice) {
	if d.percent(40) {
		o.actInBulk(d)
	}

	for _, letter := range o.snapshots(deadLetters) {
		if o.warnsOfCopy(letter) {
			o.discard(letter)
			continue
		}

		oneOf(d, o.reprocess, o.reprocess, o.reprocess, o.resubmit, o.discard,
			o.editBody, o.editKey, o.importFile, o.restore, o.restoreToQueue)(letter)
		if o.stopSessions && o.remains(letter) {
			o.discard(letter)
		}
	}
}

func (o operator) remains(letter servicebus.Snapshot) bool {
	return slices.ContainsFunc(o.snapshots(deadLetters), func(other servicebus.Snapshot) bool {
		return other.Sequence == letter.Sequence
	})
}

func command(a journal.Action) review.Command {
	return review.Command{
		Action: a,
		Choice: review.Choice{Acknowledged: true, Again: true, UnknownProgram: true},
		Actor:  author.Actor,
		Why:    author.Why,
	}
}

// act runs a command on a dead letter in the queue.
func (o operator) act(c review.Command, letter servicebus.Snapshot) journal.Result {
	got, err := o.reviewer.Act(o.t.Context(), c, letter.Sequence)
	require.NoError(o.t, err)
	o.note(opDetail, 0, fmt.Sprintln(c.Action, letter.Key, got.Result, got.Detail))

	return got.Result
}

// actOnCopy runs a command on a message from a file or the archive.
func (o operator) actOnCopy(a journal.Action, from journal.Origin, m *opsqueue.Message) journal.Result {
	c := command(a)
	c.Origin = from
	got, err := o.reviewer.ImportOne(o.t.Context(), c, m)
	require.NoError(o.t, err)
	o.note(opDetail, 0, fmt.Sprintln(from, a, got.Result, got.Detail))

	return got.Result
}

// original returns the message that is in a queue, and not an operator's attempt at it. It is nil
// for the backlog.
func (w *world) original(letter servicebus.Snapshot) *message {
	for _, m := range w.arrived() {
		if m.sequence == letter.Sequence {
			return m
		}
	}

	return nil
}

func (o operator) copyOf(letter servicebus.Snapshot, via channel) *message {
	m := *o.original(letter)
	m.via = via
	m.fixed = true
	if via == viaReprocess {
		m.session = "" // it has lost its place
	}

	return &m
}

// apply records an attempt to run the handler in the operator's process.
func (o operator) apply(m *message, attempt func() journal.Result) {
	o.arrive(m)
	began := o.history.Position()

	o.answer(m, began, attempt())
}

// answer records the result of an attempt that began at a position in the history.
func (o operator) answer(m *message, began int, result journal.Result) {
	answer := kept
	switch {
	case result.Removed():
		answer = completed
	case result == journal.Waiting:
		answer = waited
	}
	o.note(opAnswer, m.number, string(answer))

	m.wroteNothing = !slices.ContainsFunc(o.history.Events()[began:], func(e history.Event) bool {
		return slices.ContainsFunc(e.Writes, func(w history.Write) bool {
			s := decode(w)
			return s.Request.SequenceNumber == m.sequence || s.Receipt.Request.SequenceNumber == m.sequence
		})
	})
}

// requeue records an attempt to send a copy of a dead letter to the queue.
func (o operator) requeue(letter servicebus.Snapshot, attempt func() journal.Result) {
	m := o.copyOf(letter, viaResubmit)
	m.number = 0

	o.expectResubmit(m)
	result := attempt()
	o.expectResubmit(nil)

	if sent := m.number != 0; sent != (result == journal.Resubmitted) {
		o.t.Errorf("seed %d: resubmitting %v is %s, but a copy was sent: %t", o.seed, m, result, sent)
	}
}

func (o operator) discard(letter servicebus.Snapshot) { o.act(command(journal.Discard), letter) }

func (o operator) resubmit(letter servicebus.Snapshot) {
	o.requeue(letter, func() journal.Result { return o.act(command(journal.Resubmit), letter) })
}

// reprocess first resolves a claim in doubt.
func (o operator) reprocess(letter servicebus.Snapshot) {
	m := o.copyOf(letter, viaReprocess)
	o.apply(m, func() journal.Result {
		for _, step := range o.doubtsOf(m, letter) {
			resolve := command(journal.Resolve)
			claim, held := o.claimOf(m)
			resolve.Choice.Resolution = o.finding(m, step)
			if held {
				resolve.Choice.Resolution.Attempt = claim.Request.Claim.Number
			}
			if result := o.act(resolve, letter); result.Removed() {
				return result
			}
		}

		return o.act(command(journal.Reprocess), letter)
	})
}

// doubtsOf returns the steps that a dead letter has in doubt, or "" for a call without Once.
func (o operator) doubtsOf(m *message, letter servicebus.Snapshot) []string {
	switch claim, held := o.claimOf(m); {
	case !held || outcome(letter.DeadLetterReason) != claimExpired:
		return nil
	case len(claim.steps()) == 0:
		return []string{""}
	default:
		return claim.pendingSteps()
	}
}

// resolvedOutcome is what an operator records for a call that was made without Once.
var resolvedOutcome = document{N: -1}

// finding asks the provider about a step, or about the only call of a handler without Once.
func (o operator) finding(m *message, step string) pending.Resolution {
	switch {
	case step != "" && o.provider.wasCalled(m, step):
		return pending.Resolution{Step: step, Done: true, Outcome: encode(m.Amount)}
	case step == "" && o.provider.wasCalled(m, charge):
		return pending.Resolution{Done: true, Outcome: encode(resolvedOutcome)}
	}

	return pending.Resolution{Step: step}
}

// editBody corrects the amount.
func (o operator) editBody(letter servicebus.Snapshot) {
	m := o.copyOf(letter, viaReprocess)
	m.Amount += 2
	o.edit(letter, m, opsqueue.Correction{Body: encode(m.content)})
}

const editedKey = "edited"

// editKey gives the message a key of its own. The model has no default partition for a new key.
func (o operator) editKey(letter servicebus.Snapshot) {
	if o.initial().layout == defaultKey {
		o.editBody(letter)
		return
	}

	m := o.copyOf(letter, viaReprocess)
	m.key = fmt.Sprint(editedKey, letter.Sequence)
	o.edit(letter, m, opsqueue.Correction{MessageID: m.key, Properties: map[string]string{"order": orderOf(m.key)}})
}

func (o operator) edit(letter servicebus.Snapshot, edited *message, correction opsqueue.Correction) {
	edited.corrects = o.original(letter)

	c := command(journal.Edit)
	c.Edited = map[int64]*opsqueue.Message{letter.Sequence: correction.Apply(o.peek(letter))}
	o.apply(edited, func() journal.Result { return o.act(c, letter) })
}

func (o operator) peek(letter servicebus.Snapshot) *opsqueue.Message {
	item, err := o.reviewer.Find(o.t.Context(), letter.Sequence)
	require.NoError(o.t, err)

	return item.DeadLetter
}

// exported returns a dead letter as it is read from an exported file.
func (o operator) exported(letter servicebus.Snapshot) *opsqueue.Message {
	line, err := opsqueue.ExportLine(o.peek(letter))
	require.NoError(o.t, err)

	m, err := opsqueue.ImportLine(line)
	require.NoError(o.t, err)

	return m
}

// importFile exports a dead letter and imports the line twice.
func (o operator) importFile(letter servicebus.Snapshot) {
	for _, m := range []*opsqueue.Message{o.exported(letter), o.exported(letter)} {
		o.apply(o.copyOf(letter, viaReprocess), func() journal.Result {
			return o.actOnCopy(journal.Reprocess, journal.FromFile, m)
		})
	}
}

// archive discards a dead letter and finds it in the archive. It returns nil if the discard is refused.
func (o operator) archive(letter servicebus.Snapshot) *opsqueue.Message {
	if !o.act(command(journal.Discard), letter).Removed() {
		return nil
	}

	m, err := o.reviewer.FindArchived(o.t.Context(), letter.Sequence)
	require.NoError(o.t, err)

	return m
}

func (o operator) restore(letter servicebus.Snapshot) {
	if m := o.archive(letter); m != nil {
		o.apply(o.copyOf(letter, viaReprocess), func() journal.Result {
			return o.actOnCopy(journal.Reprocess, journal.FromArchive, m)
		})
	}
}

func (o operator) restoreToQueue(letter servicebus.Snapshot) {
	if m := o.archive(letter); m != nil {
		o.requeue(letter, func() journal.Result {
			return o.actOnCopy(journal.Resubmit, journal.FromArchive, m)
		})
	}
}
