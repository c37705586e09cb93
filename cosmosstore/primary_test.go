package cosmosstore_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// badReads are misleading responses to a read of an existing document, as from a lagging region, a
// login page or a proxy.
var badReads = map[string]fault.Action{
	"404":                   fault.Reply(404, 0),
	"404 with a page":       {Kind: fault.Refuse, Status: 404, Body: "<html>not found</html>"},
	"404/1002":              fault.Reply(404, 1002),
	"200 with a page":       {Kind: fault.Refuse, Status: 200, Body: "<html>sign in</html>"},
	"200 with a blank body": {Kind: fault.Refuse, Status: 200, Body: " "},
	"200 truncated":         {Kind: fault.Refuse, Status: 200, Body: `{"id":"1","order":{"a`},
	"200 with another id":   {Kind: fault.Refuse, Status: 200, Body: `{"id":"2","request":{"key":"1"}}`},
	"204":                   fault.Reply(204, 0),
	"302":                   fault.Reply(302, 0),
	"304":                   fault.Reply(304, 0),
}

// Every point read fails, but the primary still returns the document and its lines.
func TestPrimary_FindsDuplicate(t *testing.T) {
	const body, other = `{"a":1}`, `{"a":2}`
	byID := partitionedOn("/id")
	for name, a := range badReads {
		for shape, tt := range map[string]struct {
			parts int
			setup setup
		}{
			"alone":          {0, setup{}},
			"with a line":    {1, setup{}},
			"with two lines": {2, setup{}},
			"by id":          {0, setup{container: byID}},
		} {
			t.Run(name+", "+shape, func(t *testing.T) {
				inBubble(t, tt.setup, func(e *env) {
					e.commit(commit("1", body, lines(tt.parts)...))
					e.faults.Add(fault.On(history.ReadDocument).Always().Before(a))
					again, odd := commit("1", body, lines(tt.parts)...), commit("1", other, lines(tt.parts)...)
					require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), body))
					require.Equal(e.t, worker.Conflict, judge(odd, e.commit(odd), other))
				})
			})
		}
	}
}

// Batch reads fail too. Creates succeed in between, so consecutive failures cannot reveal it.
func TestPrimary_UnreadableIsStoreFailure(t *testing.T) {
	page := fault.Action{Kind: fault.Refuse, Status: 200, Body: "<html>sign in</html>"}
	for name, a := range badReads {
		if a.Status == 404 && a.Substatus == 0 {
			continue // indistinguishable from an absent document
		}

		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`))
				e.faults.Add(fault.On(history.ReadDocument).Always().Before(a))
				e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(page))
				for i := range 4 {
					_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
					requireAs[*worker.UnavailableError](e.t, err)
					require.True(e.t, e.commit(commit(fmt.Sprintf("good-%d", i), `{}`)).Created)
				}
			})
		})
	}
}

// Dead-letter review must not tell an operator that a stored order is missing.
func TestFind_ReplicaLag(t *testing.T) {
	for name, inboxRecords := range map[string]bool{"orders": false, "inbox-record": true} {
		t.Run(name, func(t *testing.T) {
			s := setup{options: func(o *cosmosstore.Options) { o.InboxRecords = inboxRecords }}
			inBubble(t, s, func(e *env) {
				e.commit(commit("1", `{}`, lines(2)...))
				e.commit(commit("2", `{}`, lines(2)...))
				e.faults.Add(fault.On(history.ReadDocument).Always().Before(badReads["404"]))
				for _, key := range []string{"1", "2"} {
					r, err := e.store.Find(e.ctx(), "", key)
					require.NoError(e.t, err)
					require.Equal(e.t, []string{"line-1", "line-2"}, r.Parts)
					require.Empty(e.t, r.MissingParts)
				}

				_, err := e.store.Find(e.ctx(), "", "3")
				require.ErrorIs(e.t, err, worker.ErrNotFound)

				e.faults.Clear()
				e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(403, 0)))
				_, err = e.store.Find(e.ctx(), "", "3")
				requireAs[*worker.MisconfiguredError](e.t, err)

				require.NoError(e.t, e.store.Close())
				e.open()
				_, err = e.store.Find(e.ctx(), "", "3")
				require.ErrorIs(e.t, err, worker.ErrNotFound, "a role without batches falls back to replicas")
			})
		})
	}
}

// requestsOf returns the operations that the account has received during f.
func (e *env) requestsOf(f func()) (ops []string) {
	before := len(e.history.Events())
	f()

	for _, event := range e.history.Events()[before:] {
		ops = append(ops, event.Op)
	}
	return ops
}

// Every accepted session pays for the lookup of a new message.
func TestFind_AsksOnlyThePrimary(t *testing.T) {
	t.Parallel()

	for name, s := range map[string]setup{"embedded": {}, "separate": withInboxRecords(0)} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, s, func(e *env) {
				e.account.SetLag(cosmosdb.Lag{Frozen: true})
				e.commit(commit("1", `{}`))

				requests := e.requestsOf(func() {
					_, err := e.store.Find(e.ctx(), "", "2")
					require.ErrorIs(e.t, err, worker.ErrNotFound)
				})
				require.Equal(e.t, []string{history.ExecuteBatch, history.ExecuteBatch}, requests)

				r, err := e.store.Find(e.ctx(), "", "1")
				require.NoError(e.t, err)
				require.NotEmpty(e.t, r.Attempt)
			})
		})
	}
}

func TestFind_UsesReplicaWhilePrimaryIsDown(t *testing.T) {
	t.Parallel()

	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(503, 0)))

		_, err := e.store.Find(e.ctx(), "", "1")
		require.NoError(e.t, err)

		_, err = e.store.Find(e.ctx(), "", "2")
		isUnavailable(e.t, err)
	})
}

func TestFind_Unconfirmed404IsUnavailable(t *testing.T) {
	for name, a := range map[string]fault.Action{
		"503": fault.Reply(503, 0), "404/1002": fault.Reply(404, 1002), "a page": badReads["200 with a page"],
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`))
				e.faults.Add(fault.On(history.ReadDocument).Before(badReads["404"]),
					fault.On(history.ReadDocument).Nth(2).Times(9).Before(a))
				e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(403, 0)))
				_, err := e.store.Find(e.ctx(), "", "1")
				requireAs[*worker.UnavailableError](e.t, err)
			})
		})
	}
}

