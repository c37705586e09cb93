package worker_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/reason"
)

const (
	byOrder    = "body:/order"
	byShipment = "body:/order,body:/shipment"

	firstShipment   = `{"order":"A","shipment":1,"at":1}`
	changedShipment = `{"order":"A","shipment":1,"at":2}`
	secondShipment  = `{"order":"A","shipment":2,"at":2}`
)

// useKey records a key source in the manifest, with any other changes to the bank's settings.
func (b *bank) useKey(source string) {
	key, err := admission.ParseKeySource(source)
	require.NoError(b, err)

	b.config.Program = "bank"
	b.config.Manifest.Source = "orders"
	b.config.Admission.KeySource = key
	migration := worker.Migration{Reason: "test", Overlap: time.Hour}
	require.NoError(b, worker.MigrateManifest(b.Context(), b.config, b.open(), migration))
}

// ship processes a message with a sequence number of its own.
func (b *bank) ship(h worker.Handler, sequence int64, id, body string) worker.Result {
	m := bankMessage(id, body)
	m.SequenceNumber = &sequence
	return b.replica(h).Process(b.Context(), m)
}

func TestMigration_RecordUnderFormerKey(t *testing.T) {
	t.Parallel()

	keepBodies := func(b *bank) { b.options.KeepBodies = true }
	for name, tt := range map[string]struct {
		from, to      string
		before, after func(*bank)
		id, body      string
		want          worker.Judgement
	}{
		"another shipment": {from: byOrder, to: byShipment, id: "2", body: secondShipment, want: worker.Created},
		"another shipment than the kept body, with its MessageId": {
			from: "message-id", to: byShipment, before: keepBodies, id: "1", body: secondShipment, want: worker.Created,
		},
		"another shipment than the kept body": {
			from: byOrder, to: byShipment, before: keepBodies, id: "2", body: secondShipment, want: worker.Created,
		},
		"a duplicate": {from: byOrder, to: "message-id", id: "2", body: firstShipment, want: worker.Duplicate},
		"a changed copy of the kept body": {
			from: byOrder, to: byShipment, before: keepBodies, id: "2", body: changedShipment, want: worker.Conflict,
		},
		"a changed copy with the MessageId": {
			from: byOrder, to: byOrder + ",message-id", id: "1", body: changedShipment, want: worker.Conflict,
		},
		"a coarser key": {from: byShipment, to: byOrder, id: "2", body: changedShipment, want: worker.Conflict},
		"a key with the same value": {
			from: "message-id", to: "property:account", id: "p", body: secondShipment, want: worker.Conflict,
			after: func(b *bank) { b.config.Admission.Consumer = "renamed" },
		},
		"another consumer": {
			from: byOrder, to: byOrder, id: "2", body: secondShipment, want: worker.Conflict,
			after: func(b *bank) { b.config.Admission.Consumer = "renamed" },
		},
		"another partition": {
			from: byOrder, to: byOrder, id: "2", body: secondShipment, want: worker.Conflict,
			after: func(b *bank) { b.config.Admission.Partition = admission.MustParsePartitionSource(byOrder) },
		},
		"other hash settings": {
			from: byOrder, to: byShipment, id: "2", body: changedShipment, want: worker.Conflict,
			after: func(b *bank) { b.config.Admission.Ignore = []string{"/at"} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			withBank(t, func(b *bank) {
				if tt.before != nil {
					tt.before(b)
				}
				b.useKey(tt.from)

				first := "1"
				if tt.from == "message-id" {
					first = tt.id
				}
				require.Equal(b, worker.Created, b.ship(booking(10), 1, first, firstShipment).Judgement)

				if tt.after != nil {
					tt.after(b)
				}
				b.useKey(tt.to)
				require.Equal(b, tt.want, b.ship(booking(10), 2, tt.id, tt.body).Judgement)
			})
		})
	}
}

