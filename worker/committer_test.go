package worker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

// nextTicket increments a counter and returns its new value as the outcome.
var nextTicket = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
	var counter struct{ N int }
	state, err := m.Read(ctx, "counter")
	if err == nil {
		err = json.Unmarshal(state.Content, &counter)
	}
	if err != nil && !errors.Is(err, worker.ErrNotFound) {
		return worker.Effects{}, err
	}
	time.Sleep(time.Millisecond)

	effects := worker.Apply(worker.Upsert("counter", fmt.Appendf(nil, `{"N":%d}`, counter.N+1)))
	effects.Outcome = fmt.Append(nil, counter.N+1)
	return effects, nil
})

func ticketRequest(key string) worker.Request {
	return worker.Request{Caller: "web", Key: key, Operation: "POST /tickets", SessionID: "desk"}
}

func ticketCommitter(t *testing.T, c worker.Config, s worker.Store) *worker.Committer {
	t.Helper()
	c.Admission.Partition = admission.MustParsePartitionSource("session-id")
	committer, err := worker.NewCommitter(c, s)
	require.NoError(t, err)
	return committer
}

func TestCommitter_SerialisesContendingRequests(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		const keys = 20
		store := storetest.NewMem()
		var tickets [3][keys]string

		var requests sync.WaitGroup
		for replica := range tickets {
			committer := ticketCommitter(t, worker.Config{}, store)
			for key := range keys {
				requests.Go(func() {
					response, err := committer.Commit(t.Context(), ticketRequest(strconv.Itoa(key)), nextTicket)
					assert.NoError(t, err)
					tickets[replica][key] = string(response.Outcome)
				})
			}
		}
		requests.Wait()

		require.Equal(t, tickets[0], tickets[1])
		require.Equal(t, tickets[0], tickets[2])
		for n := range keys {
			require.Contains(t, tickets[0], strconv.Itoa(n+1))
		}
	})
}

func TestCommitter_ComparesOperationAndWholeBody(t *testing.T) {
	t.Parallel()

	// These settings describe the queue's senders and must not affect requests.
	c := worker.Config{Admission: admission.Config{
		KeySource: admission.FromBody("/id"),
		Envelope:  admission.MassTransit,
		Ignore:    []string{"/note"},
	}}
	committer := ticketCommitter(t, c, storetest.NewMem())

	first := ticketRequest("k")
	first.Operation = strings.Repeat("/long", 1000)
	first.Body = []byte(`{"note":"a"}`)
	_, err := committer.Commit(t.Context(), first, nextTicket)
	require.NoError(t, err)

	for name, change := range map[string]func(*worker.Request){
		"operation": func(r *worker.Request) { r.Operation += "/cancel" },
		"body":      func(r *worker.Request) { r.Body = []byte(`{"note":"b"}`) },
		"no body":   func(r *worker.Request) { r.Body = nil },
	} {
		other := first
		change(&other)
		_, err := committer.Commit(t.Context(), other, nextTicket)
		require.ErrorIs(t, err, worker.ErrKeyReused, name)
	}
}

func TestCommitter_RetryAfterLostResponseGetsOutcome(t *testing.T) {
	t.Parallel()

	store := storetest.NewFaulty(storetest.NewMem())
	committer := ticketCommitter(t, worker.Config{}, store)
	store.OnCommit(func(int, worker.Commit) *storetest.Fault {
		return &storetest.Fault{Applied: true, Err: &worker.UnavailableError{Ambiguous: true}}
	})

	_, err := committer.Commit(t.Context(), ticketRequest("k"), nextTicket)
	require.ErrorAs(t, err, new(*worker.UnavailableError))

	response, err := committer.Commit(t.Context(), ticketRequest("k"), nextTicket)
	require.NoError(t, err)
	require.Equal(t, worker.Response{Outcome: []byte("1"), Repeated: true}, response)
}

func TestCommitter_ClaimOutlivesClientAndStoreOutage(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		store := storetest.NewFaulty(storetest.NewMem())
		committer := ticketCommitter(t, worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute}}, store)
		store.Down(&worker.UnavailableError{})

		charges := 0
		charge := worker.HandlerFunc(func(ctx context.Context, _ worker.Message) (worker.Effects, error) {
			charges++
			time.Sleep(5 * time.Second)
			return worker.Effects{Outcome: []byte(`"charged"`)}, ctx.Err()
		})

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var first sync.WaitGroup
		first.Go(func() { _, _ = committer.Commit(impatient, ticketRequest("k"), charge) })

		time.Sleep(20 * time.Second)
		_, err := committer.Commit(t.Context(), ticketRequest("k"), charge)
		require.ErrorIs(t, err, worker.ErrRequestInProgress)

		store.Up()
		first.Wait()
		response, err := committer.Commit(t.Context(), ticketRequest("k"), charge)
		require.NoError(t, err)
		require.Equal(t, `"charged"`, string(response.Outcome))
		require.Equal(t, 1, charges)
	})
}

