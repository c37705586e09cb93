package storetest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// outbox returns the store as an outbox, or skips the test.
func (f *fixture) outbox() worker.Outbox {
	f.Helper()
	o, ok := f.store.(worker.Outbox)
	if !ok {
		f.Skip("the store does not implement worker.Outbox")
	}
	return o
}

// sending returns a commit for an order with the named outgoing messages.
func (f *fixture) sending(id string, names ...string) (worker.Commit, worker.Rehash) {
	f.Helper()
	c, rehash := f.commit(id, `{"amount":40}`, 0)
	for _, name := range names {
		c.Messages = append(c.Messages, worker.Sending{
			To:        "stock",
			Name:      name,
			MessageID: identity.OutgoingMessageID(c.DocumentID, name),
			Line:      fmt.Appendf(nil, `{"body":"%s <&> 12345678901234567890"}`, name),
		})
	}
	return c, rehash
}

// pending returns a commit's unsent messages and whether there are any.
func (f *fixture) pending(c worker.Commit) (worker.Unsent, bool) {
	f.Helper()
	u, err := f.outbox().Pending(f.ctx, c.Partition, c.DocumentID)
	if errors.Is(err, worker.ErrNotFound) {
		return worker.Unsent{}, false
	}
	f.succeeds(err, "pending of %s", c.MessageID)
	return u, true
}

// overdue returns a commit's outbox if it has been idle for at least untouched.
func (f *fixture) overdue(c worker.Commit, untouched time.Duration) (worker.Unsent, bool) {
	f.Helper()
	all, err := f.outbox().
		Overdue(f.ctx, untouched, 1000, func(u worker.Unsent) bool { return u.DocumentID == c.DocumentID })
	f.succeeds(err, "overdue")
	i := slices.IndexFunc(all, func(u worker.Unsent) bool { return u.DocumentID == c.DocumentID })
	if i < 0 {
		return worker.Unsent{}, false
	}
	return all[i], true
}

func keepsMessages(f *fixture) {
	c, rehash := f.sending("m", "accepted", "reserve")
	f.requireJudgement(worker.Created, c, rehash)
	u, ok := f.pending(c)
	f.must(ok, "unsent messages are not pending")
	f.equal(c.Messages, u.Messages, "pending messages")
	f.must(f.find(c).Outbox, "Record.Outbox is false for a commit with messages")
	f.equal(0, len(f.find(c).MissingParts), "MissingParts before sending")

	f.succeeds(f.outbox().Sent(f.ctx, u), "sent")
	_, ok = f.pending(c)
	f.must(!ok, "sent messages are still pending")
	f.succeeds(f.outbox().Sent(f.ctx, u), "sent twice")
	f.equal(0, len(f.find(c).MissingParts), "MissingParts after sending")

	again, rehash := f.sending("m", "accepted", "reserve")
	f.requireJudgement(worker.Duplicate, again, rehash)
	_, ok = f.pending(c)
	f.must(!ok, "a duplicate recreated the outbox")
}

// keepsUnsentRemainder checks that one destination's failure does not resend messages to another.
func keepsUnsentRemainder(f *fixture) {
	c, rehash := f.sending("m", "accepted", "reserve", "shipped")
	f.requireJudgement(worker.Created, c, rehash)
	u, _ := f.pending(c)
	u.Left = []string{"reserve", "shipped"}
	f.succeeds(f.outbox().Sent(f.ctx, u), "partly sent")
	left, ok := f.pending(c)
	f.must(ok, "the remaining messages are not pending")
	f.equal(c.Messages[1:], left.Messages, "remaining messages")

	f.succeeds(f.outbox().Sent(f.ctx, left), "sent")
	f.succeeds(f.outbox().Sent(f.ctx, u), "late report of a partial send")
	_, ok = f.pending(c)
	f.must(!ok, "sent messages are pending again")
}

