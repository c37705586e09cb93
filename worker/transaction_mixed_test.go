package worker_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/workertest"
)

// withEmbeddedRecords is withBank in the default partition, without separate inbox records.
func withEmbeddedRecords(t *testing.T, f func(b *bank)) {
	t.Helper()
	withBank(t, func(b *bank) {
		b.config = worker.Config{}
		b.options.InboxRecords = false
		b.options.Types = []string{"order"}
		f(b)
	})
}

// implying returns a handler that asks for no record but needs one, because it reads.
func implying(read string, change worker.Change) worker.HandlerFunc {
	return afterReading(returning(worker.Apply(change).WithoutRecord(), nil), read)
}

// impliedChanges are runs for the key "1".
var impliedChanges = map[string]worker.HandlerFunc{
	"another document":             implying("a", setBalance("a", 10)),
	"another, after the key's own": implying("1", setBalance("a", 10)),
	"the key's own document":       implying("1", setBalance("1", 10)),
	"the same without reading it":  implying("a", setBalance("1", 10)),
	"an insert of it":              implying("a", worker.Insert("1", []byte(`{"n":10}`))),
	"a version": afterReading(returning(
		worker.Apply(setBalance("a", 10)).SetVersion("a", "/n", 10).WithoutRecord(), nil), "a"),
}

func TestWithoutRecord_CollidesWithEarlierCreate(t *testing.T) {
	t.Parallel()

	for name, change := range impliedChanges {
		t.Run(name, func(t *testing.T) {
			withEmbeddedRecords(t, func(b *bank) {
				require.Equal(b, worker.Created, b.process("1", order).Judgement)

				require.Equal(b, worker.Duplicate, b.process("1", change).Judgement)
				other := b.replica(change).Process(b.Context(), received("1", `{"a":1}`))
				require.Equal(b, worker.Conflict, other.Judgement)
				require.Nil(b, b.stored("a"))
				require.Equal(b, "order", b.stored("1")["type"])
			})
		})
	}
}

func TestWithoutRecord_CollidesWithLaterCreate(t *testing.T) {
	t.Parallel()

	for name, change := range impliedChanges {
		t.Run(name, func(t *testing.T) {
			withEmbeddedRecords(t, func(b *bank) {
				require.Equal(b, worker.Created, b.process("1", change).Judgement)

				other := b.replica(worker.HandlerFunc(order)).Process(b.Context(), received("1", `{"a":1}`))
				require.Equal(b, worker.Conflict, other.Judgement)
				require.Equal(b, worker.Duplicate, b.process("1", order).Judgement)
				require.Equal(b, worker.Duplicate, b.process("1", change).Judgement)
				require.NotEqual(b, "order", b.stored("1")["type"])

				record, err := b.open().Find(b.Context(), "", "1")
				require.NoError(b, err)
				require.Empty(b, record.Type, "the message created no document")
			})
		})
	}
}

func TestWithoutRecord_CollidesWithCreateDuringRun(t *testing.T) {
	t.Parallel()

	for name, change := range impliedChanges {
		t.Run(name, func(t *testing.T) {
			withEmbeddedRecords(t, func(b *bank) {
				create := func() { require.Equal(b, worker.Created, b.process("1", order).Judgement) }

				require.Equal(b, worker.Duplicate, b.process("1", racedBy(create, change)).Judgement)
				require.Nil(b, b.stored("a"))
				require.Equal(b, "order", b.stored("1")["type"])
			})
		})
	}
}

func TestWithoutRecord_CollidesWithCreateAfterItsDelete(t *testing.T) {
	t.Parallel()

	withEmbeddedRecords(t, func(b *bank) {
		b.process("1", returning(worker.Apply(setBalance("1", 10)).WithoutRecord(), nil))
		toggle := func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			if n, err := balanceOf(ctx, m, "1"); err != nil || n > 0 {
				return worker.Apply(worker.Delete("1", "")).WithoutRecord(), err
			}
			return order(ctx, m)
		}

		require.Equal(b, worker.Created, b.process("1", toggle).Judgement)
		require.Equal(b, worker.Duplicate, b.process("1", toggle).Judgement)
		require.Nil(b, b.stored("1"))
	})
}

func TestWithoutRecord_ReceiptCollidesWithCreate(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		b := &bank{T: t, env: workertest.Start(t, func(o *testenv.Options) { o.PartitionKey = "/id" })}
		b.options = b.env.StoreOptions()
		b.options.Types = []string{"order"}

		require.Equal(b, worker.Created, b.process("1", order).Judgement)
		require.Equal(b, worker.Duplicate, b.process("1", implying("1", worker.Delete("1", ""))).Judgement)
		require.Equal(b, "order", b.stored("1")["type"])

		require.Equal(b, worker.Created, b.process("2", implying("2", setBalance("2", 10))).Judgement)
		require.Equal(b, worker.Duplicate, b.process("2", order).Judgement)
	})
}

func TestWithoutRecord_ReportsMissingTargetBesideCreates(t *testing.T) {
	t.Parallel()

	withEmbeddedRecords(t, func(b *bank) {
		result := b.process("1", implying("a", worker.Patch("1", worker.Set("/n", 1))))

		require.Equal(b, reason.ChangeTargetMissing, result.Reason)
		require.Nil(b, b.stored("1"))
	})
}

func TestWithoutRecord_LeavesOtherServicesTheKeysID(t *testing.T) {
	t.Parallel()

	withEmbeddedRecords(t, func(b *bank) {
		b.process("1", returning(worker.Apply(setBalance("1", 5)).WithoutRecord(), nil))
		before := b.stored("1")
		require.Equal(b, worker.Created, b.process("1", implying("a", setBalance("a", 10))).Judgement)
		require.Equal(b, before, b.stored("1"))

		b.options.Types = nil
		require.Equal(b, worker.Created, b.process("2", implying("2", setBalance("b", 10))).Judgement)
		require.Nil(b, b.stored("2"), "a program that creates nothing does not own the id")

		b.process("3", order)
		update := b.replica(implying("3", setBalance("3", 10)))
		require.Equal(b, worker.Duplicate, update.Process(b.Context(), received("3", `{}`)).Judgement)
		require.Equal(b, worker.Created, update.Process(b.Context(), received("3", `{"a":1}`)).Judgement)
	})
}

func TestCreate_StaysOneRequest(t *testing.T) {
	t.Parallel()

	withEmbeddedRecords(t, func(b *bank) {
		require.Equal(b, 1, b.process("1", order).Calls)
	})
}

func TestInboxRecords_RepeatOfAnEmbeddedRecordIsADuplicate(t *testing.T) {
	t.Parallel()

	for _, claim := range []worker.ClaimConfig{{}, {Lease: lease}} {
		for _, h := range []worker.HandlerFunc{booking(10), implying("a", setBalance("a", 10))} {
			withEmbeddedRecords(t, func(b *bank) {
				b.config.Program = "bank"
				b.config.Manifest.Source = "orders"
				b.work(order, "1")

				b.options.InboxRecords = true
				b.config.Claim = claim
				b.work(b.charging(h), "1")

				b.requireCharges(0)
				require.Nil(b, b.stored("a"))
			})
		}
	}
}
