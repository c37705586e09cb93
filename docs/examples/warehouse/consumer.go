package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

func (s service) program() app.Program {
	return app.Program{
		Name:    "warehouse",
		Store:   pgapp.Driver{},
		Key:     admission.FromBody("/orderId"),
		Handler: pgstore.SQLHandler(s.reserve),
	}
}

func (s service) reserve(ctx context.Context, db *sql.DB, _ worker.Message, o order) (worker.Effects, error) {
	s.stock = newRepository(db) // s is a copy, and db is the message's transaction

	// The inbox does not know the orders that the former receive loop applied.
	switch found, err := s.stock.hasReservation(ctx, o.ID); {
	case err != nil:
		return worker.Effects{}, err
	case found:
		return worker.Ignore("AlreadyReserved"), nil
	}

	err := s.stock.reserve(ctx, o)
	if errors.Is(err, errNotInStock) {
		return worker.Effects{}, worker.Reject("NotInStock", err)
	}
	return worker.Effects{}, err
}
