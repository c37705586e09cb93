package history_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/history"
)

var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// script builds a log whose events are one second apart.
func script(events ...history.Event) *history.Log {
	l := history.New()
	for i, e := range events {
		if e.At.IsZero() {
			e.At = began.Add(time.Duration(i) * time.Second)
		}
		l.Add(e)
	}
	return l
}

func broker(op, key string, sequence int64, lock string) history.Event {
	return history.Event{Op: op, Entity: "orders", Key: key, Sequence: sequence, Lock: lock, Effect: true}
}

func store(op, id string, status int, documents ...string) history.Event {
	return history.Event{Op: op, Entity: "orders/orders", Key: id, Partition: `["` + id + `"]`, Status: status,
		Effect: status == 201 || (op == history.ExecuteBatch && status == 200), Documents: documents}
}

// readBatch returns a read-only batch.
func readBatch(id, note string) history.Event {
	e := store(history.ExecuteBatch, id, 200)
	e.Effect = false
	e.Note = note
	return e
}

// garbled returns a read whose response was injected by a fault.
func garbled(id string) history.Event {
	e := store(history.ReadDocument, id, 200)
	e.Note = "fault before the effect: garble"
	return e
}

// changes returns a batch that sets a document's version and creates others.
func changes(id string, version int, created ...string) history.Event {
	e := store(history.ExecuteBatch, id, 200, created...)
	for _, c := range created {
		e.Writes = append(e.Writes, history.Write{ID: c, Created: true, Body: []byte("{}")})
	}
	e.Partition = `["p"]`
	e.Writes = append(e.Writes, history.Write{ID: id, Body: fmt.Appendf(nil, `{"version":%d}`, version)})
	return e
}

// deletes returns a batch that deletes a document.
func deletes(id string) history.Event {
	e := store(history.ExecuteBatch, id, 200)
	e.Writes = []history.Write{{ID: id}}
	return e
}

// projection describes a consumer that changes documents. Its inbox record IDs begin with r.
var projection = history.Expect{Record: isRecord, Version: "version", Changes: func(id string) history.Change {
	if isRecord(id) {
		return history.Never
	}
	return history.WithRecord
}}

// carried describes a consumer whose documents carry a copy of the inbox record.
var carried = history.Expect{
	DocumentID: func(id string) string { return "r" + id },
	Carrier:    func(id string) string { return id },
}

func isRecord(id string) bool { return strings.HasPrefix(id, "r") }

func deadLetter(key string, sequence int64, lock, reason string) history.Event {
	e := broker(history.DeadLetter, key, sequence, lock)
	e.Note = reason
	return e
}

// guardOf treats "a~1" as a part of "a".
func guardOf(id string) (string, bool) { g, _, isPart := strings.Cut(id, "~"); return g, isPart }

