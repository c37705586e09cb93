package storetest

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orderworker/orderworker/worker"
)

// readSet reads one document, which may be absent, as a handler run would.
func (f *fixture) readSet(partition, id string) []worker.Read {
	f.Helper()
	state, err := f.store.Read(f.ctx, f.prefix+partition, id)
	f.must(err == nil || errors.Is(err, worker.ErrNotFound), "read %s: %v", id, err)
	return []worker.Read{{ID: id, State: state}}
}

func rejectsOutdatedReads(f *fixture) {
	put := worker.Upsert("e", []byte(`{"n":1}`))
	remove := worker.Delete("e", "")

	for i, race := range []struct{ before, after worker.Change }{{remove, put}, {put, put}, {put, remove}} {
		for j, change := range []worker.Change{
			put,
			remove,
			worker.Insert("e", []byte(`{}`)),
			worker.Patch("e", worker.Increment("/n", 1)),
			worker.Upsert("other", []byte(`{}`)),
		} {
			partition := fmt.Sprintf("p%d-%d", i, j)
			f.applies("before", partition, race.before)
			c, _ := f.change("loser", partition, worker.Upsert("beside", []byte(`{}`)), change)
			c.Reads = f.readSet(partition, "e")
			f.applies("winner", partition, race.after)

			_, err := f.store.Commit(f.ctx, c)
			f.moved(err, partition)
			f.must(!errors.Is(err, worker.ErrConditionFailed), "%s: a lost race is not a false condition", partition)
			f.requireNotCommitted(c)
		}
	}
}

// racesWriteSkew runs two commits at once, each of which changes only the document that the other
// read. No serial order lets both succeed.
func racesWriteSkew(f *fixture) {
	const rounds = 20
	ids := [2]string{"a", "b"}

	for round := range rounds {
		partition := fmt.Sprint("p", round)
		if round%2 == 0 { // the other rounds read absent documents
			f.applies("first", partition, worker.Upsert("a", []byte(`{}`)), worker.Upsert("b", []byte(`{}`)))
		}

		var commits [2]worker.Commit
		for i, id := range ids {
			commits[i], _ = f.change(id, partition, worker.Upsert(id, []byte(`{"n":1}`)))
			commits[i].Reads = f.readSet(partition, ids[1-i])
		}

		var errs [2]error
		var wg sync.WaitGroup
		for i, c := range commits {
			wg.Go(func() { _, errs[i] = f.store.Commit(f.ctx, c) })
		}
		wg.Wait()

		f.must(errs[0] != nil || errs[1] != nil, "round %d: both commits succeeded", round)
		for i, err := range errs {
			if err != nil {
				f.moved(err, fmt.Sprint("round ", round))
				f.requireNotCommitted(commits[i])
			}
		}
	}
}

func leavesReadsUnchanged(f *fixture) {
	f.applies("first", "p", worker.Upsert("e", []byte(`{"big":12345678901234567890}`)))

	c, rehash := f.change("reader", "p", worker.Upsert("other", []byte(`{}`)))
	c.Reads = append(f.readSet("p", "e"), f.readSet("p", "absent")...)
	f.requireJudgement(worker.Created, c, rehash)
	f.requireJudgement(worker.Own, c, rehash)

	f.equal(string(c.Reads[0].Content), string(f.state("p", "e").Content), "the content")
	f.equal("", f.readSet("p", "absent")[0].ETag, "the ETag of the absent document")
}

func insertsOnce(f *fixture) {
	f.applies("first", "p", worker.Insert("e", []byte(`{"n":1}`)))

	c, _ := f.change("second", "p", worker.Insert("e", []byte(`{"n":2}`)))
	_, err := f.store.Commit(f.ctx, c)
	f.moved(err, "second insert")
	f.must(errors.Is(err, worker.ErrConditionFailed), "want worker.ErrConditionFailed, got %v", err)
	f.requireNotCommitted(c)
}