func TestPrimary_FailureIsNeverAbsence(t *testing.T) {
	failures := maps.Clone(badReads)
	for _, status := range []int{400, 401, 403, 449} {
		failures[fmt.Sprint(status)] = fault.Reply(status, 0)
	}

	for name, failure := range failures {
		for _, allKeys := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, allKeys %t", name, allKeys), func(t *testing.T) {
				inBubble(t, setup{}, func(e *env) {
					e.account.SetLag(cosmosdb.Lag{Frozen: true})
					e.commit(commit("1", `{}`))

					rule := fault.On(history.ExecuteBatch).Key("1")
					if allKeys {
						_, err := e.store.Find(e.ctx(), "", "1")
						require.NoError(e.t, err)
						rule = fault.On(history.ExecuteBatch)
					}
					e.faults.Add(rule.Always().Before(failure))

					_, findErr := e.store.Find(e.ctx(), "", "1")
					_, readErr := e.store.Read(e.ctx(), "1", "1")
					for _, err := range []error{findErr, readErr} {
						require.Error(e.t, err)
						require.NotErrorIs(e.t, err, worker.ErrNotFound)
					}
					time.Sleep(time.Minute) // lets background account reads end
				})
			})
		}
	}
}

func TestPending_GarbledPrimaryDoesNotMeanSent(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(badReads["200 with a page"]))

		_, err := e.store.Pending(e.ctx(), "", "1")
		require.Error(t, err)
		require.NotErrorIs(t, err, worker.ErrNotFound)
	})
}

func TestPrimary_FailureIsOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		primary fault.Action
		check   func(*testing.T, error)
	}{
		"429":                  {fault.Throttle(time.Minute), isUnavailable},
		"429 of the operation": {batchResponse(207, 429), isUnavailable},
		"503":                  {fault.Reply(503, 0), isUnavailable},
		"no response":          {fault.DropReply(), isUnavailable},
		"403":                  {fault.Reply(403, 0), isUnread},
		"403 of the operation": {batchResponse(207, 403), isUnread},
		"403/3":                {fault.Reply(403, 3), isUnavailable},
		"404 for the batch":    {fault.Reply(404, 0), isUnread},
		"400":                  {fault.Reply(400, 0), isUnread},
		"two results":          {batchResponse(200, 200, 200), isUnread},
		"201 for a read":       {batchResponse(200, 201), isUnread},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`))
				e.faults.Add(fault.On(history.ReadDocument).Always().Before(fault.Reply(404, 0)))
				e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(tt.primary))
				_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
				tt.check(e.t, err)
				e.faults.Clear()
				again := commit("1", `{}`)
				require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), `{}`))
			})
		})
	}
}

func isUnavailable(t *testing.T, err error) { requireAs[*worker.UnavailableError](t, err) }
func isUnread(t *testing.T, err error) {
	require.Equal(t, reason.ConflictUnread, requireAs[*worker.UncertainError](t, err).Reason)
}

func TestPrimary_ReportsMissingPermission(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On(history.ReadDocument).Always().Before(badReads["204"]))
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(403, 0)))
		_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
		requireAs[*worker.MisconfiguredError](e.t, err)
	})
}

func TestParts_BlockOnlyWithoutRecord(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`, lines(1)...))
		e.faults.Add(fault.On(history.ReadDocument).Key("1").Always().Before(badReads["404"]))
		e.faults.Add(fault.On(history.ExecuteBatch).Before(batchResponse(207, 424, 409)))
		again := commit("1", `{}`, lines(1)...)
		require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), `{}`))
	})
}

func TestPrimary_RecognisesOwnWrite(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(fault.On(history.ReadDocument).Always().Before(badReads["404"]))
		e.faults.Add(fault.On(history.CreateDocument).After(fault.DropReply()),
			fault.On(history.CreateDocument).Nth(2).Before(fault.Reply(403, 1014)))
		c := commit("1", `{}`)
		require.Equal(e.t, worker.Own, judge(c, e.commit(c), `{}`))
	})
}

func TestRead_DropsRejectedSessionToken(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On(history.ReadDocument).Before(fault.Reply(400, 0)))
		again := commit("1", `{}`)
		require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), `{}`))
	})
}

func TestReady_RejectsPhantomDocument(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(fault.On(history.ReadDocument).Always().Before(badReads["200 with a page"]))
		requireAs[*worker.UnavailableError](e.t, e.store.Ready(e.ctx()))
		e.faults.Clear()
		require.NoError(e.t, e.store.Ready(e.ctx()))
	})
}
