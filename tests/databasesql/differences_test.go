package databasesql

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
)

// Each test shows a difference from a pool that docs/guides/sql.md lists, and then its cure. The
// tests of package pgstore cover the rules for transactions that must nest.

const (
	counterTable = `CREATE TABLE counter (n integer CHECK (n >= 0)); INSERT INTO counter VALUES (0)`
	readCounter  = `SELECT n FROM counter`
	addOne       = `UPDATE counter SET n = n + 1`
)

func exec(db *sql.DB, statement string) error {
	_, err := db.Exec(statement)
	return err
}

// transact runs f in a transaction, as a repository does.
func transact(db *sql.DB, f func(*sql.Tx) error) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()

	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func executing(statement string) func(*sql.Tx) error {
	return func(tx *sql.Tx) error {
		_, err := tx.Exec(statement)
		return err
	}
}

// ownPool returns the service's own pool on the store's database.
func ownPool(t *testing.T, store *pgstore.Store) *sql.DB {
	pool, err := sql.Open("pgx", store.Pool().Config().ConnString())
	require.NoError(t, err)
	t.Cleanup(func() { pool.Close() })
	return pool
}

func TestDifference_CommitStoresNothingYet(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, counterTable)

	commit(t, store, "m", func(db *sql.DB) error {
		err := transact(db, executing(addOne))
		assert.Zero(t, number(t, store, readCounter))
		return err
	})
	require.Equal(t, 1, number(t, store, readCounter))
}

func TestDifference_ReleasedLockDoesNotProtectTheWrite(t *testing.T) {
	t.Parallel()

	for name, tt := range map[string]struct {
		lock string
		want int
	}{
		"the mutex alone":  {`SELECT`, 1},
		"row lock":         {readCounter + ` FOR UPDATE`, 2},
		"transaction lock": {`SELECT pg_advisory_xact_lock(1)`, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := pgtest.Store(t, counterTable)
			pool := ownPool(t, store)

			var mu sync.Mutex
			increment := func(db *sql.DB) error {
				mu.Lock()
				defer mu.Unlock()

				return transact(db, func(tx *sql.Tx) error {
					var n int
					readErr := errors.Join(executing(tt.lock)(tx), tx.QueryRow(readCounter).Scan(&n))
					_, err := tx.Exec(`UPDATE counter SET n = $1`, n+1)
					return errors.Join(readErr, err)
				})
			}

			// A route of the service gets the mutex between the handler's unlock and its commit.
			var route sync.WaitGroup
			commit(t, store, "m", func(db *sql.DB) error {
				err := increment(db)
				route.Go(func() { assert.NoError(t, increment(pool)) })
				assert.Eventually(t, func() bool {
					return number(t, store, `SELECT count(*) FROM pg_stat_activity
						WHERE wait_event_type = 'Lock' AND datname = current_database()`) == 1
				}, time.Minute, 5*time.Millisecond)
				return err
			})

			route.Wait()
			require.Equal(t, tt.want, number(t, store, readCounter))
		})
	}
}

func TestDifference_OwnPoolIsOutsideTheTransaction(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, counterTable)
	pool := ownPool(t, store)
	h := onDB(func(*sql.DB) error { return errors.Join(exec(pool, addOne), errors.New("no")) })

	process(t, store, h, "m", `{}`)
	require.Equal(t, 1, number(t, store, readCounter))

	require.NoError(t, pool.Close())
	require.Contains(t, process(t, store, h, "m", `{}`).Detail, "the service's own pool")
}

func TestDifference_ToleratedErrorFailsTheRun(t *testing.T) {
	t.Parallel()
	const violation = `UPDATE counter SET n = -1`
	store := pgtest.Store(t, counterTable)

	require.False(t, process(t, store, onDB(func(db *sql.DB) error {
		assert.ErrorAs(t, exec(db, violation), new(*pgconn.PgError))
		return nil
	}), "m", `{}`).Committed())

	commit(t, store, "m", func(db *sql.DB) error {
		assert.Error(t, transact(db, executing(violation)))
		return nil
	})
}