func TestCheck_AcceptsValidHistories(t *testing.T) {
	tests := []struct {
		name   string
		events []history.Event
		expect history.Expect
	}{
		{name: "new order", events: []history.Event{
			broker(history.Send, "a", 1, ""), broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 201), broker(history.Complete, "a", 1, "L1"),
		}, expect: history.Expect{Drained: true, Stored: []string{"a"}}},
		{name: "duplicate", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 201),
			broker(history.Complete, "a", 1, "L1"),
			broker(history.Send, "a", 2, ""),
			broker(history.Lock, "a", 2, "L2"),
			store(history.CreateDocument, "a", 409),
			store(history.ReadDocument, "a", 200),
			broker(history.Complete, "a", 2, "L2"),
		}, expect: history.Expect{Drained: true}},
		{name: "crash between commit and completion", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 201),
			{Op: history.LockExpired, Entity: "orders", Key: "a", Sequence: 1, Lock: "L1", Effect: true},
			broker(history.Lock, "a", 1, "L2"),
			store(history.CreateDocument, "a", 409),
			store(history.ReadDocument, "a", 200),
			broker(history.Complete, "a", 1, "L2"),
		}, expect: history.Expect{Drained: true}},
		{name: "look first with a batch", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			store(history.CreateDocument, "a", 201),
			broker(history.Lock, "a", 1, "L1"),
			readBatch("a", ""),
			broker(history.Complete, "a", 1, "L1"),
		}},
		{name: "look first with a point read", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 201),
			broker(history.Lock, "a", 1, "L2"),
			store(history.ReadDocument, "a", 200),
			broker(history.Complete, "a", 1, "L2"),
		}},
		{name: "versions with gaps", expect: projection, events: []history.Event{
			{
				Op:     history.CreateDocument,
				Entity: "orders/orders",
				Key:    "a",
				Effect: true,
				Note:   history.Seeded,
				Writes: []history.Write{{ID: "a", Created: true, Body: []byte(`{"version":1}`)}},
			},
			changes("a", 2, "r1"),
			changes("a", 7, "r2"),
			store(history.ExecuteBatch, "r3", 200, "r3"),
		}},
		{
			name:   "write without a record",
			expect: history.Expect{Changes: func(string) history.Change { return history.Freely }},
			events: []history.Event{
				broker(history.Send, "a", 1, ""),
				broker(history.Lock, "a", 1, "L1"),
				changes("a", 1),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{name: "concurrent copies", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Send, "a", 2, ""),
			broker(history.Lock, "a", 1, "L1"),
			broker(history.Lock, "a", 2, "L2"),
			store(history.CreateDocument, "a", 201),
			store(history.CreateDocument, "a", 409),
			store(history.ReadDocument, "a", 200),
			broker(history.Complete, "a", 2, "L2"),
			broker(history.Complete, "a", 1, "L1"),
		}, expect: history.Expect{Drained: true}},
		{name: "batch with parts", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.ExecuteBatch, "a", 200, "a", "a~1", "a~2"),
			broker(history.Complete, "a", 1, "L1"),
		}, expect: history.Expect{Drained: true, Stored: []string{"a~2", "a", "a~1"}}},
		{name: "read after a failed batch", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.ExecuteBatch, "a", 207),
			store(history.ReadDocument, "a", 200),
			broker(history.Complete, "a", 1, "L1"),
		}},
		{name: "batch read after a 404", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 409),
			store(history.ReadDocument, "a", 404),
			readBatch("a", ""),
			broker(history.Complete, "a", 1, "L1"),
		}},
		{name: "carrier read after a 404", expect: carried, events: []history.Event{
			store(history.ExecuteBatch, "r1", 200, "r1", "1"),
			broker(history.Send, "1", 1, ""),
			broker(history.Lock, "1", 1, "L1"),
			store(history.ExecuteBatch, "r1", 409),
			store(history.ReadDocument, "r1", 404),
			store(history.ReadDocument, "1", 200),
			broker(history.Complete, "1", 1, "L1"),
		}},
		{name: "carrier of a copy that commits between two reads", expect: carried, events: []history.Event{
			broker(history.Send, "1", 1, ""),
			broker(history.Lock, "1", 1, "L1"),
			store(history.ExecuteBatch, "r1", 207),
			broker(history.Send, "1", 2, ""),
			broker(history.Lock, "1", 2, "L2"),
			store(history.ExecuteBatch, "r1", 200, "r1", "1"),
			broker(history.Complete, "1", 2, "L2"),
			readBatch("1", ""),
			broker(history.Complete, "1", 1, "L1"),
		}},
		{name: "discarded dead letter", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			store(history.CreateDocument, "a", 409),
			store(history.ReadDocument, "a", 200),
			deadLetter("a", 1, "L1", "ContentConflict"),
			{Op: history.Lock, Entity: "orders/$DeadLetterQueue", Key: "a", Sequence: 1, Lock: "L2", Effect: true},
			{Op: history.Complete, Entity: "orders/$DeadLetterQueue", Key: "a", Sequence: 1, Lock: "L2", Effect: true},
		}, expect: history.Expect{Drained: true, Reasons: []string{"ContentConflict"}}},
		{name: "lock renewal", events: []history.Event{
			broker(history.Send, "a", 1, ""),
			broker(history.Lock, "a", 1, "L1"),
			broker(history.Renew, "a", 1, "L1"),
			broker(history.Renew, "a", 1, "L1"),
			broker(history.Abandon, "a", 1, "L1"),
		}, expect: history.Expect{LockDuration: time.Second}},
		{name: "create after expiry", events: []history.Event{
			store(history.CreateDocument, "a", 201),
			{Op: history.ExpireDocument, Entity: "orders/orders", Key: "a", Partition: `["a"]`, Effect: true},
			store(history.CreateDocument, "a", 201),
		}},
		{
			name: "delete in a batch",
			expect: history.Expect{
				Stored:  []string{"r1"},
				Changes: func(string) history.Change { return history.Freely },
			},
			events: []history.Event{
				store(history.ExecuteBatch, "r1", 200, "r1", "o"), deletes("o"),
			},
		},
		{name: "dead-lettered by the broker", events: []history.Event{
			broker(history.Send, "a", 1, ""), deadLetter("a", 1, "", "TTLExpiredException"),
		}, expect: history.Expect{Drained: true}},
		{name: "undrained run", events: []history.Event{broker(history.Send, "a", 1, "")}},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.expect.Guard = guardOf
			require.NoError(t, history.Check(script(tt.events...).Events(), tt.expect))
		})
	}
}

