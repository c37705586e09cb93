package storetest

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// Options describe the capabilities of the store under test.
type Options struct {
	// Bubble runs each test in a testing/synctest bubble. The store must do no real I/O then.
	Bubble bool
	// RealTime also runs the tests of expiry and leases without Bubble. They wait about three
	// minutes in all.
	RealTime bool
	// TTL is true if documents can expire. TTLDelay is how long an expired one may stay visible.
	TTL      bool
	TTLDelay time.Duration
	// Unbounded is true if transactions have no size limit. Otherwise the store must permanently
	// reject a 3 MB document and 101 documents, without writing anything.
	Unbounded bool
	// Changes is true if the store keeps separate inbox records and supports changes.
	Changes bool
	// Transactions is true if the store also supports read sets, inserts, versioned deletes, routes
	// and claim steps. Without them, only the ETags that a handler passes protect its reads.
	// It also enables the tests of a [worker.GroupStore], if the store is one.
	Transactions bool
	// Predicates is true if the store also evaluates Cosmos DB predicates, in patch conditions and
	// as a [worker.QueryStore], over documents in the format and with the TTLs of cosmosstore.
	Predicates bool
	// ClaimFlags is true if the store keeps DeadLettered and OnceOnly of a [worker.ClaimRecord].
	ClaimFlags bool
	// Remove deletes a document by id, as another service would. For parts, see
	// [identity.PartDocumentID]. If it is nil, the tests that need it are skipped.
	Remove func(s worker.Store, documentID string)
}

// waits reports whether tests may wait for time to pass.
func (o Options) waits() bool { return o.Bubble || o.RealTime }

// Run tests the [worker.Store] contract on stores returned by open. A store need not be empty, but
// must not contain any of [OddKeys]. All other keys are unique to a run.
func Run(t *testing.T, open func(t *testing.T) worker.Store, o Options) {
	t.Helper()
	tests := []struct {
		name      string
		supported bool
		run       func(f *fixture)
	}{
		{"creates one document", true, createsOne},
		{"creates several documents", true, createsSeveral},
		{"recognises its own write", true, recognisesOwnWrite},
		{"equivalent JSON is a duplicate", true, recognisesDuplicate},
		{"a conflict changes nothing", true, recognisesConflict},
		{"compares with the stored fingerprint parameters", true, judgesByStoredParameters},
		{"concurrent duplicates commit once", true, racesDuplicates},
		{"concurrent conflicts have one winner", true, racesConflicts},
		{"commits are atomic", true, commitsAtomically},
		{"unusual keys do not collide", true, keepsOddKeysApart},
		{"content cannot override metadata", true, protectsMetadata},
		{"an unknown ID is not found", true, findsNothing},
		{"rejects an oversized document", !o.Unbounded, rejectsTooLarge},
		{"rejects too many documents", !o.Unbounded, rejectsTooMany},
		{"rejects invalid documents", true, rejectsInvalid},
		{"a cancelled commit can be retried", true, retriesAfterCancel},
		{"reports readiness", true, isReady},
		{"an expired key can be reused", o.TTL && o.waits(), forgetsExpired},
		{"an expired part is not missing", o.TTL && o.waits(), ignoresExpiredParts},
		{"a deleted part is missing", o.Remove != nil, reportsRemovedParts},
		{"an orphaned part is not overwritten", o.Remove != nil, keepsOrphanedParts},
		{"rejects changes beyond the transaction limits", o.Changes && !o.Unbounded, rejectsTooManyChanges},
		{"applies changes once", o.Changes, changesOnce},
		{"an outdated ETag fails the commit", o.Changes, changesUnderETag},
		{"concurrent changes lose no update", o.Changes, racesChanges},
		{"the newest version wins", o.Changes, keepsNewest},
		{"rejects changes that cannot be applied", o.Changes, rejectsChanges},
		{"untouched numbers keep their precision", o.Changes, keepsNumbers},
		{"concurrent claims have one winner", o.Changes, racesClaims},
		{"recognises its own claim", o.Changes, recognisesOwnClaim},
		{"a released claim is absent but keeps its number", o.Changes, releasesClaims},
		{"a claim expires unless renewed", o.Changes && o.waits(), renewsClaims},
		{"an expired claim is taken over once", o.Changes && o.waits(), takesClaimsOver},
		{"an outdated read fails the commit", o.Transactions, rejectsOutdatedReads},
		{"concurrent commits allow no write skew", o.Transactions, racesWriteSkew},
		{"validation leaves documents unchanged", o.Transactions, leavesReadsUnchanged},
		{"an insert does not overwrite", o.Transactions, insertsOnce},
		{"underscore members and nulls are stored", o.Transactions, keepsUserMembers},
		{"a versioned delete makes older versions stale", o.Transactions, ordersDeletes},
		{"a stale version takes precedence over a failing change", o.Transactions, ranksStaleFirst},
		{"the record keeps the routed type", o.Transactions, keepsRoute},
		{"the record keeps that its key is reusable", o.Transactions, keepsReusableKey},
		{"a claim keeps its steps", o.Transactions, keepsSteps},
		{"a claim keeps its flags", o.ClaimFlags, keepsClaimFlags},
		{"a group commits all its messages", o.Transactions, commitsGroups},
		{"an outdated read fails a group", o.Transactions, rejectsOutdatedGroups},
		{"a duplicate fails a group", o.Transactions, rejectsGroupsWithDuplicates},
		{"evaluates patch conditions", o.Predicates, evaluatesConditions},
		{"other outcomes take precedence over a false condition", o.Predicates, ranksConditionLast},
		{"rejects invalid predicates", o.Predicates, rejectsInvalidPredicates},
		{"patch paths are JSON pointers", o.Predicates, patchesEscapedPaths},
		{"patch paths lead through arrays", o.Predicates, patchesArrayElements},
		{"evaluates queries", o.Predicates, evaluatesQueries},
		{"a query returns only the partition's user documents", o.Predicates, queriesUserDocuments},
		{"created documents can be queried and patched", o.Predicates, changesCreatedDocuments},
		{"a change's TTL expires the document", o.Predicates && o.waits(), expiresChanges},
		{"expired documents match nothing", o.Predicates && o.waits(), hidesExpiredDocuments},
		{"keeps outgoing messages until sent", true, keepsMessages},
		{"keeps the remainder of a partial send", true, keepsUnsentRemainder},
		{"a failed commit adds no outgoing messages", true, dropsUncommittedMessages},
		{"concurrent relays have one winner", true, takesUpOnce},
		{"keeps a sent reply for the replay window", o.TTL, replaysMessages},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if !tt.supported {
				t.Skip("not enabled by storetest.Options")
			}

			body := func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()

				tt.run(&fixture{
					T:       t,
					ctx:     ctx,
					store:   open(t),
					options: o,
					prefix:  fmt.Sprintf("%x-", time.Now().UnixNano()),
				})
			}
			if o.Bubble {
				synctest.Test(t, body)
				return
			}

			body(t)
		})
	}
}

