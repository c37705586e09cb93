package storetest

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
)

func racesDuplicates(f *fixture) {
	for _, lines := range []int{0, 3} {
		counts := f.race(50, func(int) (worker.Commit, worker.Rehash) {
			return f.commit(fmt.Sprintf("fifty-%d", lines), `{"amount":40}`, lines)
		})
		f.equal(map[worker.Judgement]int{worker.Created: 1, worker.Duplicate: 49}, counts,
			"the judgements of fifty copies")
	}
}

func racesConflicts(f *fixture) {
	counts := f.race(
		2,
		func(i int) (worker.Commit, worker.Rehash) { return f.commit("two", fmt.Sprintf(`{"amount":%d}`, i), 1) },
	)
	f.equal(map[worker.Judgement]int{worker.Created: 1, worker.Conflict: 1}, counts, "the judgements of two contents")
}

// race makes n concurrent commits and counts their judgements.
func (f *fixture) race(n int, commit func(i int) (worker.Commit, worker.Rehash)) map[worker.Judgement]int {
	judgements := make(chan worker.Judgement, n)
	for i := range n {
		c, rehash := commit(i)
		go func() { judgements <- f.commitWithRetries(c, rehash) }()
	}
	counts := map[worker.Judgement]int{}
	for range n {
		counts[<-judgements]++
	}
	return counts
}

// commitWithRetries retries a commit while the key is contended, as a worker would.
func (f *fixture) commitWithRetries(c worker.Commit, rehash worker.Rehash) worker.Judgement {
	for f.ctx.Err() == nil {
		o, err := f.store.Commit(f.ctx, c)
		if err == nil {
			return worker.Judge(c, o, rehash)
		}
		_, unavailable := errors.AsType[*worker.UnavailableError](err)
		_, uncertain := errors.AsType[*worker.UncertainError](err)
		if !unavailable && !uncertain {
			f.Errorf("commit: %v", err)
			return 0
		}
	}

	return 0
}

func commitsAtomically(f *fixture) {
	const orders = 20
	var wg sync.WaitGroup
	for i := range orders {
		c, rehash := f.commit(fmt.Sprintf("half-%d", i), `{"amount":40}`, 5)
		again, _ := f.commit(fmt.Sprintf("half-%d", i), `{"amount":40}`, 5)
		wg.Go(func() { f.commitWithRetries(c, rehash) })
		wg.Go(func() { f.commitWithRetries(again, rehash) })
		wg.Go(func() {
			r, err := f.store.Find(f.ctx, "", c.DocumentID)
			if err != nil && !errors.Is(err, worker.ErrNotFound) {
				f.Errorf("find: %v", err)
			}
			if len(r.MissingParts) > 0 {
				f.Errorf("order %s was found without %v", c.DocumentID, r.MissingParts)
			}
		})
	}

	wg.Wait()
}

// OddKeys returns keys that a store, URL or client library might mishandle. Each must map to a
// distinct document.
func OddKeys() []string {
	return []string{
		"a/b",
		"a\\b",
		"a#b",
		"a?b",
		"a%b",
		"a%2Fb",
		"a%2fb",
		".",
		"..",
		"a b",
		" a",
		"a ",
		"a\t",
		"a\r\n",
		"a\u00a0",
		"ä",
		"a\u0308",
		"\u00e4b",
		"A",
		"a",
		`a"b`,
		"a'b",
		"a;b",
		"a,b",
		"[a]",
		"{a}",
		"a@b",
		"a+b",
		"a&b=c",
		"a~b",
		"a~2Fb",
		"~a",
		"😀",
		"\u202eabc",
		"日本語",
		"null",
		"0",
		"00",
		"-0",
		"true",
		strings.Repeat("x", 100),
		strings.Repeat("x", 101),
		strings.Repeat("ü", 100),
		strings.Repeat("/", 100),
	}
}

func keepsOddKeysApart(f *fixture) {
	keys := OddKeys()
	commits := make([]worker.Commit, len(keys))
	for i, key := range keys {
		c, rehash := f.commitWith(admission.Config{}, key, fmt.Sprintf(`{"n":%d}`, i), i%2)
		f.requireJudgement(worker.Created, c, rehash)
		commits[i] = c
	}

	for i, key := range keys {
		r := f.find(commits[i])
		f.equal(commits[i].Key.String(), r.Key, "the stored Key")
		again, rehash := f.commitWith(admission.Config{}, key, fmt.Sprintf(`{"n":%d}`, i), i%2)
		f.requireJudgement(worker.Duplicate, again, rehash)
		other, rehash := f.commitWith(admission.Config{}, key, `{"n":-1}`, i%2)
		f.requireJudgement(worker.Conflict, other, rehash)
	}
}

func protectsMetadata(f *fixture) {
	body := `{"id":"other","pk":"other","_etag":"x","_ts":1,"ttl":1,"type":"x","hash":"x",` +
		`"request":{"hash":"x","attempt":"x","messageId":"x"},"order":{"id":"y"}}`
	c, rehash := f.commit("override", body, 1)
	for i := range c.Documents {
		c.Documents[i].Content = []byte(body)
	}
	f.requireJudgement(worker.Created, c, rehash)
	r := f.find(c)
	f.equal(c.Attempt, r.Attempt, "the stored Attempt")
	f.equal(c.Fingerprint.Hash, r.Fingerprint.Hash, "the stored hash")
	f.equal(c.MessageID, r.MessageID, "the stored MessageID")
	f.equal(f.orderType(), r.Type, "the stored Type")
	f.holdsOrder(r, body)
	_, err := f.store.Find(f.ctx, "", "other")
	f.notFound(err)
}