func TestCheck_FindsViolations(t *testing.T) {
	tests := []struct {
		name   string
		events []history.Event
		expect history.Expect
		want   string
	}{
		{
			name: "message left on the queue",
			want: `message "a" (sequence number 1 of orders) is still on the queue`,
			events: []history.Event{
				broker(history.Send, "a", 1, ""),
				broker(history.Lock, "a", 1, "L1"),
				broker(history.Abandon, "a", 1, "L1"),
			},
			expect: history.Expect{Drained: true},
		},
		{
			name:   "expired message",
			want:   "was removed without settlement",
			events: []history.Event{broker(history.Send, "a", 1, ""), broker(history.Expired, "a", 1, "")},
			expect: history.Expect{Drained: true},
		},
		{
			name: "removed twice",
			want: "left the queue more than once",
			events: []history.Event{
				broker(history.Send, "a", 1, ""),
				broker(history.Lock, "a", 1, "L1"),
				deadLetter("a", 1, "L1", "NotJSON"),
				broker(history.Lock, "a", 1, "L2"),
				deadLetter("a", 1, "L2", "NotJSON"),
			},
		},
		{
			name:   "carrier read without a 404",
			want:   "without writing or reading document r1",
			expect: carried,
			events: []history.Event{
				store(history.ExecuteBatch, "r1", 200, "r1", "1"),
				broker(history.Send, "1", 1, ""),
				broker(history.Send, "1", 2, ""),
				broker(history.Lock, "1", 1, "L1"),
				broker(history.Lock, "1", 2, "L2"),
				store(history.ReadDocument, "r1", 200),
				store(history.ReadDocument, "1", 200),
				broker(history.Complete, "1", 1, "L1"),
				broker(history.Complete, "1", 2, "L2"),
			},
		},
		{
			name:   "carrier from another transaction",
			want:   "without writing or reading document r1",
			expect: carried,
			events: []history.Event{
				store(history.CreateDocument, "1", 201),
				broker(history.Send, "1", 1, ""),
				broker(history.Lock, "1", 1, "L1"),
				store(history.ReadDocument, "r1", 404),
				store(history.ReadDocument, "1", 200),
				broker(history.Complete, "1", 1, "L1"),
			},
		},
		{
			name: "completion after a garbled read",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Send, "a", 1, ""),
				broker(history.Lock, "a", 1, "L1"),
				garbled("a"),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "completion without a request",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Send, "a", 1, ""),
				broker(history.Lock, "a", 1, "L1"),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "completion after an unread 409",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 409),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "completion after a 429",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 429),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "completion after a 404",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 409),
				store(history.ReadDocument, "a", 404),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "completion after an injected batch response",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 409),
				readBatch("a", "fault before the effect: refuse"),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "proof from an earlier delivery",
			want: "without writing or reading document a",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 201),
				broker(history.Abandon, "a", 1, "L1"),
				broker(history.Lock, "a", 1, "L2"),
				broker(history.Complete, "a", 1, "L2"),
			},
		},
		{
			name: "one proof for two completions",
			want: "(1 of 2)",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				broker(history.Lock, "a", 2, "L2"),
				store(history.CreateDocument, "a", 201),
				broker(history.Complete, "a", 1, "L1"),
				broker(history.Complete, "a", 2, "L2"),
			},
		},
		{
			name:   "receive and delete",
			want:   "without writing or reading document a",
			events: []history.Event{broker(history.Send, "a", 1, ""), broker(history.Take, "a", 1, "")},
		},
		{
			name:   "proof for another key",
			want:   "without writing or reading document doc-a",
			expect: history.Expect{DocumentID: func(id string) string { return "doc-" + id }},
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				store(history.CreateDocument, "a", 201),
				broker(history.Complete, "a", 1, "L1"),
			},
		},
		{
			name: "expired lock",
			want: "without a lock",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				broker(history.LockExpired, "a", 1, "L1"),
				broker(history.Abandon, "a", 1, "L1"),
			},
		},
		{
			name: "lock of an earlier delivery",
			want: "with the lock of another delivery",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				broker(history.Lock, "a", 1, "L2"),
				broker(history.Abandon, "a", 1, "L1"),
			},
		},
		{
			name: "settled twice",
			want: "without a lock",
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				broker(history.Abandon, "a", 1, "L1"),
				broker(history.Abandon, "a", 1, "L1"),
			},
		},
		{
			name:   "lock held too long",
			want:   "3s after its lock began",
			expect: history.Expect{LockDuration: time.Second},
			events: []history.Event{
				broker(history.Lock, "a", 1, "L1"),
				{Op: history.Peek},
				{Op: history.Peek},
				broker(history.Abandon, "a", 1, "L1"),
			},
		},
		{
			name:   "no dead-letter reason",
			want:   "dead-lettered without a reason",
			events: []history.Event{broker(history.Lock, "a", 1, "L1"), deadLetter("a", 1, "L1", "")},
		},
		{
			name:   "unexpected dead-letter reason",
			want:   "dead-lettered for MaxDeliveryCountExceeded",
			expect: history.Expect{Reasons: []string{"NotJSON"}},
			events: []history.Event{deadLetter("a", 1, "", "MaxDeliveryCountExceeded")},
		},
		{
			name:   "second create",
			want:   `document "a" was created twice [#1 cosmosdb.create, #2 cosmosdb.create]`,
			events: []history.Event{store(history.CreateDocument, "a", 201), store(history.CreateDocument, "a", 201)},
		},
		{
			name: "second create in a batch",
			want: `document "a" was created twice`,
			events: []history.Event{
				store(history.CreateDocument, "a", 201),
				store(history.ExecuteBatch, "a", 200, "a"),
			},
		},
		{
			name:   "overwrite",
			want:   "overwritten or changed",
			events: []history.Event{{Op: history.UpsertDocument, Key: "a", Effect: true}},
		},
		{
			name:   "immutable document changed in a batch",
			want:   "overwritten or changed",
			events: []history.Event{changes("a", 1, "r")},
			expect: history.Expect{Record: isRecord},
		},
		{
			name:   "change without a record",
			want:   `document "a" was written with 0 new records`,
			expect: projection,
			events: []history.Event{changes("a", 1)},
		},
		{
			name:   "change before its record",
			want:   `document "a" was written with 0 new records`,
			expect: projection,
			events: []history.Event{changes("a", 1), store(history.ExecuteBatch, "r", 200, "r")},
		},
		{
			name:   "change with two records",
			want:   `document "a" was written with 2 new records`,
			expect: projection,
			events: []history.Event{changes("a", 1, "r1", "r2")},
		},
		{
			name:   "decreasing version",
			want:   `document "a" went from version 2 to 1`,
			expect: projection,
			events: []history.Event{changes("a", 2, "r1"), changes("a", 1, "r2")},
		},
		{
			name:   "repeated version",
			want:   `document "a" went from version 2 to 2`,
			expect: projection,
			events: []history.Event{changes("a", 2, "r1"), changes("a", 2, "r2")},
		},
		{
			name:   "part without its parent",
			want:   `document "a~1" was created without "a"`,
			events: []history.Event{store(history.CreateDocument, "a~1", 201)},
		},
		{
			name:   "part after its parent",
			want:   `document "a~1" was created without "a"`,
			events: []history.Event{store(history.CreateDocument, "a", 201), store(history.CreateDocument, "a~1", 201)},
		},
		{
			name:   "partial batch",
			want:   `only 1 of the 2 documents of "a" are stored`,
			expect: history.Expect{Stored: []string{"a"}},
			events: []history.Event{store(history.ExecuteBatch, "a", 200, "a", "a~1")},
		},
		{
			name:   "missing document",
			want:   `document "a" was created but is missing`,
			expect: history.Expect{Stored: []string{}},
			events: []history.Event{store(history.CreateDocument, "a", 201)},
		},
		{
			name:   "unexpected document",
			want:   `document "b" is stored but was never created`,
			expect: history.Expect{Stored: []string{"b"}},
		},
		{
			name:   "unimplemented broker request",
			want:   "not implemented: topics",
			events: []history.Event{{Op: history.Refused, Entity: "topics"}},
		},
		{
			name:   "unimplemented store request",
			want:   "not implemented: triggers",
			events: []history.Event{{Op: history.RefusedByCosmos, Entity: "triggers"}},
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.expect.Guard = guardOf
			err := history.Check(script(tt.events...).Events(), tt.expect)
			require.ErrorContains(t, err, "invariant violated")
			require.ErrorContains(t, err, tt.want)
		})
	}
}