// A fixture holds the state of one contract test.
type fixture struct {
	*testing.T
	ctx     context.Context //nolint:containedctx // the test's deadline
	store   worker.Store
	options Options
	prefix  string
}

// commit returns a commit for a new message: an order with the given number of lines.
func (f *fixture) commit(id, body string, lines int) (worker.Commit, worker.Rehash) {
	f.Helper()
	return f.commitWith(admission.Config{}, f.prefix+id, body, lines)
}

func (f *fixture) commitWith(c admission.Config, id, body string, lines int) (worker.Commit, worker.Rehash) {
	f.Helper()
	a, err := admission.New(c)
	f.succeeds(err, "admission.New")

	// Each commit uses a distinct message, because redeliveries are judged differently from
	// duplicates.
	sequence := randomSequence()
	enqueued := time.Now().Add(-time.Second).UTC().Truncate(time.Millisecond)
	m, refusal := a.Admit(&azservicebus.ReceivedMessage{
		MessageID:      id,
		Body:           []byte(body),
		SequenceNumber: &sequence,
		EnqueuedTime:   &enqueued,
	})
	f.must(refusal == nil, "admission rejected the message: %v", refusal)

	commit := worker.Commit{
		Key: m.Key, DocumentID: m.DocumentID, Attempt: rand.Text(), Fingerprint: m.Fingerprint,
		MessageID: m.MessageID, SequenceNumber: sequence, EnqueuedAt: enqueued,
		Program: "storetest", ProgramVersion: "1.2.3",
		Documents: []worker.Document{{Type: "order", Content: []byte(body)}},
	}

	for i := range lines {
		commit.Documents = append(commit.Documents, worker.Document{
			Name: fmt.Sprintf("line-%d", i+1), Type: "line", Content: fmt.Appendf(nil, `{"line":%d}`, i+1),
		})
	}

	return commit, func(r fingerprint.Parameters) (fingerprint.Fingerprint, error) { return a.Rehash(m, r) }
}

func randomSequence() int64 { return mathrand.Int64N(1<<53) + 1 }

// judge commits c and returns its judgement. It fails the test on an error.
func (f *fixture) judge(c worker.Commit, rehash worker.Rehash) (worker.Judgement, worker.Outcome) {
	f.Helper()
	o, err := f.store.Commit(f.ctx, c)
	f.succeeds(err, "commit")
	f.must(o.Calls > 0, "Outcome.Calls: want at least 1, got %d", o.Calls)
	return worker.Judge(c, o, rehash), o
}

// requireJudgement commits c and fails the test unless its judgement is want.
func (f *fixture) requireJudgement(want worker.Judgement, c worker.Commit, rehash worker.Rehash) worker.Outcome {
	f.Helper()
	j, o := f.judge(c, rehash)
	f.equal(want, j, "the judgement of %s", c.MessageID)
	return o
}

// find returns a commit's record, which must be stored.
func (f *fixture) find(c worker.Commit) worker.Record {
	f.Helper()
	r, err := f.store.Find(f.ctx, c.Partition, c.DocumentID)
	f.succeeds(err, "find %s", c.MessageID)
	return r
}
