package cosmosstore_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/storetest"
)

func slowAndLagging(s setup, consistency string) setup {
	s.account = func(o *cosmosdb.Options) {
		o.Consistency = consistency
		o.Faults.Add(fault.On("cosmosdb.*").Always().After(fault.Wait(time.Millisecond)))
	}
	s.prepare = func(a *cosmosdb.Account) { a.SetLag(cosmosdb.Lag{By: 30 * time.Millisecond}) }

	return s
}

func TestContract_InProcess(t *testing.T) {
	for name, s := range map[string]setup{
		"the first document carries the inbox record":         {},
		"separate inbox record":                               withInboxRecords(0),
		"slow responses and replica lag":                      slowAndLagging(setup{}, "Session"),
		"separate inbox record on a lagging Eventual account": slowAndLagging(withInboxRecords(0), "Eventual"),
	} {
		t.Run(name, func(t *testing.T) {
			var accounts sync.Map
			open := func(t *testing.T) worker.Store {
				e := newEnv(t, s)
				accounts.Store(e.store, e.account)
				return e.store
			}

			remove := func(s worker.Store, id string) {
				a, _ := accounts.Load(s)
				a.(*cosmosdb.Account).DeleteDocument(database, container, id)
			}

			// A separate inbox record outlives the documents' TTL, so the TTL rules do not apply.
			ttl := s.options == nil
			storetest.Run(
				t,
				open,
				storetest.Options{
					Bubble:       true,
					TTL:          ttl,
					Changes:      !ttl,
					Transactions: !ttl,
					Predicates:   !ttl,
					ClaimFlags:   !ttl,
					NestedSteps:  !ttl,
					Manifest:     true,
					TTLDelay:     time.Second,
					Remove:       remove,
				},
			)
		})
	}
}

func TestContract_Sockets(t *testing.T) {
	for name, serve := range protocols {
		t.Run(name, func(t *testing.T) {
			open := func(t *testing.T) worker.Store {
				e := newEnv(t, setup{unopened: true})
				e.options.Transport = nil
				serve(t, e.account, &e.options)
				e.open()
				return e.store
			}
			storetest.Run(t, open, storetest.Options{})
		})
	}
}

// These variables select a real account or one of Microsoft's emulators.
const (
	endpointVariable  = "COSMOSSTORE_TEST_ENDPOINT"
	keyVariable       = "COSMOSSTORE_TEST_KEY"
	databaseVariable  = "COSMOSSTORE_TEST_DATABASE"
	containerVariable = "COSMOSSTORE_TEST_CONTAINER"
)

// This is the store contract without the tests of expiry. Point the variables above at a scratch
// container, and run go test ./cosmosstore -run TestContract_RealAccount.
func TestContract_RealAccount(t *testing.T) {
	o := cosmosstore.Options{
		Endpoint:  os.Getenv(endpointVariable),
		Key:       cosmosstore.Key(os.Getenv(keyVariable)),
		Database:  cmp.Or(os.Getenv(databaseVariable), database),
		Container: cmp.Or(os.Getenv(containerVariable), container),
	}
	if o.Endpoint == "" || o.Key == "" {
		t.Skipf("set %s and %s to run the contract against a real account", endpointVariable, keyVariable)
	}

	o.InboxRecords = true
	open := func(t *testing.T) worker.Store {
		s, err := cosmosstore.Open(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, s.Close()) })
		return s
	}

	storetest.Run(t, open, storetest.Options{Changes: true, Transactions: true, Predicates: true, ClaimFlags: true})
}

// Under seeded faults, every message must be stored exactly once and completely.
func TestCommit_RandomFaults(t *testing.T) {
	choices := []fault.Choice{
		{Op: "cosmosdb.*", Phase: fault.Before, Probability: 0.05, Action: fault.DropReply()},
		{Op: "cosmosdb.*", Phase: fault.After, Probability: 0.1, Action: fault.DropReply()},
		{
			Op:          "cosmosdb.*",
			Phase:       fault.After,
			Probability: 0.05,
			Action:      fault.Action{Kind: fault.Drop, Condition: cosmosdb.StreamReset},
		},
		{Op: "cosmosdb.*", Phase: fault.Before, Probability: 0.05, Action: fault.Reply(503, 0)},
		{Op: "cosmosdb.*", Phase: fault.After, Probability: 0.05, Action: fault.Reply(408, 0)},
		{Op: "cosmosdb.*", Phase: fault.Before, Probability: 0.05, Action: fault.Throttle(20 * time.Millisecond)},
		{Op: "cosmosdb.create", Phase: fault.Before, Probability: 0.05, Action: fault.Reply(449, 0)},
		{Op: "cosmosdb.read", Phase: fault.Before, Probability: 0.2, Action: fault.Action{Kind: fault.Lag}},
		{Op: "cosmosdb.*", Phase: fault.After, Probability: 0.1, Action: fault.Wait(30 * time.Millisecond)},
	}

	for seed := range uint64(20) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			s := setup{unopened: true, account: func(o *cosmosdb.Options) { o.Faults = fault.Seed(seed, choices...) }}
			inBubble(t, s, func(e *env) {
				e.open()
				done := make(chan error)
				const copies, keys = 3, 10
				for i := range copies * keys {
					go func() { done <- e.settle(i%keys, i) }()
				}
				for range copies * keys {
					require.NoError(e.t, <-done)
				}
				require.Equal(e.t, keys+keys/2*2, e.account.Count(database, container),
					"each order once, half of them with two lines")
			})
		})
	}
}

// settle redelivers one copy of a message until it is committed.
func (e *env) settle(key, delivery int) error {
	body := fmt.Sprintf(`{"n":%d}`, key)
	var parts []worker.Document
	if key%2 == 1 {
		parts = lines(2)
	}

	for range 50 {
		c := commit(fmt.Sprintf("m-%d", key), body, parts...)
		o, err := e.store.Commit(e.ctx(), c)
		if err == nil {
			if j := judge(c, o, body); !j.Committed() {
				return fmt.Errorf("delivery %d of m-%d is judged %v", delivery, key, j)
			}
			return nil
		}
		if !isRetryable(err) {
			return err
		}

		select {
		case <-time.After(100 * time.Millisecond):
		case <-e.ctx().Done():
			return context.Cause(e.ctx())
		}
	}

	return fmt.Errorf("delivery %d of m-%d was never committed", delivery, key)
}

// isRetryable reports whether a redelivery may succeed.
func isRetryable(err error) bool {
	if _, ok := errors.AsType[*worker.UnavailableError](err); ok {
		return true
	}
	_, ok := errors.AsType[*worker.UncertainError](err)
	return ok
}