func TestMigration_ReusedMessageIDIsLeftToTheOperator(t *testing.T) {
	t.Parallel()

	for _, keys := range [][2]string{
		{"message-id", byOrder},
		{"message-id", "message-id,body:/shipment"},
		{byOrder, byShipment},
	} {
		withClaims(t, worker.Intervene, func(b *bank) {
			b.useKey(keys[0])
			b.ship(b.topUp(nil), 1, "1", firstShipment)

			b.useKey(keys[1])
			require.Equal(b, worker.Conflict, b.ship(b.topUp(nil), 2, "1", changedShipment).Judgement, keys)
			require.Equal(b, worker.Conflict, b.ship(b.topUp(nil), 3, "1", secondShipment).Judgement, keys)
			b.requireCharges(1)

			reprocess := func(body string) worker.Judgement {
				m := bankMessage("1", body)
				m.SequenceNumber = new(int64(3))
				m.DeadLetterReason = new(reason.ContentConflict)
				return b.replica(b.topUp(nil)).Process(b.Context(), m).Judgement
			}
			require.Equal(b, worker.Duplicate, reprocess(firstShipment), keys)
			require.Equal(b, worker.Created, reprocess(secondShipment), keys)
			b.requireCharges(2)
		})
	}
}

func TestMigration_ChangedCopyOfStoredDocumentIsAConflict(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.useKey("message-id")
		b.ship(worker.HandlerFunc(order), 1, "1", firstShipment)

		b.useKey(byOrder)
		require.Equal(b, worker.Conflict, b.ship(worker.HandlerFunc(order), 2, "1", changedShipment).Judgement)
	})
}

func TestMigration_ShapedDocumentProvesNoOtherKey(t *testing.T) {
	t.Parallel()

	lowerCase := worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: "order", Content: bytes.ToLower(m.Body)}), nil
	})

	withBank(t, func(b *bank) {
		b.useKey("message-id")
		b.ship(lowerCase, 1, "1", firstShipment)

		b.useKey(byOrder)
		require.Equal(b, worker.Conflict, b.ship(lowerCase, 2, "1", changedShipment).Judgement)
	})
}

func TestMigration_OriginalOfAnEditIsAConflict(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.useKey(byOrder)
		b.ship(booking(10), 1, "1", changedShipment)

		b.useKey(byShipment)
		require.Equal(b, worker.Conflict, b.ship(booking(10), 1, "1", firstShipment).Judgement)
	})
}

// alteredFinds is a store that changes what Find returns.
type alteredFinds struct {
	*cosmosstore.Store
	alter func(*worker.Record)
}

func (s alteredFinds) Find(ctx context.Context, partition, id string) (worker.Record, error) {
	r, err := s.Store.Find(ctx, partition, id)
	s.alter(&r)
	return r, err
}

func TestMigration_IncomparableRecordStopsAnotherShipment(t *testing.T) {
	t.Parallel()

	for want, alter := range map[worker.Judgement]func(*worker.Record){
		worker.Conflict:      func(r *worker.Record) { r.Erased = true },
		worker.HashMissing:   func(r *worker.Record) { r.Fingerprint = nil },
		worker.UnknownRecord: func(r *worker.Record) { r.Unknown = "version 9" },
	} {
		withBank(t, func(b *bank) {
			b.useKey(byOrder)
			b.ship(booking(10), 1, "1", firstShipment)

			b.useKey(byShipment)
			p, err := worker.NewPipeline(b.config, alteredFinds{b.open(), alter}, booking(10))
			require.NoError(b, err)

			m := bankMessage("2", secondShipment)
			m.SequenceNumber = new(int64(2))
			require.Equal(b, want, p.Process(b.Context(), m).Judgement)
		})
	}
}

