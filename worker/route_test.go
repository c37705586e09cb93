package worker_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

func handlerOf(name string) worker.Handler {
	return worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Create(worker.Document{Type: name, Content: []byte(`{}`)}), nil
	})
}

func TestRoute_DispatchesByType(t *testing.T) {
	t.Parallel()

	routes := map[string]worker.Handler{"order": handlerOf("order"), "payment": handlerOf("payment")}
	for _, tt := range []struct {
		name    string
		by      worker.TypeSource
		message worker.Message
		unknown worker.UnknownType
		created string
		ignored string
		reason  string
	}{
		{
			name:    "by subject",
			by:      worker.BySubject,
			message: worker.Message{Subject: "order"},
			unknown: worker.RejectUnknown,
			created: "order",
		},
		{
			name:    "by a property",
			by:      worker.ByProperty("type"),
			unknown: worker.RejectUnknown,
			created: "payment",
			message: worker.Message{ApplicationProperties: map[string]any{"type": "payment"}},
		},
		{
			name:    "by a non-string property",
			by:      worker.ByProperty("type"),
			unknown: worker.RejectUnknown,
			reason:  reason.UnknownType,
			message: worker.Message{ApplicationProperties: map[string]any{"type": int64(1)}},
		},
		{
			name:    "by the body",
			by:      worker.ByBody("/meta/type"),
			message: worker.Message{Body: []byte(`{"meta":{"type":"order"}}`)},
			unknown: worker.RejectUnknown,
			created: "order",
		},
		{
			name:    "by the type of a CloudEvent",
			by:      worker.ByCloudEventType,
			message: worker.Message{Body: []byte(`{"specversion":"1.0","type":"payment"}`)},
			unknown: worker.RejectUnknown,
			created: "payment",
		},
		{
			name:    "types differ in case",
			by:      worker.BySubject,
			message: worker.Message{Subject: "Order"},
			unknown: worker.RejectUnknown,
			reason:  reason.UnknownType,
		},
		{
			name:    "IgnoreUnknown",
			by:      worker.BySubject,
			message: worker.Message{Subject: "refund"},
			unknown: worker.IgnoreUnknown,
			ignored: reason.UnknownType,
		},
		{name: "missing type", by: worker.BySubject, unknown: worker.IgnoreUnknown, ignored: reason.UnknownType},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := worker.Route(tt.by, routes, tt.unknown)
			require.NoError(t, r.Validate())
			effects, err := r.Handle(t.Context(), tt.message)
			if tt.reason != "" {
				rejected, ok := errors.AsType[*worker.RejectError](err)
				require.True(t, ok, "%v", err)
				require.Equal(t, tt.reason, rejected.Reason)
				return
			}

			require.NoError(t, err)
			require.Equal(t, tt.ignored, effects.Ignored())
			if tt.created != "" {
				require.Equal(t, tt.created, effects.Documents[0].Type)
			}
		})
	}
}

func TestRoute_ReportsAllErrors(t *testing.T) {
	t.Parallel()

	err := worker.Route(nil, map[string]worker.Handler{"": handlerOf("x"), "a": nil}, 0).Validate()
	require.ErrorContains(t, err, "needs a TypeSource")
	require.ErrorContains(t, err, "empty type name")
	require.ErrorContains(t, err, `type "a"`)
	require.ErrorContains(t, err, "RejectUnknown or IgnoreUnknown")
	require.ErrorContains(t, worker.Route(worker.BySubject, nil, worker.IgnoreUnknown).Validate(),
		"at least one handler")

	_, err = worker.NewPipeline(worker.Config{}, nil, worker.Route(nil, nil, 0))
	require.Error(t, err)
}

const enclosedTypes = "NServiceBus.EnclosedMessageTypes"

// routeResult returns "handled", "ignored" or "rejected" for a router with one registered type.
func routeResult(ctx context.Context, by worker.TypeSource, registered string, m worker.Message) string {
	handled := errors.New("handled")
	h := worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, handled
	})

	_, err := worker.Route(by, map[string]worker.Handler{registered: h}, worker.IgnoreUnknown).Handle(ctx, m)
	if _, rejected := errors.AsType[*worker.RejectError](err); rejected {
		return "rejected"
	}

	if err == nil {
		return "ignored"
	}
	return err.Error()
}