func keepsUserMembers(f *fixture) {
	f.applies("first", "p", worker.Upsert("e", []byte(`{"_links":1,"__typename":"t","n":1}`)))
	state := f.state("p", "e")
	f.applies("replace", "p", worker.Replace("e", state.Content, state.ETag))
	f.applies("null", "p", worker.Patch("e", worker.Set("/n", nil)))
	f.hasMembers(f.state("p", "e").Content, `"_links":1`, `"__typename":"t"`, `"n":null`)
}

func ordersDeletes(f *fixture) {
	for i, event := range []struct {
		kind    worker.ChangeKind
		version int64
		want    worker.Judgement
		exists  bool
	}{
		{worker.ChangeDelete, 2, worker.Created, false},
		{worker.ChangeUpsert, 1, worker.Stale, false},
		{worker.ChangeUpsert, 4, worker.Created, true},
		{worker.ChangeUpsert, 3, worker.Stale, true},
		{worker.ChangeDelete, 3, worker.Stale, true},
		{worker.ChangeDelete, 7, worker.Created, false},
		{worker.ChangeDelete, 5, worker.Stale, false},
		{worker.ChangePatch, 6, worker.Stale, false},
		{worker.ChangeDelete, 9, worker.Created, false},
		{worker.ChangeUpsert, 8, worker.Stale, false},
	} {
		change := worker.Change{Kind: event.kind, ID: "e"}
		if event.kind == worker.ChangeUpsert {
			change.Content = fmt.Appendf(nil, `{"_version":%d}`, event.version)
		}
		effects := worker.Apply(change).SetVersion("e", "/_version", event.version)

		c, rehash := f.change(fmt.Sprint("event", i), "p", effects.Changes...)
		c.Version = effects.Version
		f.requireJudgement(event.want, c, rehash)
		f.equal(event.exists, f.readSet("p", "e")[0].ETag != "", "existence after event %d", i)
	}
}

func keepsRoute(f *fixture) {
	c, rehash := f.commit("m", `{}`, 0)
	c.Route = map[string]string{"subject": "Placed"}
	f.requireJudgement(worker.Created, c, rehash)
	f.equal(c.Route, f.find(c).Route, "the route")
}

func keepsSteps(f *fixture) {
	c, _ := f.change("m", "p")
	c.Claim = &worker.ClaimRecord{Number: 1, Lease: time.Minute}

	// Every write omits the ETag, as if the previous response had been lost.
	for _, steps := range [][]worker.Step{
		{{Name: "charge"}},
		{{Name: "charge", Result: []byte(`12345678901234567890`)}, {Name: "mail", Result: []byte(`null`)}},
	} {
		c.Steps = steps
		_, err := f.store.Claim(f.ctx, c)
		f.succeeds(err, "claim")
		f.equal(steps, f.find(c).Steps, "the steps")
	}
}

func keepsNestedSteps(f *fixture) {
	c, _ := f.change("m", "p")
	c.Claim = &worker.ClaimRecord{Number: 1, Lease: time.Minute}
	c.Steps = []worker.Step{{Name: "charge"}, {Name: "authorize", Within: "charge"}}

	_, err := f.store.Claim(f.ctx, c)
	f.succeeds(err, "claim")
	f.equal(c.Steps, f.find(c).Steps, "the steps")
}

func expiresChanges(f *fixture) {
	f.applies("first", "p", worker.Upsert("patched", []byte(`{}`)))

	for _, change := range []worker.Change{
		worker.Patch("patched", worker.Set("/n", 1)),
		worker.Upsert("upserted", []byte(`{}`)),
	} {
		change.TTL = 5 * time.Second
		f.applies("expire-"+change.ID, "p", change)

		time.Sleep(3 * time.Second)
		f.must(f.readSet("p", change.ID)[0].ETag != "", "%s expired early", change.ID)
		time.Sleep(3*time.Second + f.options.TTLDelay)
		f.must(f.readSet("p", change.ID)[0].ETag == "", "%s did not expire", change.ID)
	}
}