func TestExamine_EveryInvariantCanFail(t *testing.T) {
	events := script(
		broker(history.Send, "left", 9, ""),
		broker(history.Lock, "a", 1, "L1"),
		broker(history.Complete, "a", 1, "L1"),
		broker(history.Complete, "a", 1, "L1"),
		deadLetter("b", 2, "", ""),
		store(history.CreateDocument, "c~1", 201),
		store(history.CreateDocument, "c~1", 201),
		changes("d", 2),
		changes("d", 1),
		history.Event{Op: history.Refused, Entity: "sessions"},
	).Events()

	expect := projection
	expect.Drained = true
	expect.Guard = guardOf
	expect.Stored = []string{}

	report := history.Examine(events, expect)
	for _, p := range report {
		require.NotEmpty(t, p.Broken, "not violated: %s", p.Sentence)
		require.Positive(t, p.Checked, p.Sentence)
		require.ErrorContains(t, report.Err(), p.Sentence)
	}
}

func TestCheck_TruncatesLongErrors(t *testing.T) {
	var events []history.Event
	for i := range 1000 {
		events = append(events, deadLetter(fmt.Sprint(i), int64(i+1), "", ""))
	}
	err := history.Check(script(events...).Events(), history.Expect{})
	require.ErrorContains(t, err, "(1000 of 1000)")
	require.ErrorContains(t, err, "and 995 more")
	require.Less(t, len(err.Error()), 2000)
}

