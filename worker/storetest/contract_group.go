package storetest

import (
	"fmt"

	"github.com/orderworker/orderworker/worker"
)

// groupOfTwo returns an uncommitted group whose messages "m1" and "m2" each read and replace the
// document "e". It skips the test unless the store supports group commit.
func (f *fixture) groupOfTwo() (group worker.Group, members []worker.Commit) {
	f.Helper()
	if store, ok := f.store.(worker.GroupStore); ok {
		group = store.NewGroup(f.store)
	}
	if group == nil {
		f.Skip("the store does not implement worker.GroupStore")
	}

	f.applies("first", "p", worker.Upsert("e", []byte(`{"n":0}`)))
	reads := f.readSet("p", "e")

	for n := 1; n <= 2; n++ {
		member := fmt.Sprintf(`"n":%d`, n)
		c, _ := f.change(fmt.Sprint("m", n), "p", worker.Upsert("e", []byte("{"+member+"}")))
		c.Reads = reads

		pending := group.Add(f.ctx, c)
		f.must(pending != nil && len(pending.Documents) == 1, "add m%d: want one document, got %+v", n, pending)
		f.hasMembers(pending.Documents[0].Content, member)
		f.requireNotCommitted(c)

		reads = pending.Documents
		members = append(members, c)
	}

	return group, members
}

func (f *fixture) commitGroup(group worker.Group) worker.Outcome {
	f.Helper()
	o, err := group.Commit(f.ctx)
	f.succeeds(err, "commit the group")
	return o
}

func commitsGroups(f *fixture) {
	group, members := f.groupOfTwo()

	outdated, _ := f.change("outdated", "p", worker.Upsert("beside", []byte(`{}`)))
	outdated.Reads = f.readSet("p", "e")
	f.must(group.Add(f.ctx, outdated) == nil, "the group accepted a commit that missed its pending write")

	f.must(f.commitGroup(group).Created, "the group was not committed")
	f.hasMembers(f.state("p", "e").Content, `"n":2`)
	f.requireNotCommitted(outdated)
	for _, c := range members {
		f.equal(c.Attempt, f.find(c).Attempt, "the stored Attempt of %s", c.MessageID)
	}
}

func rejectsOutdatedGroups(f *fixture) {
	group, members := f.groupOfTwo()
	f.applies("winner", "p", worker.Upsert("e", []byte(`{"n":9}`)))

	f.must(!f.commitGroup(group).Created, "a group with an outdated read was committed")
	f.hasMembers(f.state("p", "e").Content, `"n":9`)
	for _, c := range members {
		f.requireNotCommitted(c)
	}
}

func rejectsGroupsWithDuplicates(f *fixture) {
	group, members := f.groupOfTwo()
	f.applies("m2", "p", worker.Upsert("other", []byte(`{}`)))

	o := f.commitGroup(group)
	f.must(!o.Created && o.Blocking != "", "a group with a duplicate: want Outcome.Blocking, got %+v", o)
	f.hasMembers(f.state("p", "e").Content, `"n":0`)
	f.requireNotCommitted(members[0])
}