func TestCommitter_RejectsInvalidRequests(t *testing.T) {
	t.Parallel()

	store := storetest.NewMem()
	committer := ticketCommitter(t, worker.Config{}, store)

	for _, key := range []string{"", " ", "\xff", strings.Repeat("k", 1024)} {
		_, err := committer.Commit(t.Context(), ticketRequest(key), nextTicket)
		require.ErrorAs(t, err, new(*reason.Refusal), "%q", key)
	}

	_, err := committer.Commit(t.Context(), worker.Request{Key: "k"}, nextTicket)
	require.ErrorContains(t, err, "Caller")
	require.Zero(t, store.Len())
}

func TestCommitter_RepeatGetsTheFirstResponse(t *testing.T) {
	t.Parallel()

	onBothStores(t, func(b *bank, s worker.Store) {
		committer, err := worker.NewCommitter(b.config, s)
		require.NoError(b, err)
		b.commitTo(s, "1", booking(5))

		stale := worker.Apply(setBalance("a", 3)).SetVersion("a", "/n", 3)
		stale.Outcome = []byte(`"saved"`)
		declined := []byte(`"declined"`)

		for key, tt := range map[string]struct {
			effects worker.Effects
			want    worker.Response
		}{
			"only an outcome": {worker.Effects{Outcome: declined}, worker.Response{Outcome: declined}},
			"stale version":   {stale, worker.Response{Stale: true}},
		} {
			request := worker.Request{Caller: "web", Key: key, Properties: map[string]any{"account": "p"}}
			for range 2 {
				got, err := committer.Commit(b.Context(), request, returning(tt.effects, nil))
				require.NoError(b, err, key)
				require.Equal(b, tt.want, got, key)
				tt.want.Repeated = true
			}
		}
	})
}

func TestCommitter_ClaimedResultOutlivesLockTimeout(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		store := storetest.NewFaulty(storetest.NewMem())
		committer := ticketCommitter(t, worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute}}, store)
		store.Down(worker.ErrLocked)
		time.AfterFunc(10*time.Second, store.Up)

		charges := 0
		charge := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			charges++
			return worker.Effects{Outcome: []byte(`"charged"`)}, nil
		})

		got, err := committer.Commit(t.Context(), ticketRequest("k"), charge)
		require.NoError(t, err)
		require.Equal(t, worker.Response{Outcome: []byte(`"charged"`)}, got)
		require.Equal(t, 1, charges)
	})
}

func TestCommitter_RefusalYieldsToAConcurrentCommit(t *testing.T) {
	t.Parallel()

	for name, refusal := range otherBranches {
		synctest.Test(t, func(t *testing.T) {
			store := storetest.NewMem()
			first, second := ticketCommitter(t, worker.Config{}, store), ticketCommitter(t, worker.Config{}, store)
			commitFirst := func(context.Context, worker.Message) (worker.Effects, error) {
				_, err := first.Commit(t.Context(), ticketRequest("k"), nextTicket)
				return worker.Effects{}, err
			}

			got, err := second.Commit(t.Context(), ticketRequest("k"), followedBy(commitFirst, refusal))
			require.NoError(t, err, name)
			require.Equal(t, worker.Response{Outcome: []byte("1"), Repeated: true}, got, name)
		})
	}
}

// An abandonedStore grants one claim and never responds to another.
type abandonedStore struct {
	*storetest.Mem

	claims atomic.Int64
}

func (s *abandonedStore) Claim(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	if s.claims.Add(1) > 1 {
		return worker.Outcome{}, &worker.UnavailableError{Cause: errors.New("closed")}
	}
	return s.Mem.Claim(ctx, c)
}

func TestCommitter_CloseEndsBackgroundWork(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		store := &abandonedStore{Mem: storetest.NewMem()}
		c, err := worker.NewCommitter(worker.Config{Claim: worker.ClaimConfig{Lease: time.Minute}}, store)
		require.NoError(t, err)

		_, err = c.Commit(t.Context(), requestWithKey("k"), returning(worker.Effects{}, errors.New("declined")))
		require.Error(t, err)

		before := store.claims.Load()
		time.Sleep(time.Hour)
		require.Greater(t, store.claims.Load(), before, "the release is repeated without Run")

		c.Close()
		synctest.Wait()
		before = store.claims.Load()
		time.Sleep(time.Hour)
		require.Equal(t, before, store.claims.Load())
	})
}

func TestCommitter_CloseStoresTheStepThatAnOutageHasLeft(t *testing.T) {
	t.Parallel()

	withClaims(t, worker.Intervene, func(b *bank) {
		holder := b.committer()
		_, err := holder.Commit(b.Context(), bankRequest(), b.interruptedTopUp(func() { b.storeOutage(time.Hour) }))
		require.ErrorIs(b, err, worker.ErrUncommittedCall)

		b.env.Services.Faults.Clear()
		holder.Close()

		time.Sleep(10 * time.Minute)
		_, err = b.committer().Commit(b.Context(), bankRequest(), b.topUp(nil))
		require.NoError(b, err)
		b.requireOneTopUp()
	})
}