func TestVerify_SavesOnlyOnFailure(t *testing.T) {
	dir := t.TempDir()
	good := script(store(history.CreateDocument, "a", 201))
	require.NoError(t, history.Verify(good, history.Expect{}, 7, dir))
	kept, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, kept)

	bad := script(store(history.CreateDocument, "a", 201), store(history.CreateDocument, "a", 201))
	err = history.Verify(bad, history.Expect{}, 7, dir)
	require.ErrorContains(t, err, "seed 7; the history is in "+dir)
	kept, readErr := os.ReadDir(dir)
	require.NoError(t, readErr)
	require.Len(t, kept, 1)
	text, readErr := os.ReadFile(dir + "/" + kept[0].Name())
	require.NoError(t, readErr)
	require.Equal(t, 2, strings.Count(string(text), `"op":"cosmosdb.create"`))
}

func TestVerify_ReportsSaveError(t *testing.T) {
	bad := script(store(history.CreateDocument, "a", 201), store(history.CreateDocument, "a", 201))
	err := history.Verify(bad, history.Expect{}, 7, t.TempDir()+"/missing")
	require.ErrorContains(t, err, "created twice")
	require.ErrorContains(t, err, "could not be saved")
}

func TestExamine_IgnoresTrialWrites(t *testing.T) {
	const id = "~probe.write.A"
	events := script(store(history.CreateDocument, id, 201)).Events()

	for _, stored := range [][]string{{}, {id}} {
		for _, p := range history.Examine(events, history.Expect{Stored: stored}) {
			require.Empty(t, p.Broken, p.Sentence)
		}
	}
}