func TestMigration_LookupPassesOverAnotherShipment(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		b.useKey(byOrder)
		b.ship(booking(10), 7, "1", firstShipment)

		b.useKey(byShipment)
		key, _, err := b.replica(booking(10)).Lookup(b.Context(), bankMessage("2", secondShipment))
		require.ErrorIs(b, err, worker.ErrNotFound)
		require.Equal(b, `["A",2]`, key.Value)
	})
}

func TestMigration_StepUnderFormerKeyIsNotRepeated(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.useKey(byOrder)
		b.ship(followedBy(b.topUp(nil), returning(worker.Effects{}, errors.New("failed"))), 1, "1", firstShipment)

		b.useKey(byShipment)
		require.Equal(b, worker.Conflict, b.ship(b.topUp(nil), 2, "2", changedShipment).Judgement)
		require.Equal(b, worker.Conflict, b.ship(b.topUp(nil), 3, "3", secondShipment).Judgement)
		require.Equal(b, worker.Created, b.ship(b.topUp(nil), 1, "1", firstShipment).Judgement)
		b.requireCharges(1)

		require.Equal(b, worker.Created, b.ship(b.topUp(nil), 3, "3", secondShipment).Judgement)
		b.requireCharges(2)
		b.requireBalance("a", 20)
	})
}

func TestMigration_LiveClaimUnderFormerKeyIsWaitedFor(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.TakeOver, func(b *bank) {
		b.config.Claim.OnceOnly = true
		b.useKey(byOrder)

		migrating := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			b.useKey(byShipment)
			require.Equal(b, worker.InProgress, b.ship(b.topUp(nil), 2, "2", firstShipment).Judgement)
			require.Equal(b, worker.InProgress, b.ship(b.topUp(nil), 3, "3", secondShipment).Judgement)
			return b.topUp(nil)(ctx, m)
		})
		require.Equal(b, worker.Created, b.ship(migrating, 1, "1", firstShipment).Judgement)

		require.Equal(b, worker.Duplicate, b.ship(b.topUp(nil), 2, "2", firstShipment).Judgement)
		require.Equal(b, worker.Created, b.ship(b.topUp(nil), 3, "3", secondShipment).Judgement)
		b.requireCharges(2)
	})
}

// crashAfterClaim leaves a claim without calls for the first shipment, and lets it expire.
func (b *bank) crashAfterClaim() {
	b.config.Claim.OnceOnly = true
	b.useKey(byOrder)
	b.ship(worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		b.storeOutage(time.Minute)
		return worker.Effects{}, errors.New("failed")
	}), 1, "1", firstShipment)
	time.Sleep(5 * time.Minute)
}

func TestMigration_ClaimWithoutCallsIsNotTakenOverUnderFormerKey(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.crashAfterClaim()
		b.useKey(byShipment)

		r := b.ship(b.topUp(nil), 2, "2", secondShipment)
		require.Equal(b, worker.Created, r.Judgement)
		require.Equal(b, `["A",2]`, r.Commit.Key.Value)
		require.Equal(b, worker.Created, b.ship(b.topUp(nil), 1, "1", firstShipment).Judgement)
	})
}

func TestMigration_CommitInPlaceOfAnExpiredClaimIsNoConflict(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		b.crashAfterClaim()
		former := b.replica(b.topUp(nil))
		require.Equal(b, worker.ClaimExpired, former.Preview(b.Context(), bankMessage("1", firstShipment)).Judgement)

		// A replica that has not noticed the migration commits between the lookup and the release.
		b.useKey(byShipment)
		overtake := func(r *worker.Record) {
			if r.Claim != nil {
				require.True(b, former.Process(b.Context(), bankMessage("1", firstShipment)).Committed())
			}
		}
		p, err := worker.NewPipeline(b.config, alteredFinds{b.open(), overtake}, b.topUp(nil))
		require.NoError(b, err)

		m := bankMessage("2", secondShipment)
		m.SequenceNumber = new(int64(99))
		require.Equal(b, worker.Created, p.Process(b.Context(), m).Judgement)
		b.requireBalance("a", 20)
	})
}
