package databasesql

import (
	"database/sql"
	"errors"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"

	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
)

// issueCoupon is a repository's function that uses both dbresolver and prepared statements.
func issueCoupon(orm *gorm.DB, code string) error {
	prepared := orm.Session(&gorm.Session{PrepareStmt: true}).Clauses(dbresolver.Write)
	return prepared.Exec(`INSERT INTO shop_coupons VALUES (?)`, code).Error
}

func TestGORM_ClosedPoolRevealsResolver(t *testing.T) {
	t.Parallel()
	s := newShop(t, gorm.Config{})
	require.NoError(t, s.orm.Use(dbresolver.Register(dbresolver.Config{})))
	require.NoError(t, s.pool.Close())

	r := process(t, s.store, s.handling(func(orm *gorm.DB, _ Sale) error { return issueCoupon(orm, "a") }), "m", `{}`)
	require.Contains(t, r.Detail, "the service's own pool")
}

func TestGORM_OpenedInMessageIsSafeWithResolverAndPreparedSessions(t *testing.T) {
	t.Parallel()
	s := newShop(t, gorm.Config{})
	require.NoError(t, s.orm.Use(dbresolver.Register(dbresolver.Config{})))
	require.NoError(t, issueCoupon(s.orm, "before"))

	// No message ends before all have written, and the odd ones fail.
	const messages = 4
	var written, all sync.WaitGroup
	written.Add(messages)

	for i := range messages {
		h := onDB(func(db *sql.DB) error {
			orm, err := openInMessage(db)
			assert.NoError(t, err)
			assert.NoError(t, issueCoupon(orm, strconv.Itoa(i)))
			written.Done()
			written.Wait()

			if i%2 == 1 {
				return errors.New("no")
			}
			return nil
		})
		all.Go(func() { processWith(t, worker.Config{}, s.store, h, strconv.Itoa(i), `{}`) })
	}
	all.Wait()

	var codes []string
	require.NoError(t, issueCoupon(s.orm, "later"))
	require.NoError(t, s.orm.Model(&Coupon{}).Order("code").Pluck("code", &codes).Error)
	require.Equal(t, []string{"0", "2", "before", "later"}, codes)
}

func TestGORM_OpenedInMessageLeavesNoGoroutine(t *testing.T) {
	const runs = 50
	store := pgtest.Store(t, `CREATE TABLE shop_coupons (code text)`)
	before := runtime.NumGoroutine()

	for i := range runs {
		commit(t, store, strconv.Itoa(i), func(db *sql.DB) error {
			orm, err := openInMessage(db)
			return errors.Join(err, issueCoupon(orm, "a"))
		})
	}
	require.Less(t, runtime.NumGoroutine()-before, runs/2)
}
