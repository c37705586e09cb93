package cosmosstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// No path that discovers an existing document may skip the content comparison.
func TestConflict_ReturnsRecord(t *testing.T) {
	const stored, equal = `{"accounts":[{"id":"12345"}]}`, `{"accounts": [{"id": "12345"}]}`
	const other = `{"accounts":[{"id":"54321"}]}`
	create, batch, read := history.CreateDocument, history.ExecuteBatch, history.ReadDocument
	reply := func(status int, body string) fault.Action {
		return fault.Action{Kind: fault.Refuse, Status: status, Body: body}
	}

	paths := []struct {
		name   string
		parts  int
		op     string // the operation that fails
		times  int
		action fault.Action
	}{
		{"create conflicts", 0, create, 1, fault.Action{}},
		{"batch conflicts", 1, batch, 1, fault.Action{}},
		{"create retried after lost response", 0, create, 1, fault.DropReply()},
		{"batch retried after lost response", 1, batch, 1, fault.DropReply()},
		{"create retried after throttling", 0, create, 2, fault.Throttle(time.Second)},
		{"batch retried after throttling", 1, batch, 2, fault.Throttle(time.Second)},
		{"create retried after contention", 0, create, 3, fault.Reply(449, 0)},
		{"batch retried after contention", 1, batch, 1, reply(207, `[{"statusCode":424},{"statusCode":449}]`)},
		{"a batch has no results and is read back", 1, batch, 1, reply(200, "[]")},
		{"a batch has too few results and is read back", 1, batch, 1, reply(200, `[{"statusCode":201}]`)},
		{"batch results are not JSON", 1, batch, 1, reply(207, `<html>busy</html>`)},
		{"batch has only failed dependencies", 1, batch, 1, reply(207, `[{"statusCode":424},{"statusCode":424}]`)},
		{"create returns 200", 0, create, 1, reply(200, "")},
		{"replica lags once", 0, read, 1, fault.Action{Kind: fault.Lag}},
		{"no document is found at first", 0, read, 1, fault.Reply(404, 0)},
		{"the session token is not reached at first", 0, read, 2, fault.Reply(404, 1002)}, // the SDK retries
		{"the first read is truncated", 0, read, 1, reply(200, `{"id":"skip-1","order":{"acc`)},
		{"a read is throttled", 0, read, 1, fault.Throttle(time.Second)},
		{"a read fails once", 0, read, 1, fault.Reply(500, 0)},
		{"a read is dropped", 0, read, 1, fault.DropReply()},
	}

	for _, tt := range paths {
		for _, arrived := range []struct {
			name, body string
			want       worker.Judgement
		}{{"equal content", equal, worker.Duplicate}, {"other content", other, worker.Conflict}} {
			t.Run(tt.name+", "+arrived.name, func(t *testing.T) {
				inBubble(t, setup{}, func(e *env) {
					e.commit(commit("skip-1", stored, lines(tt.parts)...))
					e.faults.Add(fault.On(tt.op).Times(tt.times).Before(tt.action))
					c := commit("skip-1", arrived.body, lines(tt.parts)...)
					o := e.commit(c)
					require.NotNil(e.t, o.Existing)
					require.Equal(e.t, arrived.want, judge(c, o, arrived.body))
					require.Equal(e.t, tt.times, e.faults.Applied(), "the fault must have been injected")
					require.JSONEq(e.t, stored, string(o.Existing.Content))
				})
			})
		}
	}
}

func TestConflict_FirstWriterWins(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		a, b := commit("1", `{"amount":40}`), commit("1", `{"amount":41}`)
		require.True(e.t, e.commit(a).Created)
		require.Equal(e.t, worker.Conflict, judge(b, e.commit(b), `{"amount":41}`))
		require.InDelta(e.t, 40, e.document("1")["order"].(map[string]any)["amount"], 0)
	})
}

