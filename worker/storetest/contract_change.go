package storetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// change returns a commit for a new message that changes documents in a partition.
func (f *fixture) change(id, partition string, changes ...worker.Change) (worker.Commit, worker.Rehash) {
	f.Helper()
	c, rehash := f.commit(id, fmt.Sprintf(`{"message":%q}`, id), 0)
	c.Partition = f.prefix + partition
	c.Documents = nil
	c.Changes = changes
	return c, rehash
}

// applies commits changes that must succeed.
func (f *fixture) applies(id, partition string, changes ...worker.Change) {
	f.Helper()
	c, rehash := f.change(id, partition, changes...)
	f.requireJudgement(worker.Created, c, rehash)
}

// state reads a document that must exist.
func (f *fixture) state(partition, id string) worker.State {
	f.Helper()
	s, err := f.store.Read(f.ctx, f.prefix+partition, id)
	f.succeeds(err, "read %s", id)
	return s
}

// requireNotCommitted fails the test if c stored its record or the document "beside".
func (f *fixture) requireNotCommitted(c worker.Commit) {
	f.Helper()
	_, err := f.store.Find(f.ctx, c.Partition, c.DocumentID)
	f.notFound(err)
	_, err = f.store.Read(f.ctx, c.Partition, "beside")
	f.notFound(err)
}

func changesOnce(f *fixture) {
	f.applies("first", "p", worker.Upsert("order", []byte(`{"status":"NEW","paid":1,"log":[]}`)))
	for range 2 {
		pay := worker.Patch("order",
			worker.Set("/status", "PAID"), worker.Increment("/paid", 40), worker.Add("/log/-", "paid"))
		c, rehash := f.change("pay", "p", worker.Upsert("beside", []byte(`{}`)), pay)
		c.Outcome = []byte(`{"status":"PAID","ledger":12345678901234567890}`)
		f.judge(c, rehash)
		r := f.find(c)
		f.sameJSON(c.Outcome, r.Outcome)
		f.hasMembers(r.Outcome, `"ledger":12345678901234567890`)
		f.must(!r.Stale, "an applied message is recorded as stale")
	}

	f.hasMembers(f.state("p", "order").Content, `"status":"PAID"`, `"paid":41`, `"log":["paid"]`)
	f.state("p", "beside")
	f.applies("delete", "p", worker.Delete("beside", f.state("p", "beside").ETag), worker.Delete("never-stored", ""))
	_, err := f.store.Read(f.ctx, f.prefix+"p", "beside")
	f.notFound(err)
}

// hasMembers fails the test unless content contains each member.
func (f *fixture) hasMembers(content []byte, members ...string) {
	f.Helper()
	for _, m := range members {
		f.must(strings.Contains(string(content), m), "want %s in %s", m, content)
	}
}

func changesUnderETag(f *fixture) {
	f.applies("first", "p", worker.Upsert("account", []byte(`{"n":1}`)))
	old := f.state("p", "account").ETag
	f.applies("second", "p", worker.Replace("account", []byte(`{"n":2}`), old))
	patch := worker.Patch("account", worker.Set("/n", 3))
	patch.ETag = old

	for name, change := range map[string]worker.Change{
		"replace":         worker.Replace("account", []byte(`{"n":3}`), old),
		"replace missing": worker.Replace("gone", []byte(`{}`), old),
		"delete":          worker.Delete("account", old),
		"delete missing":  worker.Delete("gone", old),
		"upsert":          {Kind: worker.ChangeUpsert, ID: "account", Content: []byte(`{"n":3}`), ETag: old},
		"patch":           patch,
	} {
		c, _ := f.change("late "+name, "p", worker.Upsert("beside", []byte(`{}`)), change)
		_, err := f.store.Commit(f.ctx, c)
		f.moved(err, name+" with an outdated ETag")
		f.requireNotCommitted(c)
		f.hasMembers(f.state("p", "account").Content, `"n":2`)
	}
}

func racesChanges(f *fixture) {
	const debits = 12
	f.applies("first", "p", worker.Upsert("account", []byte(`{"n":0}`)))
	failures := make([]error, debits)
	var wg sync.WaitGroup
	for i := range debits {
		wg.Go(func() { failures[i] = f.debit(fmt.Sprint("debit", i)) })
	}
	wg.Wait()

	f.succeeds(errors.Join(failures...), "concurrent debits")
	f.hasMembers(f.state("p", "account").Content, fmt.Sprintf(`"n":%d`, debits))
}

// debit adds one to the account, retrying on ETag conflicts.
func (f *fixture) debit(id string) error {
	for {
		s, err := f.store.Read(f.ctx, f.prefix+"p", "account")
		if err != nil {
			return err
		}

		var account struct{ N int }
		if err := json.Unmarshal(s.Content, &account); err != nil {
			return err
		}

		c, _ := f.change(id, "p", worker.Replace("account", fmt.Appendf(nil, `{"n":%d}`, account.N+1), s.ETag))
		_, err = f.store.Commit(f.ctx, c)
		if _, moved := errors.AsType[*worker.StateMovedError](err); !moved {
			return err
		}
	}
}