func TestRoute_ForeignTypes(t *testing.T) {
	t.Parallel()

	const placed = "Shop.OrderPlaced, Shop, Version=1.1.0.0, Culture=neutral;Shop.IEvent, Shop, Version=1.1.0.0"
	property := func(name string, value any) worker.Message {
		return worker.Message{ApplicationProperties: map[string]any{name: value}}
	}

	header := func(value any) worker.Message { return property(enclosedTypes, value) }
	body := func(s string) worker.Message { return worker.Message{Body: []byte(s)} }
	nServiceBus, massTransit := worker.ByNServiceBusType, worker.ByMassTransitType
	byHeader, byBody := worker.ByProperty(enclosedTypes), worker.ByBody("/t")

	for name, tt := range map[string]struct {
		by         worker.TypeSource
		registered string
		message    worker.Message
		want       string
	}{
		"concrete type":       {nServiceBus, "Shop.OrderPlaced", header(placed), "handled"},
		"interface":           {nServiceBus, "Shop.IEvent", header(placed), "handled"},
		"no version":          {nServiceBus, "B", header("A, Lib; B;"), "handled"},
		"generic":             {nServiceBus, "P`2[[A],[B[]]]", header("P`2[[A, L, Version=1],[B[], L]], L"), "handled"},
		"other type":          {nServiceBus, "Shop.Order", header(placed), "ignored"},
		"no header":           {nServiceBus, "A", header(nil), "ignored"},
		"truncated":           {nServiceBus, "A", header("P`1[[A, L"), "rejected"},
		"only an assembly":    {nServiceBus, "A", header(", Shop"), "rejected"},
		"plain property":      {byHeader, "Shop.OrderPlaced", header(placed), "handled"},
		"verbatim name":       {byHeader, placed, header(placed), "handled"},
		"new version":         {byHeader, "Shop.OrderPlaced, Shop, Version=1.0.0.0", header(placed), "handled"},
		"ordinary separators": {byHeader, "a", header("a;b,c"), "ignored"},
		"numeric property":    {byHeader, "1", header(int32(1)), "rejected"},
		"envelope":            {massTransit, "urn:b", body(`{"messageType":["urn:a","urn:b"]}`), "handled"},
		"raw JSON":            {massTransit, "urn:b", property("MT-MessageType", "urn:a;urn:b"), "handled"},
		"empty list":          {massTransit, "urn:b", body(`{"messageType":[]}`), "rejected"},
		"array":               {byBody, "a", body(`{"t":["a"]}`), "handled"},
		"mixed array":         {byBody, "a", body(`{"t":["b",1]}`), "rejected"},
		"object":              {byBody, "a", body(`{"t":{"name":"a"}}`), "rejected"},
		"XML":                 {byBody, "a", body(`<t>a</t>`), "rejected"},
		"null":                {byBody, "a", body(`{"t":null}`), "ignored"},
		"numeric event type":  {worker.ByCloudEventType, "1", body(`{"specversion":"1.0","type":1}`), "rejected"},
	} {
		require.Equal(t, tt.want, routeResult(t.Context(), tt.by, tt.registered, tt.message), name)
	}
}

func FuzzByNServiceBusType(f *testing.F) {
	f.Add("P`1[[A, L, Version=1]], L;B")
	f.Add("]][;,")
	f.Fuzz(func(t *testing.T, rest string) {
		m := worker.Message{ApplicationProperties: map[string]any{enclosedTypes: "Shop.Known, Shop;" + rest}}
		require.NotEqual(t, "ignored", routeResult(t.Context(), worker.ByNServiceBusType, "Shop.Known", m))
	})
}