func TestCommit_ConcurrentCopies(t *testing.T) {
	const equal, odd = `{"amount":40}`, `{"amount":41}`
	for _, parts := range []int{0, 3} {
		t.Run(fmt.Sprintf("%d further documents", parts), func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.faults.Add(fault.On("cosmosdb.*").Always().Before(fault.Wait(time.Millisecond)))
				type result struct {
					judgement worker.Judgement
					odd       bool
				}
				results := make(chan result, 51)
				for i := range 51 {
					body := equal
					if i == 25 {
						body = odd
					}

					go func() {
						c := commit("cc-1", body, lines(parts)...)
						o, err := e.store.Commit(e.ctx(), c)
						if err != nil {
							results <- result{}
							return
						}
						results <- result{judge(c, o, body), body == odd}
					}()
				}

				count := map[result]int{}
				for range 51 {
					count[<-results]++
				}

				if count[result{worker.Created, true}] == 1 {
					require.Equal(e.t, map[result]int{{worker.Created, true}: 1, {worker.Conflict, false}: 50}, count)
				} else {
					require.Equal(
						e.t,
						map[result]int{
							{worker.Created, false}:   1,
							{worker.Duplicate, false}: 49,
							{worker.Conflict, true}:   1,
						},
						count,
					)
				}

				require.Equal(e.t, 1+parts, e.account.Count(database, container))
			})
		})
	}
}

func TestConflict_UnreadableIsRetried(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On(history.ReadDocument).Always().Before(fault.Reply(404, 0)))
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(batchResponse(207, 404)))
		start := time.Now()
		o, err := e.store.Commit(e.ctx(), commit("1", `{}`))
		u := requireAs[*worker.UncertainError](e.t, err)
		require.Equal(e.t, reason.ConflictUnread, u.Reason)
		require.Equal(e.t, 2+2*(1+1)+1, o.Calls, "two creates, a replica and a primary read after each, and a probe")
		require.Less(e.t, time.Since(start), 2*time.Second)
	})
}

func TestConflict_UniqueKey(t *testing.T) {
	unique := func(s *cosmosdb.ContainerSpec) {
		s.PartitionKey = []string{"/pk"}
		s.UniqueKeys = [][]string{{"/type"}}
	}

	inBubble(t, setup{container: unique}, func(e *env) {
		require.NoError(e.t, e.account.Seed(database, container, `{"id":"other","pk":"1","type":"order"}`))
		_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
		u := requireAs[*worker.UncertainError](e.t, err)
		require.Equal(e.t, reason.ConflictUnread, u.Reason)
		require.Contains(e.t, u.Detail, "unique key of the container (/type)")

		for range 4 { // two lines of one type always violate the unique key
			o, err := e.store.Commit(e.ctx(), commit(fmt.Sprintf("n-%d", hosts.Add(1)), `{}`, lines(2)...))
			require.Empty(e.t, o.Blocking, "no line blocks")
			u = requireAs[*worker.UncertainError](e.t, err)
			require.Equal(e.t, reason.ConflictUnread, u.Reason)
			require.Contains(e.t, u.Detail, "~part.line-2")
			require.Contains(e.t, u.Detail, "unique key of the container (/type)")
		}
	})
}

func TestConflict_DeletedDocumentViolatesNoUniqueKey(t *testing.T) {
	l := existingLayouts[0]
	inBubble(t, l.setup(), func(e *env) {
		l.seed(e, "cart", 1)
		remove := fault.Call(func() { e.account.DeleteDocument(database, container, "cart") })
		e.faults.Add(fault.On(history.ExecuteBatch).After(remove))

		insert := worker.Insert("cart", []byte(`{"number":2}`))
		require.True(e.t, e.commit(changes("m1", l.partition, insert)).Created)
	})
}

func TestConflict_RecreatesExpiredDocument(t *testing.T) {
	inBubble(t, setup{account: func(o *cosmosdb.Options) { o.ExpiredBlocksCreate = true }}, func(e *env) {
		require.NoError(e.t, e.account.Seed(database, container, `{"id":"1","pk":"1","ttl":10}`))
		time.Sleep(11 * time.Second)
		e.faults.Add(fault.On(history.CreateDocument).Nth(2).Before(fault.Call(func() { e.account.Purge() })))
		require.True(e.t, e.commit(commit("1", `{}`)).Created)

		require.NoError(e.t, e.account.Seed(database, container, `{"id":"2","pk":"2","ttl":10}`))
		time.Sleep(11 * time.Second)
		_, err := e.store.Commit(e.ctx(), commit("2", `{}`))
		require.Equal(e.t, reason.ConflictUnread, requireAs[*worker.UncertainError](e.t, err).Reason,
			"it is never purged")
	})
}

