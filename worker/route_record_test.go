package worker_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func (b *bank) processAs(h worker.Handler, id, kind string) worker.Result {
	m := bankMessage(id, `{}`)
	m.Subject = &kind
	m.ApplicationProperties["type"] = kind
	return b.replica(h).Process(b.Context(), m)
}

func TestRoute_TypeIsContent(t *testing.T) {
	t.Parallel()

	router := func(by worker.TypeSource) *worker.Router {
		return worker.Route(by, map[string]worker.Handler{"placed": booking(1), "paid": booking(1)},
			worker.RejectUnknown)
	}
	custom := router(func(m worker.Message) string { return strings.TrimSuffix(m.Subject, "x") })

	for name, h := range map[string]worker.Handler{
		"subject":         router(worker.BySubject),
		"hidden subject":  worker.HandlerFunc(router(worker.BySubject).Handle),
		"hidden property": worker.HandlerFunc(router(worker.ByProperty("type")).Handle),
		"wrapped custom":  worker.Wrap(custom, worker.HandlerFunc(custom.Handle)),
	} {
		for _, claim := range []worker.ClaimConfig{{}, {Lease: lease}} {
			t.Run(name, func(t *testing.T) {
				withBank(t, func(b *bank) {
					b.config.Claim = claim
					require.Equal(b, worker.Created, b.processAs(h, "1", "placed").Judgement)
					require.Equal(b, worker.Duplicate, b.processAs(h, "1", "placed").Judgement)

					r := b.processAs(h, "1", "paid")
					require.Equal(b, reason.ContentConflict, r.Reason)
					require.Regexp(b, `"placed".*"paid"`, r.Detail)

					b.processAs(booking(1), "untyped", "placed")
					require.Equal(b, worker.Duplicate, b.processAs(h, "untyped", "paid").Judgement)
				})
			})
		}
	}
}

func TestRoute_PanickingTypeSourceFailsOneMessage(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		by := func(worker.Message) string { panic("no type") }
		h := worker.Route(by, map[string]worker.Handler{"a": booking(1)}, worker.RejectUnknown)
		require.Equal(b, worker.CauseHandlerPanic, b.processAs(h, "1", "a").Cause)
	})
}

func TestWrap_KeepsValidate(t *testing.T) {
	t.Parallel()

	withBank(t, func(b *bank) {
		inner := worker.Route(worker.BySubject, nil, worker.RejectUnknown)
		_, err := worker.NewPipeline(b.config, b.open(), worker.Wrap(inner, worker.HandlerFunc(inner.Handle)))
		require.ErrorContains(b, err, "at least one handler")
	})
}

func TestRoute_DotNetTypesCompareWithoutAssembly(t *testing.T) {
	t.Parallel()

	const (
		short     = "Shop.Placed"
		qualified = "Shop.Placed, Shop"
		full      = "Shop.Placed, Shop, Version=1.0.0.0"
		list      = "Shop.Placed, Shop;Shop.IEvent, Shop"
	)
	router := func(names ...string) worker.Handler {
		handlers := map[string]worker.Handler{}
		for _, name := range names {
			handlers[name] = booking(1)
		}
		return worker.Route(worker.ByProperty("type"), handlers, worker.RejectUnknown)
	}

	withBank(t, func(b *bank) {
		h := router(short, "Shop.Paid", "Hello, world", "Hello, there")

		// Earlier releases recorded exactly this, and compare it byte by byte after a rollback.
		for first, recorded := range map[string]map[string]string{
			short:     {"property:type": short},
			qualified: {"property:type": qualified},
			full:      {"router:0": short},
			list:      {"property:type": list},
		} {
			require.Equal(b, recorded, b.processAs(router(first), first, first).Commit.Route)

			for _, again := range []string{short, qualified, full, list, "Shop.Placed, Shop.Contracts"} {
				require.Equal(b, worker.Duplicate, b.processAs(h, first, again).Judgement, "%s, then %s", first, again)
			}
			require.Equal(b, worker.Conflict, b.processAs(h, first, "Shop.Paid, Shop").Judgement, first)
		}

		require.Equal(b, worker.Created, b.processAs(h, "text", "Hello, world").Judgement)
		require.Equal(b, worker.Conflict, b.processAs(h, "text", "Hello, there").Judgement)

		two := router(qualified, "Shop.Placed, Other")
		require.Equal(b, worker.Conflict, b.processAs(two, qualified, "Shop.Placed, Other").Judgement)
	})
}
