package databasesql

import (
	"context"
	"database/sql"
	"time"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
)

func handler(orm *gorm.DB) worker.Handler {
	return pgstore.SQLHandler(func(ctx context.Context, db *sql.DB, _ worker.Message, s Sale) (worker.Effects, error) {
		return worker.Effects{}, NewSales(inMessage(ctx, orm, db)).Record(&s)
	})
}

// inMessage returns a session of the service's own orm whose statements run on db.
func inMessage(ctx context.Context, orm *gorm.DB, db *sql.DB) *gorm.DB {
	session := orm.WithContext(ctx)
	session.ConnPool = db
	session.Statement.ConnPool = db
	return session
}

// openInMessage returns a GORM that shares neither plugins nor statements with the service's.
func openInMessage(db *sql.DB) (*gorm.DB, error) {
	const never = 10 * 365 * 24 * time.Hour // with any other value, each statement cache leaks a goroutine
	return gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{PrepareStmtTTL: never})
}
