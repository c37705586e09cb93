package worker_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func withOutcome(outcome string) worker.Effects {
	e := worker.Apply(worker.Upsert("a", []byte(`{}`)))
	e.Outcome = []byte(outcome)
	return e
}

func TestEffects_ValidationErrors(t *testing.T) {
	t.Parallel()

	big := make([]worker.PatchOperation, 11)
	for i := range big {
		big[i] = worker.Set("/a", i)
	}

	for _, tt := range []struct {
		name    string
		effects worker.Effects
		want    string
	}{
		{"no id", worker.Apply(worker.Upsert("", []byte(`{}`))), "Changes[0]"},
		{
			"inbox record ID",
			worker.Apply(worker.Upsert("1042~part.inbox-record", []byte(`{}`))),
			"reserved for inbox records",
		},
		{
			"hashed part ID",
			worker.Apply(worker.Delete("~part-sha256."+strings.Repeat("0", 64), "")),
			"reserved for inbox records",
		},
		{"probe ID", worker.Apply(worker.Delete("~probe", "")), "reserved for inbox records"},
		{"journal entry ID", worker.Apply(worker.Delete("~action.1", "")), "reserved for inbox records"},
		{"non-object content", worker.Apply(worker.Upsert("a", []byte(`[1]`))), "not one JSON object"},
		{"a replace without an ETag", worker.Apply(worker.Replace("a", []byte(`{}`), "")), "no ETag"},
		{"a patch without operations", worker.Apply(worker.Patch("a")), "0 Operations"},
		{"too many patch operations", worker.Apply(worker.Patch("a", big...)), "11 Operations"},
		{"invalid path", worker.Apply(worker.Patch("a", worker.Set("status", 1))), "not a JSON pointer"},
		{"reserved path", worker.Apply(worker.Patch("a", worker.Remove("/request/hash"))), "reserved for the store"},
		{
			"an increment by a fraction",
			worker.Apply(worker.Patch("a", worker.PatchOperation{Kind: worker.PatchIncrement, Path: "/a", Value: 1.5})),
			"not an int64",
		},
		{
			"double quote in a condition",
			worker.Apply(worker.Patch("a", worker.Set("/a", 1)).If(`from c where c.x = "1"`)),
			"double quote",
		},
		{
			"condition without a FROM clause",
			worker.Apply(worker.Patch("a", worker.Set("/a", 1)).If(`c.x = 1`)),
			"does not begin",
		},
		{
			"condition on an upsert",
			worker.Apply(worker.Upsert("a", []byte(`{}`)).If("from c where c.x = 1")),
			"only a patch",
		},
		{
			"two changes of one document",
			worker.Apply(worker.Delete("a", ""), worker.Upsert("a", []byte(`{}`))),
			"a second change",
		},
		{"version too large", worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("a", "/v", 1<<53), "2^53-1"},
		{"a negative version", worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("a", "/v", -1), "2^53-1"},
		{
			"quote in the version path",
			worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("a", "/v'x", 1),
			"Version.Path",
		},
		{
			"a version that the patch does not write",
			worker.Effects{
				Changes: []worker.Change{worker.Patch("a", worker.Set("/vx", 1))},
				Version: &worker.Version{Document: "a", Path: "/v", Value: 1},
			},
			"Call SetVersion after adding the changes",
		},
		{
			"versions of two documents",
			worker.Apply(worker.Patch("a", worker.Set("/n", 1)), worker.Patch("b", worker.Set("/n", 1))).
				SetVersion("a", "/v", 1).
				SetVersion("b", "/v", 1),
			"two documents",
		},
		{
			"a version of another document",
			worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("b", "/v", 1),
			"not in Changes",
		},
		{
			"version for a homoglyph ID",
			worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("\u0430", "/v", 1),
			`"\u0430"`,
		},
		{
			"version with an ETag",
			worker.Apply(worker.Change{
				Kind:    worker.ChangeUpsert,
				ID:      "a",
				ETag:    `"1"`,
				Content: []byte(`{"v":1}`),
			}).
				SetVersion("a", "/v", 1),
			"upsert also has an ETag",
		},
		{
			"a version that the content lacks",
			worker.Apply(worker.Upsert("a", []byte(`{}`))).SetVersion("a", "/v", 1),
			"Set it there",
		},
		{
			"version differs from the content",
			worker.Apply(worker.Upsert("a", []byte(`{"v":"1"}`))).SetVersion("a", "/v", 1),
			"Set it there",
		},
		{"wildcard ETag", worker.Apply(worker.Replace("a", []byte(`{}`), "*")), "the ETag *"},
		{
			"array insert without a record",
			worker.Apply(worker.Patch("a", worker.Add("/list/0", 1))).WithoutRecord(),
			"apply it twice",
		},
		{
			"array remove without a record",
			worker.Apply(worker.Patch("a", worker.Remove("/list/0"))).WithoutRecord(),
			"apply it twice",
		},
		{
			"array append without a record",
			worker.Apply(worker.Patch("a", worker.Set("/list/-", 1))).WithoutRecord(),
			"apply it twice",
		},
		{
			"documents without a record",
			worker.Create(worker.Document{Type: "order", Content: []byte(`{}`)}).WithoutRecord(),
			"WithoutRecord",
		},
		{
			"an increment without a record",
			worker.Apply(worker.Patch("a", worker.Increment("/a", 1))).WithoutRecord(),
			"counted twice",
		},
		{"malformed outcome", withOutcome(`{"x":`), "an Outcome"},
		{"an outcome that is not UTF-8", withOutcome("\"\xff\""), "UTF-8"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, servicebus.Queue{}, func(e *env) {
				e.handler = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
					return tt.effects, nil
				})

				e.sendTo("a1", "m", `{}`)
				w := e.start(inPartition(e))
				e.await(time.Minute, "dead-lettered", func() bool { return len(e.deadLetters()) == 1 })

				require.Equal(e, reason.InvalidEffects, e.deadLetters()[0].DeadLetterReason)
				require.Contains(e, e.deadLetters()[0].DeadLetterErrorDescription, tt.want)
				e.stop(w)
			})
		})
	}
}
