// Package pgapp makes a program of package app commit to PostgreSQL.
//
//	func main() {
//		app.Main(app.Program{
//			Name:    "billing",
//			Store:   pgapp.Driver{},
//			Handler: pgstore.Handler(invoice),
//		})
//	}
//
// The program then has the POSTGRES_ settings and the migrate command, and its other commands work
// on the store's schema. See package pgstore for handlers.
package pgapp

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
)

// Driver is the value of [app.Program.Store] for PostgreSQL.
type Driver struct{ seal } //nolint:unused // its method implements app.Store

type seal = driver.Seal[postgres] //nolint:unused // see Driver

var _ app.Store = Driver{}

// Pool returns the store's connections, for work outside a handler, such as a GET route. Statements
// on the pool are not part of any message's transaction, and count towards
// POSTGRES_MAX_CONNECTIONS. Do not close it. Pool returns nil if the source that env belongs to has
// another store.
func Pool(env *app.Env) *pgxpool.Pool {
	if s, ok := driver.Held(env).(*store); ok {
		return s.Pool()
	}
	return nil
}
