package model_test

import (
	"maps"
	"slices"

	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/testenv/servicebus"
)

// expected returns the model's result for a commit. It allows for the documented gap in isolation:
// between its reread and the commit, a read-only document that expires may do so, or be written by
// another service. Without separate inbox records, the gap is open for every read-only document.
func (c *checker) expected(e history.Event, m *message, before state, after documents) result {
	r := c.routes[m.route]

	views := []state{before}
	var unfenced []string
	for _, id := range r.reads {
		for _, old := range c.overwrittenAfterReread(e, m, id) {
			unfenced = append(unfenced, id)
			for _, v := range views {
				v.documents = maps.Clone(v.documents)
				v.documents[id] = decode(old).document
				if len(old.Body) == 0 {
					delete(v.documents, id)
				}
				views = append(views, v)
			}
		}
	}

	for _, v := range views {
		want := v.handle(r, m)
		if !want.commits || want.sends && !c.wasSent(want.answer) {
			continue
		}

		want.documents = maps.Clone(want.documents)
		for _, id := range unfenced {
			delete(want.documents, id)
			if d, exists := before.documents[id]; exists {
				want.documents[id] = d
			}
		}
		if maps.Equal(want.documents, after) {
			return want
		}
	}

	return before.handle(r, m)
}

// overwrittenAfterReread returns the versions of an unprotected document that were read after m's
// handler ran, and that only another service has replaced up to and including the commit.
func (c *checker) overwrittenAfterReread(commit history.Event, m *message, id string) (versions []history.Write) {
	if !c.defaultTTL && !c.embedded {
		return nil
	}

	var current history.Write
	var ran, reread bool
	for _, e := range c.events[:commit.Seq] {
		ran = ran || e.Op == opRun && e.Sequence == m.number
		if e.Partition != commit.Partition {
			continue
		}

		reread = reread || ran && e.Key == id && !e.Effect
		for _, w := range e.Writes {
			switch {
			case w.ID != id:
				continue
			case !foreign(e):
				versions = nil
			case reread && (len(current.Body) > 0 || c.embedded):
				versions = append(versions, current)
			}
			current = w
			reread = false
		}
	}

	return versions
}

func (c *checker) wasSent(d document) bool {
	return slices.ContainsFunc(c.sent, func(m servicebus.Snapshot) bool {
		return decode(history.Write{Body: m.Message.Data[0]}).document == d
	})
}