func keepsNewest(f *fixture) {
	for _, kind := range []worker.ChangeKind{worker.ChangeUpsert, worker.ChangePatch} {
		entity := "by " + string(kind)
		f.applies("first "+entity, entity, worker.Upsert("e", []byte(`{"name":"none"}`)))
		for i, tt := range []struct {
			version int64
			stale   bool
		}{{9, false}, {10, false}, {9, true}, {10, true}, {11, false}, {2, true}, {100, false}} {
			change := worker.Upsert("e", fmt.Appendf(nil, `{"version":%d,"name":"n%d"}`, tt.version, i))
			if kind == worker.ChangePatch {
				change = worker.Patch("e", worker.Set("/version", tt.version), worker.Set("/name", fmt.Sprint("n", i)))
			}

			want := worker.Created
			if tt.stale {
				want = worker.Stale
			}

			for _, want := range []worker.Judgement{want, worker.Duplicate} {
				c, rehash := f.change(fmt.Sprint("event", i, kind), entity, change)
				c.Version = &worker.Version{Document: "e", Path: "/version", Value: tt.version}
				if _, sends := f.store.(worker.Outbox); sends {
					c.Messages = []worker.Sending{{To: "stock", Name: "x", MessageID: "x", Line: []byte(`{}`)}}
				}
				f.requireJudgement(want, c, rehash)
				r := f.find(c)
				f.equal(!tt.stale && len(c.Messages) > 0, r.Outbox, "event %d has messages to send", i)
				f.equal(tt.stale, r.Stale, "the record of event %d is stale", i)
			}
		}

		f.hasMembers(f.state(entity, "e").Content, `"version":100`, `"name":"n6"`)
	}
}

func ranksStaleFirst(f *fixture) {
	f.applies("first", "p", worker.Upsert("e", []byte(`{"version":5}`)), worker.Upsert("other", []byte(`{}`)))
	patch := worker.Patch("e", worker.Set("/version", 4))

	for name, failing := range map[string]worker.Change{
		"insert":  worker.Insert("other", []byte(`{}`)),
		"missing": worker.Patch("gone", worker.Set("/n", 1)),
		"path":    worker.Patch("other", worker.Set("/no/parent", 1)),
		"etag":    worker.Delete("other", f.state("p", "e").ETag),
	} {
		for i, changes := range [][]worker.Change{{patch, failing}, {failing, patch}} {
			c, rehash := f.change(fmt.Sprint(name, i), "p", changes...)
			c.Version = &worker.Version{Document: "e", Path: "/version", Value: 4}
			f.requireJudgement(worker.Stale, c, rehash)
		}
	}
}

func keepsReusableKey(f *fixture) {
	for _, reusable := range []bool{false, true} {
		c, rehash := f.change(fmt.Sprint(reusable), "p", worker.Upsert("e", []byte(`{}`)))
		c.ReusableKey = reusable
		f.requireJudgement(worker.Created, c, rehash)
		f.equal(reusable, f.find(c).ReusableKey, "ReusableKey")
	}
}

func rejectsChanges(f *fixture) {
	f.applies("first", "p", worker.Upsert("e", []byte(`{"version":"7","name":"kept"}`)))
	for name, change := range map[string]worker.Change{
		"an upsert": worker.Upsert("e", []byte(`{"version":8,"name":"new"}`)),
		"a patch":   worker.Patch("e", worker.Set("/version", 8), worker.Set("/name", "new")),
	} {
		c, _ := f.change("text "+name, "p", change)
		c.Version = &worker.Version{Document: "e", Path: "/version", Value: 8}
		f.uncertain(c, reason.InvalidEffects)
	}

	f.hasMembers(f.state("p", "e").Content, `"version":"7"`, `"name":"kept"`)
	c, _ := f.change("no target", "p", worker.Upsert("beside", []byte(`{}`)), worker.Patch("gone", worker.Set("/n", 1)))
	f.uncertain(c, reason.ChangeTargetMissing)
	c, _ = f.change(
		"rounded",
		"p",
		worker.Upsert("beside", []byte(`{}`)),
		worker.Patch("e", worker.Set("/n", int64(1<<53+1))),
	)
	f.requireUnstorable(c, reason.InvalidEffects)
}

// uncertain checks that a commit fails with an actionable reason and stores nothing.
func (f *fixture) uncertain(c worker.Commit, code string) {
	f.Helper()
	_, err := f.store.Commit(f.ctx, c)
	e, ok := errors.AsType[*worker.UncertainError](err)
	f.must(ok, "want a *worker.UncertainError, got %v", err)
	f.equal(code, e.Reason, "the reason code")
	f.requireNotCommitted(c)
}

func keepsNumbers(f *fixture) {
	const big, long = `"big":12345678901234567890`, `0.1000000000000000055511151231257827`
	f.applies("first", "p", worker.Upsert("e", []byte(`{"n":1,`+big+`,"list":[{"price":`+long+`}]}`)))
	for i := range 2 {
		s := f.state("p", "e")
		f.hasMembers(s.Content, big, long)
		f.must(!strings.Contains(string(s.Content), "exactNumbers"), "Read exposes store metadata: %s", s.Content)

		content := strings.Replace(string(s.Content), fmt.Sprintf(`"n":%d`, i+1), fmt.Sprintf(`"n":%d`, i+2), 1)
		f.applies(fmt.Sprint("change", i), "p", worker.Replace("e", []byte(content), s.ETag))
	}
	f.applies("patch", "p", worker.Patch("e", worker.Increment("/n", 1)))
	f.hasMembers(f.state("p", "e").Content, `"n":4`, big, long)
}

func rejectsTooManyChanges(f *fixture) {
	many := make([]worker.Change, 101)
	for i := range many {
		many[i] = worker.Upsert(fmt.Sprint("e", i), []byte(`{}`))
	}
	large := worker.Upsert("e", []byte(`{"text":"`+strings.Repeat("x", 3<<20)+`"}`))
	for id, changes := range map[string][]worker.Change{"many": many, "large": {large}} {
		c, _ := f.change(id, "p", changes...)
		_, err := f.store.Commit(f.ctx, c)
		e, ok := errors.AsType[*worker.UnstorableError](err)
		f.must(ok, "%s: the commit must fail with a *worker.UnstorableError; got %v", id, err)
		f.equal(reason.InvalidEffects, e.Reason, "the reason code")
	}
}