func dropsUncommittedMessages(f *fixture) {
	plain, rehash := f.commit("plain", `{"amount":40}`, 0)
	f.requireJudgement(worker.Created, plain, rehash)
	f.must(!f.find(plain).Outbox, "Record.Outbox is true for a commit without messages")
	_, ok := f.pending(plain)
	f.must(!ok, "a commit without messages has an outbox")

	first, rehash := f.sending("m", "accepted")
	f.requireJudgement(worker.Created, first, rehash)
	other, rehash := f.commit("m", `{"amount":41}`, 0)
	other.Messages = []worker.Sending{{To: "elsewhere", Name: "x", MessageID: "x", Line: []byte(`{}`)}}
	f.requireJudgement(worker.Conflict, other, rehash)
	u, _ := f.pending(first)
	f.equal(first.Messages, u.Messages, "the messages after a conflict")
}

func takesUpOnce(f *fixture) {
	c, rehash := f.sending("m", "accepted")
	f.requireJudgement(worker.Created, c, rehash)
	u := f.awaitOverdue(c, 0)
	_, fresh := f.overdue(c, time.Hour)
	f.must(!fresh, "a new outbox is reported as idle for an hour")

	const relays = 10
	results := make(chan error, relays)
	for range relays {
		go func() {
			_, err := f.outbox().TakeUp(f.ctx, u)
			results <- err
		}()
	}

	wins := 0
	for range relays {
		if err := <-results; err == nil {
			wins++
		} else {
			f.moved(err, "TakeUp by a losing relay")
		}
	}

	f.equal(1, wins, "successful TakeUp calls")

	again := f.awaitOverdue(c, 1)
	f.equal(c.Messages, again.Messages, "messages after TakeUp")
	taken, err := f.outbox().TakeUp(f.ctx, again)
	f.succeeds(err, "second TakeUp")
	f.succeeds(f.outbox().Sent(f.ctx, taken), "sent")
	_, err = f.outbox().TakeUp(f.ctx, taken)
	f.moved(err, "TakeUp after Sent")
}

// awaitOverdue polls until a commit's outbox is overdue with the given attempt count, because
// Overdue may read a lagging replica.
func (f *fixture) awaitOverdue(c worker.Commit, attempts int) worker.Unsent {
	f.Helper()
	for range 100 {
		if u, ok := f.overdue(c, 0); ok && u.Attempts == attempts {
			return u
		}
		time.Sleep(100 * time.Millisecond)
	}
	f.Fatalf("Overdue never returned the outbox with %d attempts", attempts)
	return worker.Unsent{}
}

func replaysMessages(f *fixture) {
	c, rehash := f.sending("m", "reply", "other")
	c.Replay = 20 * time.Second
	f.requireJudgement(worker.Created, c, rehash)
	u, _ := f.pending(c)
	f.equal(20*time.Second, u.Replay, "the replay window")

	u.Left = []string{"other"}
	f.succeeds(f.outbox().Sent(f.ctx, u), "partly sent")
	u, _ = f.pending(c)
	f.equal(c.Messages[1:], u.Messages, "remaining messages")
	f.equal(c.Messages[:1], u.Omitted, "omitted messages")

	f.succeeds(f.outbox().Sent(f.ctx, u), "sent")
	u, ok := f.pending(c)
	f.must(ok && u.Replayed, "a sent reply was not kept for replay")
	f.equal(c.Messages, u.Messages, "messages kept for replay")
	_, overdue := f.overdue(c, 0)
	f.must(!overdue, "a sent reply is overdue")
	f.succeeds(f.outbox().Sent(f.ctx, u), "successful replay")

	u.Left = []string{"reply"}
	f.succeeds(f.outbox().Sent(f.ctx, u), "failed replay")
	u, _ = f.pending(c)
	f.must(!u.Replayed, "a failed replay is not pending")
	f.equal(c.Messages[:1], u.Messages, "messages after a failed replay")
	f.succeeds(f.outbox().Sent(f.ctx, u), "retried replay")

	if f.options.waits() {
		time.Sleep(c.Replay + f.options.TTLDelay + time.Second)
		_, ok = f.pending(c)
		f.must(!ok, "the reply outlived its replay window")
	}
}
