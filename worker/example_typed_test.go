package worker_test

import (
	"context"
	"fmt"

	"github.com/orderworker/orderworker/worker"
)

func ExampleTyped() {
	type order struct{ Quantity int }
	h := worker.Typed(func(_ context.Context, _ worker.Message, o order) (worker.Effects, error) {
		return worker.Apply(worker.Patch("stock", worker.Increment("/sold", int64(o.Quantity)))), nil
	})

	_, err := h.Handle(context.Background(), worker.Message{Body: []byte(`{"Quantity":"four"}`)})
	fmt.Println(err)
	// Output:
	// InvalidBody: the body does not decode into worker_test.order: field "Quantity" must be int (a number in its range, without quotes, fraction or exponent). Fix the sender or the type
}

// fixedDocument stands in for the Reader that a worker sets.
type fixedDocument string

func (d fixedDocument) Read(context.Context, string) (worker.State, error) {
	return worker.State{Content: []byte(d)}, nil
}

func ExampleLoad() {
	m := worker.Message{Reader: fixedDocument(`{"available":10,"shelf":"B4"}`)}
	stock, err := worker.Load[struct{ Available int }](context.Background(), m, "stock")
	if err != nil {
		panic(err)
	}

	stock.Value.Available -= 4
	fmt.Println(string(stock.Save().Content))
	// Output: {"available":6,"shelf":"B4"}
}

func ExampleUndeclared() {
	type Line struct {
		worker.Undeclared
		SKU string `json:"sku"`
	}

	m := worker.Message{Reader: fixedDocument(`{"lines":[{"sku":"tv","price":900},{"sku":"cable","price":5}]}`)}
	order, err := worker.Load[struct{ Lines []Line }](context.Background(), m, "order")
	if err != nil {
		panic(err)
	}

	order.Value.Lines = append(order.Value.Lines[1:], Line{SKU: "radio"})
	fmt.Println(string(order.Save().Content))
	// Output: {"lines":[{"sku":"cable","price":5},{"sku":"radio"}]}
}

func ExampleUse() {
	announce := func(name string) worker.Middleware {
		return func(next worker.Handler) worker.Handler {
			return worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				fmt.Println(name)
				return next.Handle(ctx, m)
			})
		}
	}

	h := worker.Use(worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Ignore("Heartbeat"), nil
	}), announce("outer"), announce("inner"))

	effects, err := h.Handle(context.Background(), worker.Message{})
	fmt.Println(effects.Ignored(), err)
	// Output:
	// outer
	// inner
	// Heartbeat <nil>
}