func TestDifference_NowStandsStill(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, `CREATE TABLE history (still timestamptz, moving timestamptz)`)
	insert := executing(`INSERT INTO history SELECT now(), clock_timestamp() FROM pg_sleep(0.001)`)

	commit(t, store, "m", func(db *sql.DB) error { return errors.Join(transact(db, insert), transact(db, insert)) })
	require.Equal(t, 1, number(t, store, `SELECT count(DISTINCT still) FROM history`))
	require.Equal(t, 2, number(t, store, `SELECT count(DISTINCT moving) FROM history`))
}

func TestDifference_SetLocalOutlastsCommit(t *testing.T) {
	t.Parallel()
	const set, reset = `SET LOCAL app.tenant = 'ada';`, `SET LOCAL app.tenant TO DEFAULT`
	store := pgtest.Store(t, "")

	for statements, want := range map[string]string{set: "ada", set + reset: ""} {
		var tenant string
		commit(t, store, "m"+want, func(db *sql.DB) error {
			return errors.Join(transact(db, executing(statements)), db.QueryRow(`SHOW app.tenant`).Scan(&tenant))
		})
		require.Equal(t, want, tenant)
	}
}

func TestDifference_GoroutineAfterTheRunStoresNothing(t *testing.T) {
	t.Parallel()
	store := pgtest.Store(t, counterTable)

	var audit sync.WaitGroup
	committed := make(chan struct{})
	commit(t, store, "detached", func(db *sql.DB) error {
		audit.Go(func() {
			<-committed
			assert.Error(t, exec(db, addOne))
		})
		return nil
	})
	close(committed)
	audit.Wait()
	require.Zero(t, number(t, store, readCounter))

	commit(t, store, "awaited", func(db *sql.DB) (err error) {
		audit.Go(func() { err = exec(db, addOne) })
		audit.Wait()
		return err
	})
	require.Equal(t, 1, number(t, store, readCounter))
}

func TestDifference_NewClientHasNoHooks(t *testing.T) {
	t.Parallel()
	s := newShop(t, gorm.Config{})

	create := func(number string, plugins ...gorm.Plugin) {
		commit(t, s.store, number, func(db *sql.DB) error {
			orm, err := openInMessage(db)
			for _, p := range plugins {
				err = errors.Join(err, orm.Use(p))
			}
			return errors.Join(err, orm.Table("shop_sales").Create(&Sale{Number: number}).Error)
		})
	}

	create("1")
	require.Zero(t, s.counter.sales.Load())

	create("2", &s.counter)
	require.EqualValues(t, 1, s.counter.sales.Load())
}

// An updateTracer counts the runs of addOne.
type updateTracer struct{ atomic.Int64 }

func (u *updateTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if q.SQL == addOne {
		u.Add(1)
	}
	return ctx
}

func (*updateTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestDifference_ConnectionsAreTheStores(t *testing.T) {
	t.Parallel()
	var tracer updateTracer
	store := pgtest.Store(t, `CREATE SCHEMA shop; SET search_path = shop;`+counterTable, func(o *pgstore.Options) {
		o.URL += "&search_path=shop"
		o.Configure = func(c *pgxpool.Config) { c.ConnConfig.Tracer = &tracer }
	})

	commit(t, store, "m", func(db *sql.DB) error { return exec(db, addOne) })
	require.EqualValues(t, 1, tracer.Load())
}

func TestDifference_TimestampIsReadInUTC(t *testing.T) {
	t.Parallel()
	const noon = `SELECT timestamp '2020-01-02 12:00'`
	zone, err := time.LoadLocation("Asia/Shanghai")
	require.NoError(t, err)

	offset := func(configure func(*pgxpool.Config)) time.Duration {
		store := pgtest.Store(t, "", func(o *pgstore.Options) {
			o.URL += "&TimeZone=Asia/Shanghai"
			o.Configure = configure
		})
		orm, err := gorm.Open(postgres.Open(store.Pool().Config().ConnString()))
		require.NoError(t, err)
		pool, err := orm.DB()
		require.NoError(t, err)
		defer pool.Close()

		var inService, inHandler time.Time
		require.NoError(t, orm.Raw(noon).Scan(&inService).Error)
		commit(t, store, "m", func(db *sql.DB) error {
			return inMessage(t.Context(), orm, db).Raw(noon).Scan(&inHandler).Error
		})
		return inHandler.Sub(inService)
	}

	require.Equal(t, 8*time.Hour, offset(nil))
	require.Zero(t, offset(inZone(zone)))
}