func TestConflict_WaitsForPurge(t *testing.T) {
	inBubble(t, setup{account: func(o *cosmosdb.Options) { o.ExpiredBlocksCreate = true }}, func(e *env) {
		require.NoError(e.t, e.account.Seed(database, container, `{"id":"1","pk":"1","ttl":10}`))
		time.Sleep(11 * time.Second)
		time.AfterFunc(300*time.Millisecond, func() { e.account.Purge() })
		require.True(e.t, e.commit(commit("1", `{}`)).Created)
	})
}

func TestConflict_ReplicaLag(t *testing.T) {
	for name, lag := range map[string]cosmosdb.Lag{
		"100 ms":                          {By: 100 * time.Millisecond},
		"frozen":                          {Frozen: true},
		"300 ms behind the session token": {By: 300 * time.Millisecond, Tokens: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("0", `{}`))
				e.account.SetLag(lag)
				e.commit(commit("1", `{"a":1}`))
				c := commit("1", `{"a":1}`)
				require.Equal(e.t, worker.Duplicate, judge(c, e.commit(c), `{"a":1}`))
			})
		})
	}
}

func TestConflict_UsesSessionToken(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("0", `{}`))
		e.account.SetLag(cosmosdb.Lag{Frozen: true})
		e.commit(commit("1", `{}`))
		require.Equal(e.t, 2, e.commit(commit("1", `{}`)).Calls, "the create and one read with the token of its 409")
	})
}

func TestCommit_SingleRejectionIsNotOutage(t *testing.T) {
	for name, a := range map[string]fault.Action{
		"401 on its read":                   fault.Reply(401, 0),
		"400 on its read":                   fault.Reply(400, 0),
		"an HTML page with 400 on its read": {Kind: fault.Garble, Status: 400},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`))
				e.faults.Add(fault.On(history.ReadDocument).Key("1").Always().Before(a))
				again := commit("1", `{}`)
				require.Equal(e.t, worker.Duplicate, judge(again, e.commit(again), `{}`), "the primary returns it")
				_, err := e.store.Find(e.ctx(), "", "1")
				require.NoError(e.t, err)
				e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(400, 0)))
				_, err = e.store.Commit(e.ctx(), commit("1", `{}`))
				require.Equal(e.t, reason.ConflictUnread, requireAs[*worker.UncertainError](e.t, err).Reason)
				_, err = e.store.Find(e.ctx(), "", "1")
				require.Equal(e.t, reason.ConflictUnread, requireAs[*worker.UncertainError](e.t, err).Reason)
				require.True(e.t, e.commit(commit("2", `{}`)).Created)
				require.NoError(e.t, e.store.Ready(e.ctx()))
			})
		})
	}

	for name, status := range map[string]int{
		"401 on its create": 401,
		"400 on its create": 400,
		"412 on its create": 412,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.faults.Add(fault.On(history.CreateDocument).Key("1").Always().Before(fault.Reply(status, 0)))
				_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
				require.Equal(e.t, reason.NeverStorable, requireAs[*worker.UncertainError](e.t, err).Reason)
				require.Contains(e.t, e.logged.String(), fmt.Sprintf("status=%d", status))
				require.Contains(e.t, e.logged.String(), "activity_id=")
			})
		})
	}
}

func TestCommit_BadCredentialIsStoreFailure(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		e.faults.Add(fault.On("cosmosdb.*").Always().Before(fault.Reply(401, 0)))
		_, err := e.store.Commit(e.ctx(), commit("2", `{}`))
		m := requireAs[*worker.MisconfiguredError](e.t, err)
		require.Contains(e.t, m.Fix, "key")
		e.faults.Clear()
		require.True(e.t, e.commit(commit("2", `{}`)).Created)
	})
}

func TestConflict_ReadFailureIsOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		action fault.Action
		fatal  bool
	}{
		"503":       {fault.Reply(503, 0), false},
		"throttled": {fault.Throttle(time.Minute), false},
		"dropped":   {fault.DropReply(), false},
		"silent":    {fault.Action{Kind: fault.Silence}, false},
		"403":       {fault.Reply(403, 0), true},
		"404/1003":  {fault.Reply(404, 1003), true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`, lines(1)...))
				e.faults.Add(fault.On(history.ReadDocument).Always().Before(tt.action))
				_, err := e.store.Commit(e.ctx(), commit("1", `{}`, lines(1)...))
				_, errFind := e.store.Find(e.ctx(), "", "1")
				for _, err := range []error{err, errFind} {
					if tt.fatal {
						requireAs[*worker.MisconfiguredError](e.t, err)
					} else {
						require.False(e.t, requireAs[*worker.UnavailableError](e.t, err).Ambiguous)
					}
				}

				e.faults.Clear()
				e.faults.Add(fault.On(history.ReadDocument).Key("1~part.line-1").Always().Before(tt.action))
				_, err = e.store.Find(e.ctx(), "", "1")
				require.Error(e.t, err, "an unreadable part is not missing")
			})
		})
	}
}

