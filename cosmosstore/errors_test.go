package cosmosstore_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
	"github.com/orderworker/orderworker/worker/reason"
)

// Every write fails, including probes, while reads succeed.
func TestCommit_AllWritesRejected(t *testing.T) {
	for status, fix := range map[int]string{
		401: "read-write key",
		402: "POST",
		403: "role",
		405: "POST",
		407: "POST",
		412: "write permission",
		413: "2 MB",
		200: "",
		204: "",
		302: "",
		409: "",
	} {
		for op, parts := range map[string]int{history.CreateDocument: 0, history.ExecuteBatch: 2} {
			t.Run(fmt.Sprintf("%s %d", op, status), func(t *testing.T) {
				inBubble(t, setup{}, func(e *env) {
					e.faults.Add(fault.On(op).Always().Before(fault.Reply(status, 0)))
					for _, key := range []string{"1", "1", "2"} {
						_, err := e.store.Commit(e.ctx(), commit(key, `{}`, lines(parts)...))
						requireStoreFailure(e.t, err, fix)
						requireStoreFailure(e.t, e.store.Ready(e.ctx()), fix)
					}
					e.faults.Clear()
					require.NoError(e.t, e.store.Ready(e.ctx()))
					require.True(e.t, e.commit(commit("1", `{}`, lines(parts)...)).Created)
					require.Equal(e.t, 1+parts, e.account.Count(database, container), "probes store nothing")
				})
			})
		}
	}
}

// requireStoreFailure requires a MisconfiguredError with fix, or an UnavailableError if fix is
// empty.
func requireStoreFailure(t *testing.T, err error, fix string) {
	t.Helper()
	if fix == "" {
		requireAs[*worker.UnavailableError](t, err)
		return
	}
	require.Contains(t, requireAs[*worker.MisconfiguredError](t, err).Fix, fix)
}

// If real writes fail but probes pass, either the message or the store may be at fault.
func TestCommit_RejectedWhileProbesPass(t *testing.T) {
	tests := []struct {
		name     string
		parts    int
		response fault.Action
		reason   string
	}{
		{"create returns 400", 0, fault.Reply(400, 0), reason.NeverStorable},
		{"create returns 401", 0, fault.Reply(401, 0), reason.NeverStorable},
		{"create returns 413", 0, fault.Reply(413, 0), reason.TooLarge},
		{"create returns 200", 0, fault.Reply(200, 0), reason.NeverStorable},
		{"create conflicts with absent document", 0, fault.Reply(409, 0), reason.ConflictUnread},
		{"batch returns 400", 1, fault.Reply(400, 0), reason.NeverStorable},
		{"line returns 400", 1, batchResponse(207, 424, 400), reason.NeverStorable},
		{"batch has no results", 1, fault.Reply(200, 0), reason.NeverStorable},
		{"batch conflicts with absent record", 1, batchResponse(207, 409, 424), reason.ConflictUnread},
		{"batch conflicts with absent line", 1, batchResponse(207, 424, 409), reason.ConflictUnread},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				op := history.CreateDocument
				if tt.parts > 0 {
					op = history.ExecuteBatch
				}

				inject := func(keys ...string) {
					for _, key := range keys {
						e.faults.Add(fault.On(op).Key(key).Always().Before(tt.response))
					}
				}

				try := func(key string) error {
					_, err := e.store.Commit(e.ctx(), commit(key, `{}`, lines(tt.parts)...))
					return err
				}
				inject("1", "2", "3", "4")
				for _, key := range []string{"1", "1", "2", "3", "4", "1"} {
					err := requireAs[*worker.UncertainError](e.t, try(key))
					require.Equal(e.t, tt.reason, err.Reason)
					require.True(e.t, err.Refused)
				}

				require.NoError(e.t, try("good"))
				require.True(e.t, requireAs[*worker.UncertainError](e.t, try("1")).Refused)
				require.NoError(e.t, e.store.Ready(e.ctx()))
			})
		})
	}
}

func TestParts_Blocking(t *testing.T) {
	const body = `{"orderId":"1"}`
	t.Run("it exists without its order", func(t *testing.T) {
		inBubble(t, setup{}, func(e *env) {
			require.NoError(e.t, e.account.Seed(database, container, `{"id":"1~part.line-2","pk":"1"}`))
			o := e.commit(commit("1", body, lines(2)...))
			require.Equal(e.t, "line-2", o.Blocking)
			require.False(e.t, o.Created)
			require.Equal(e.t, worker.Blocked, worker.Judge(worker.Commit{}, o, nil))
		})
	})

	t.Run("it was removed meanwhile", func(t *testing.T) {
		inBubble(t, setup{}, func(e *env) {
			e.faults.Add(fault.On(history.ExecuteBatch).Before(batchResponse(207, 424, 409, 424)))
			require.True(e.t, e.commit(commit("1", body, lines(2)...)).Created)
		})
	})

	for name, other := range map[string]bool{
		"the batch was committed by this attempt":     false,
		"the batch was committed by another delivery": true,
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				want := worker.Own
				if other {
					e.commit(commit("1", body, lines(2)...))
					want = worker.Duplicate
				}
				e.faults.Add(fault.On(history.ExecuteBatch).After(batchResponse(207, 424, 409, 424)))
				c := commit("1", body, lines(2)...)
				require.Equal(e.t, want, judge(c, e.commit(c), body))
			})
		})
	}
}