func TestRoute_DotNetSpellingsMatchEachOther(t *testing.T) {
	t.Parallel()

	const version = ", Version=1.0.0.0, Culture=neutral, PublicKeyToken=null"
	types := [][]string{
		{"Shop.Placed", "Shop.Placed, Shop", "Shop.Placed,Shop.Contracts", "Shop.Placed, Shop" + version},
		{"Shop.Order+Placed", "Shop.Order+Placed, Shop", "Shop.Order+Placed,Shop,Version=2.0.0.0"},
		{"Shop.Order[]", "Shop.Order[], Shop", "Shop.Order[], Shop" + version},
		{"Shop.Order[,]", "Shop.Order[,], Shop"},
		{"店.注文", "店.注文, 店"},
		{"Shop.Batch`1[Shop.Order]", "Shop.Batch`1[[Shop.Order, Shop]], Shop"},
		{"Shop.Batch`1[Shop.Refund]", "Shop.Batch`1[[Shop.Refund, Shop" + version + "]], Shop" + version},
		{
			"Shop.Pair`2[[Shop.List`1[[Shop.A]]],[Shop.B[]]]",
			"Shop.Pair`2[Shop.List`1[Shop.A],Shop.B[]]",
			"Shop.Pair`2[[Shop.List`1[[Shop.A, Shop]], Shop], [Shop.B[], mscorlib]], Shop",
			"Shop.Pair`2[[Shop.List`1[[Shop.A, Shop" + version + "]], Shop],[Shop.B[], Shop]], Shop" + version,
		},
	}

	for header, by := range map[string]worker.TypeSource{
		"type":          worker.ByProperty("type"),
		"rbs2-msg-type": worker.ByProperty("rbs2-msg-type"),
		enclosedTypes:   worker.ByNServiceBusType,
	} {
		route := func(registered, arriving string) string {
			m := worker.Message{ApplicationProperties: map[string]any{header: arriving}}
			return routeResult(t.Context(), by, registered, m)
		}

		for i, spellings := range types {
			for _, registered := range spellings {
				for _, arriving := range spellings {
					require.Equal(t, "handled", route(registered, arriving), "%s: %s, %s", header, registered, arriving)

					list := "Shop.Other, Shop;" + arriving
					require.Equal(t, "handled", route(registered, list), "%s: %s, %s", header, registered, list)
				}
				for _, other := range types[(i+1)%len(types)] {
					require.Equal(t, "ignored", route(registered, other), "%s: %s, %s", header, registered, other)
				}
			}
		}

		if header != "type" { // only the header shows that these are types
			require.Equal(t, "handled", route("Placed", "Placed, My Shop"), header)
			require.Equal(t, "handled", route("Placed, Shop", "Placed"), header)
		}
	}
}

func TestRoute_OrdinaryCommasAreNotAssemblies(t *testing.T) {
	t.Parallel()

	for _, pair := range [][2]string{
		{"Hello", "Hello, world"},
		{"Hello, there", "Hello, world"},
		{"order.created", "order.created, eu"},
		{"v1.2", "v1.2, final"},
		{"Dear Mr.Smith", "Dear Mr.Smith, hello"},
		{"Order.Created", "Order.Created, please check"},
		{"Order.Created", "Order.Created, eu, urgent"},
		{"Order.Created", "Order.Created,"},
		{"Order.Created", " Order.Created"},
		{"Order.Paid", "Order.Created;Order.Paid"},
	} {
		for i := range pair {
			m := worker.Message{Subject: pair[i]}
			require.Equal(t, "ignored", routeResult(t.Context(), worker.BySubject, pair[1-i], m), pair)
			require.Equal(t, "handled", routeResult(t.Context(), worker.BySubject, pair[i], m), pair)
		}
	}
}

func TestRoute_AssemblySelectsAmongRegistrations(t *testing.T) {
	t.Parallel()

	handlers := map[string]worker.Handler{}
	names := []string{"Shop.Placed, Old", "Shop.Placed, New", "Shop.Paid, Old", "Shop.Paid", "Shop.IEvent"}
	for _, name := range names {
		handlers[name] = worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Effects{}, errors.New("<" + name + ">")
		})
	}

	for arriving, want := range map[string]string{
		"Shop.Placed, Old, Version=1.0.0.0":                   "<Shop.Placed, Old>",
		"Shop.Placed, New, Version=1.0.0.0;Shop.IEvent, Shop": "<Shop.Placed, New>",
		"Shop.Paid, New":     "<Shop.Paid>",
		"Shop.Placed":        "several assemblies",
		"Shop.Placed, Other": "several assemblies",
	} {
		router := worker.Route(worker.BySubject, handlers, worker.RejectUnknown)
		_, err := router.Handle(t.Context(), worker.Message{Subject: arriving})
		require.ErrorContains(t, err, want, arriving)
	}

	router := worker.Route(worker.BySubject, handlers, worker.IgnoreUnknown)
	effects, err := router.Handle(t.Context(), worker.Message{Subject: "Shop.Placed, Other"})
	require.NoError(t, err)
	require.Equal(t, "UnknownType", effects.Ignored())
}

func FuzzRoute_DotNetType(f *testing.F) {
	f.Add("Shop.P`2[[A, L], [B[,], L]], L;Shop.B")
	f.Add("A[[[,]]")
	f.Fuzz(func(t *testing.T, name string) {
		m := worker.Message{ApplicationProperties: map[string]any{"rbs2-msg-type": name}}
		by := worker.ByProperty("rbs2-msg-type")
		require.Equal(t, "handled", routeResult(t.Context(), by, name, m))

		if !strings.Contains(name, "Known") {
			require.NotEqual(t, "handled", routeResult(t.Context(), by, "Shop.Known, Shop", m))
		}
	})
}
