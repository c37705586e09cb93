package storetest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func findsNothing(f *fixture) {
	_, err := f.store.Find(f.ctx, "", f.prefix+"unknown")
	f.notFound(err)
}

func rejectsTooLarge(f *fixture) {
	for _, lines := range []int{0, 2} {
		c, _ := f.commit(fmt.Sprintf("large-%d", lines), `{"amount":40}`, lines)
		last := len(c.Documents) - 1
		c.Documents[last].Content = []byte(`{"text":"` + strings.Repeat("x", 3<<20) + `"}`)
		f.requireUnstorable(c, reason.TooLarge)
	}
}

func rejectsTooMany(f *fixture) {
	c, _ := f.commit("many", `{"amount":40}`, 100)
	f.requireUnstorable(c, reason.TooLarge)
}

func rejectsInvalid(f *fixture) {
	for content, code := range map[string]string{
		`{"x":}`: reason.NotJSON, `[]`: reason.InvalidEffects, ``: reason.InvalidEffects,
	} {
		for _, lines := range []int{0, 1} {
			c, _ := f.commit("impossible", `{"amount":40}`, lines)
			c.Documents[lines].Content = []byte(content)
			f.requireUnstorable(c, code)
		}
	}
	c, _ := f.commit("impossible", `{}`, 1)
	c.Documents[1].Name = ""
	f.requireUnstorable(c, reason.InvalidEffects)
}

func rejectsDocuments(f *fixture) {
	c, _ := f.commit("document", `{}`, 0)
	c.Documents = []worker.Document{{Type: "order", Content: []byte(`{}`)}}
	f.requireUnstorable(c, reason.InvalidEffects)

	c, _ = f.change("change", "p", worker.Upsert("e", []byte(`{}`)))
	f.requireUnstorable(c, reason.InvalidEffects)
}

func (f *fixture) requireUnstorable(c worker.Commit, code string) {
	f.Helper()
	_, err := f.store.Commit(f.ctx, c)
	e, ok := errors.AsType[*worker.UnstorableError](err)
	f.must(ok, "want a *worker.UnstorableError, got %v (set Options.Unbounded if the store has no limits)", err)
	f.equal(code, e.Reason, "the reason code")
	f.must(e.Detail != "", "UnstorableError.Detail is empty")

	_, err = f.store.Find(f.ctx, "", c.DocumentID)
	f.notFound(err)
}

func retriesAfterCancel(f *fixture) {
	ctx, cancel := context.WithCancel(f.ctx)
	cancel()
	c, rehash := f.commit("ended", `{"amount":40}`, 2)
	if _, err := f.store.Commit(ctx, c); err != nil {
		_, ok := errors.AsType[*worker.UnavailableError](err)
		f.must(ok || errors.Is(err, context.Canceled),
			"the error must be a *worker.UnavailableError or the context's; got %v",
			err)
	}
	j, _ := f.judge(c, rehash)
	f.must(j == worker.Created || j == worker.Own, "the judgement: want created or own write, got %v", j)
	r := f.find(c)
	f.equal(0, len(r.MissingParts), "MissingParts")
}

func isReady(f *fixture) { f.succeeds(f.store.Ready(f.ctx), "ready") }