func TestLostResponse_LooksUpBeforeFailing(t *testing.T) {
	const body = `{"a":1}`
	for name, a := range map[string]fault.Action{
		"a full partition": {Kind: fault.Refuse, Status: 403, Substatus: 1014},
		"413":              fault.Reply(413, 0),
		"400":              fault.Reply(400, 0),
		"401":              fault.Reply(401, 0),
	} {
		t.Run(name, func(t *testing.T) {
			for happened, lose := range map[bool]func(*fault.Rule) *fault.Rule{
				true:  func(r *fault.Rule) *fault.Rule { return r.After(fault.DropReply()) },
				false: func(r *fault.Rule) *fault.Rule { return r.Before(fault.DropReply()) },
			} {
				inBubble(t, setup{}, func(e *env) {
					e.faults.Add(lose(fault.On(history.CreateDocument).Key("1")),
						fault.On(history.CreateDocument).Key("1").Nth(2).Before(a))
					c := commit("1", body)
					o, err := e.store.Commit(e.ctx(), c)
					if happened {
						require.NoError(e.t, err)
						require.Equal(e.t, worker.Own, judge(c, o, body))
						return
					}
					require.Contains(e.t, detailOf(e.t, err), "check again whether it was stored")
				})
			}
		})
	}
}

func TestLostResponse_InconclusiveStatus(t *testing.T) {
	for _, status := range []int{200, 302, 408, 410, 500} {
		inBubble(t, setup{}, func(e *env) {
			e.faults.Add(fault.On(history.CreateDocument).Before(fault.Reply(status, 0)),
				fault.On(history.CreateDocument).Nth(2).Before(fault.Reply(403, 1014)))
			_, err := e.store.Commit(e.ctx(), commit("1", `{}`))
			require.Contains(e.t, detailOf(e.t, err), "check again whether it was stored", status)
		})
	}
}

// detailOf returns the detail of a message-specific error.
func detailOf(t *testing.T, err error) string {
	t.Helper()
	if e, ok := errors.AsType[*worker.UnstorableError](err); ok {
		return e.Detail
	}
	if e, ok := errors.AsType[*worker.UncertainError](err); ok {
		return e.Detail
	}
	require.Failf(t, "want a message-specific error", "%v", err)
	return ""
}

func TestParts_MissingIsNotDuplicate(t *testing.T) {
	const body = `{"a":1}`
	for _, n := range []int{1, 2, 99} {
		t.Run(fmt.Sprintf("%d lines", n), func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				e.commit(commit("1", body, lines(n)...))
				again := commit("1", body, lines(n)...)
				o := e.commit(again)
				require.Equal(e.t, worker.Duplicate, judge(again, o, body))
				require.Equal(e.t, 1+1+1, o.Calls, "a failed batch, a record read and one batch read of the lines")
				last := fmt.Sprintf("line-%d", n)
				e.account.DeleteDocument(database, container, identity.PartDocumentID("1", last))
				again = commit("1", body, lines(n)...)
				require.Equal(e.t, worker.Incomplete, judge(again, e.commit(again), body))
				r, err := e.store.Find(e.ctx(), "", "1")
				require.NoError(e.t, err)
				require.Equal(e.t, []string{last}, r.MissingParts)
			})
		})
	}
}

func TestParts_LookupIsBounded(t *testing.T) {
	const body = `{"a":1}`
	inBubble(t, setup{}, func(e *env) {
		c := commit("1", body)
		names := `"line-0"`
		for i := range 10_000 {
			names += fmt.Sprintf(`,"line-%d"`, i+1)
		}
		stored := fmt.Sprintf(`{"id":"1","pk":"1","type":"order","order":%s,"request":{"version":1,"key":"1",
			"hash":%q,"parameters":{"v":1,"alg":"sha256","form":"json"},"parts":[%s]}}`,
			body, c.Fingerprint.Hash, names)
		require.NoError(e.t, e.account.Seed(database, container, stored))

		o := e.commit(c)
		require.Equal(e.t, worker.Incomplete, judge(c, o, body))
		require.Less(e.t, o.Calls, 300)
	})
}

func TestParts_MembersAreCaseSensitive(t *testing.T) {
	for _, add := range []string{`"Id":"x"`, `"ID":7`, `"Request":{"attempt":"zzz"}`, `"REQUEST":null`} {
		inBubble(t, setup{}, func(e *env) {
			e.commit(commit("1", `{}`, lines(2)...))
			doc := e.document("1~part.line-1")
			for name := range doc {
				if strings.HasPrefix(name, "_") {
					delete(doc, name)
				}
			}

			text, err := json.Marshal(doc)
			require.NoError(e.t, err)
			require.NoError(e.t, e.account.Seed(database, container, strings.TrimSuffix(string(text), "}")+","+add+"}"))
			r, err := e.store.Find(e.ctx(), "", "1")
			require.NoError(e.t, err)
			require.Empty(e.t, r.MissingParts, add)
		})
	}
}

func TestCommit_TooLargeMentionsNumbers(t *testing.T) {
	long := `{"x":[` + strings.TrimSuffix(strings.Repeat("12345678901234567,", 50_000), ",") + `]}`
	inBubble(t, setup{}, func(e *env) {
		for _, c := range []worker.Commit{commit("1", long), commit("1", long, lines(1)...)} {
			_, err := e.store.Commit(e.ctx(), c)
			u := requireAs[*worker.UnstorableError](e.t, err)
			require.Equal(e.t, reason.TooLarge, u.Reason)
			require.Contains(e.t, u.Detail, "as strings")
		}
	})
}