// A lateStore applies its first commit although it reports a lost race, as when the write of a group
// lands after its members have run again.
type lateStore struct {
	*storetest.Mem

	commits int
}

func (s *lateStore) Commit(ctx context.Context, c worker.Commit) (worker.Outcome, error) {
	o, err := s.Mem.Commit(ctx, c)

	s.commits++
	if s.commits == 1 {
		return worker.Outcome{}, &worker.StateMovedError{Document: "a", Cause: errors.New("changed")}
	}
	return o, err
}

func TestCommitter_OwnLateWriteIsNoRepeat(t *testing.T) {
	t.Parallel()
	committer, err := worker.NewCommitter(worker.Config{}, &lateStore{Mem: storetest.NewMem()})
	require.NoError(t, err)

	for _, repeated := range []bool{false, true} {
		response, err := committer.Commit(t.Context(), requestWithKey("k"), returning(worker.Effects{Outcome: []byte(`1`)}, nil))
		require.NoError(t, err)
		require.Equal(t, worker.Response{Outcome: []byte(`1`), Repeated: repeated}, response)
	}
}

func digestRequest(digest, body string) worker.Request {
	r := ticketRequest("k")
	r.Digest = []byte(digest)
	r.Body = []byte(body)
	return r
}

func TestCommitter_ComparesDigestInPlaceOfBody(t *testing.T) {
	t.Parallel()

	elsewhere := digestRequest("d", "{}")
	elsewhere.Operation += "/cancel"

	for name, c := range map[string]struct {
		first, second worker.Request
		repeated      bool
	}{
		"another boundary":     {digestRequest("d", "--aaa\xff"), digestRequest("d", "--bbb\xff"), true},
		"another time":         {digestRequest("d", `{"at":1}`), digestRequest("d", `{"at":2}`), true},
		"no body":              {digestRequest("d", ""), digestRequest("d", "{}"), true},
		"another digest":       {digestRequest("d", "{}"), digestRequest("e", "{}"), false},
		"another operation":    {digestRequest("d", "{}"), elsewhere, false},
		"digest added":         {digestRequest("", "{}"), digestRequest("d", "{}"), false},
		"digest added to none": {digestRequest("", ""), digestRequest("d", ""), false},
		"digest dropped":       {digestRequest("d", "{}"), digestRequest("", "{}"), false},
		"body as digest":       {digestRequest("", "{}"), digestRequest("{}", ""), false},
		"digest as body":       {digestRequest("{}", ""), digestRequest("", "{}"), false},
	} {
		for _, content := range []admission.Content{admission.Object, admission.Bytes} {
			config := worker.Config{Admission: admission.Config{Content: content}}
			committer := ticketCommitter(t, config, storetest.NewMem())
			_, err := committer.Commit(t.Context(), c.first, nextTicket)
			require.NoError(t, err, name)

			response, err := committer.Commit(t.Context(), c.second, nextTicket)
			if !c.repeated {
				require.ErrorIs(t, err, worker.ErrKeyReused, name)
				continue
			}

			require.NoError(t, err, name)
			require.Equal(t, worker.Response{Outcome: []byte("1"), Repeated: true}, response, name)
		}
	}
}

func TestCommitter_DigestLeavesTheBodyToTheHandler(t *testing.T) {
	t.Parallel()

	commit := func(partition, body string) (worker.Message, error) {
		committer, err := worker.NewCommitter(worker.Config{Admission: admission.Config{
			Partition: admission.MustParsePartitionSource(partition),
			Body:      admission.BodyOptions{MaxBytes: 40},
		}}, storetest.NewMem())
		require.NoError(t, err)

		var seen worker.Message
		_, err = committer.Commit(t.Context(), digestRequest("d", body),
			worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
				seen = m
				return worker.Effects{Outcome: []byte("1")}, nil
			}))
		return seen, err
	}

	for _, body := range []string{"a=1&b=2", " ", "\xff\x00", "\ufefftext", "[1]", "@\x06string\x08"} {
		m, err := commit("key", body)
		require.NoError(t, err)
		require.Equal(t, body, string(m.Body))
	}

	m, err := commit("body:/tenant", "\ufeff"+`{"tenant":"a"}`)
	require.NoError(t, err)
	require.Equal(t, "a", m.Partition)
	require.JSONEq(t, `{"tenant":"a"}`, string(m.Body))

	var refusal *reason.Refusal
	_, err = commit("body:/tenant", `{"tenant":"a","tenant":"b"}`)
	require.ErrorAs(t, err, &refusal)

	_, err = commit("key", strings.Repeat("x", 41))
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, reason.TooLarge, refusal.Reason)
}