func TestParts_MissingRequires404(t *testing.T) {
	cut := fault.Action{Kind: fault.Refuse, Status: 200, Body: `{"id":"1~part.line-1","request":{"att`}
	other := fault.Action{Kind: fault.Refuse, Status: 200, Body: `{"id":"2"}`}
	badRequest, absent := fault.Reply(400, 0), batchResponse(207, 404)
	for name, tt := range map[string]struct {
		action  fault.Action
		times   int
		primary fault.Action // the primary's response, if set
		missing []string
		fails   func(*testing.T, error)
	}{
		"truncated once":                {cut, 1, fault.Action{}, nil, nil},
		"truncated, primary fails":      {cut, 1, badRequest, nil, isUnread},
		"wrong document, primary fails": {other, 1, badRequest, nil, isUnread},
		"replica lags once":             {fault.Reply(404, 1002), 2, fault.Action{}, nil, nil}, // the SDK retries
		"replica lags, primary fails":   {fault.Reply(404, 1002), 2, badRequest, nil, isUnavailable},
		"204, primary fails":            {fault.Reply(204, 0), 1, badRequest, nil, isUnread},
		"false 404":                     {fault.Reply(404, 0), 1, fault.Action{}, nil, nil},
		"confirmed 404":                 {fault.Reply(404, 0), 1, absent, []string{"line-1"}, nil},
		"404, primary fails":            {fault.Reply(404, 0), 1, badRequest, nil, isUnread},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", `{}`, lines(2)...))
				e.faults.Add(fault.On(history.ReadDocument).Key("1~part.line-1").Times(tt.times).Before(tt.action))
				// The first batch reads the record. The failure of the second forces point reads.
				e.faults.Add(fault.On(history.ExecuteBatch).Nth(2).Before(batchResponse(207, 404, 424)))
				injected := 1 + tt.times
				if tt.primary.Kind != fault.None {
					e.faults.Add(fault.On(history.ExecuteBatch).Nth(3).Before(tt.primary))
					injected++
				}

				r, err := e.store.Find(e.ctx(), "", "1")
				require.Equal(e.t, injected, e.faults.Applied())
				if tt.fails != nil {
					tt.fails(e.t, err)
					return
				}

				require.NoError(e.t, err)
				require.Equal(e.t, tt.missing, r.MissingParts)
			})
		})
	}
}

// Without access to the primary, the record's session token still exposes a lagging replica.
func TestParts_ReplicaLag(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`, lines(1)...))
		e.faults.Add(fault.On(history.ReadDocument).Key("1~part.line-1").Always().Before(fault.Action{Kind: fault.Lag}))
		e.faults.Add(fault.On(history.ExecuteBatch).Always().Before(fault.Reply(403, 0)))
		_, err := e.store.Find(e.ctx(), "", "1")
		requireAs[*worker.UnavailableError](e.t, err)
		e.faults.Clear()
		r, err := e.store.Find(e.ctx(), "", "1")
		require.NoError(e.t, err)
		require.Empty(e.t, r.MissingParts)
	})
}
