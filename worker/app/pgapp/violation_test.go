package pgapp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

const (
	// Only month 1 has a partition. A row of staged is copied in the commit.
	monthlyTables = `
		CREATE TABLE entries (month integer) PARTITION BY LIST (month);
		CREATE TABLE entries_1 PARTITION OF entries FOR VALUES IN (1);
		CREATE TABLE staged (month integer);
		CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN INSERT INTO entries VALUES (NEW.month); RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER book AFTER INSERT ON staged INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION book()`
	addPartition = `CREATE TABLE entries_2 PARTITION OF entries FOR VALUES IN (2)`
	insertMonth  = `INSERT INTO entries VALUES ($1)`
)

type entry struct{ Month int }

// errIgnore makes a ledger's handler return [worker.Ignore].
var errIgnore = errors.New("ignore the entry")

// A write is one way to insert an entry.
type write func(ctx context.Context, m worker.Message, month int) error

func inTx(f func(ctx context.Context, tx pgx.Tx, month int) error) write {
	return func(ctx context.Context, m worker.Message, month int) error {
		tx, err := pgstore.Tx(ctx, m)
		if err != nil {
			return err
		}
		return f(ctx, tx, month)
	}
}

func executing(sql string) write {
	return inTx(func(ctx context.Context, tx pgx.Tx, month int) error {
		_, err := tx.Exec(ctx, sql, month)
		return err
	})
}

func (w write) failingAs(replace func(error) error) write {
	return func(ctx context.Context, m worker.Message, month int) error {
		if err := w(ctx, m, month); err != nil {
			return replace(err)
		}
		return nil
	}
}

// mainWrites fail in the handler, in a queued statement, and in a deferred trigger.
var mainWrites = map[string]write{
	"direct":   executing(insertMonth),
	"deferred": executing(`INSERT INTO staged VALUES ($1)`),
	"queued": func(ctx context.Context, m worker.Message, month int) error {
		return pgstore.Queue(ctx, m, insertMonth, month)
	},
}

var otherWrites = map[string]write{
	"wrapped":  executing(insertMonth).failingAs(func(err error) error { return fmt.Errorf("book: %w", err) }),
	"replaced": executing(insertMonth).failingAs(func(error) error { return errors.New("not booked") }),
	"hidden":   executing(insertMonth).failingAs(func(error) error { return nil }),
	"copy": inTx(func(ctx context.Context, tx pgx.Tx, month int) error {
		_, err := tx.CopyFrom(ctx, pgx.Identifier{"entries"}, []string{"month"}, pgx.CopyFromRows([][]any{{month}}))
		return err
	}),
	"batch": inTx(func(ctx context.Context, tx pgx.Tx, month int) error {
		var b pgx.Batch
		b.Queue(insertMonth, month)
		return tx.SendBatch(ctx, &b).Close()
	}),
	"savepoint": inTx(func(ctx context.Context, tx pgx.Tx, month int) error {
		return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, insertMonth, month)
			return err
		})
	}),
}

// A ledger is a running program that writes an entry for each message and request.
type ledger struct {
	*apptest.Service

	t       *testing.T
	charges *atomic.Int64
	outage  *outageLog
}

// An outageLog notes whether a line reports an outage and names its table.
type outageLog struct{ atomic.Bool }

func (l *outageLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("event=handler_outage")) && bytes.Contains(line, []byte("entries")) {
		l.Store(true)
	}
	return len(line), nil
}

// testLedger runs a test for each write. With charging, the handler first makes a call in a step.
func testLedger(
	t *testing.T, tables string, writes map[string]write, charging bool, test func(ledger), settings ...string,
) {
	t.Helper()
	for name, w := range writes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			var charges atomic.Int64
			charge := func(context.Context) (int64, error) { return charges.Add(1), nil }
			h := worker.Typed(func(ctx context.Context, m worker.Message, e entry) (worker.Effects, error) {
				if charging {
					if _, err := worker.Once(ctx, m, "charge", charge); err != nil {
						return worker.Effects{}, err
					}
				}

				err := w(ctx, m, e.Month)
				if errors.Is(err, errIgnore) {
					return worker.Ignore("ClosedMonth"), nil
				}
				return worker.Effects{}, err
			})

			p := app.Program{Name: "ledger", Store: pgapp.Driver{}, Handler: h}
			outage := new(outageLog)
			p.LogHandler = slog.NewTextHandler(outage, nil)
			p.Setup = func(_ context.Context, env *app.Env) (worker.Handler, error) {
				anyone := func(*http.Request, []byte) (string, error) { return "web", nil }
				env.Handle("POST /entries", workerhttp.API{Committer: env.Committer, Authenticate: anyone}.Commit(h))
				return nil, nil
			}
			if charging {
				p.Claim = worker.ClaimConfig{Lease: time.Hour, OnceOnly: true, OnExpired: worker.Intervene}
			}

			apptest.Test(t, p, func(t *testing.T, s *apptest.Service) { test(ledger{s, t, &charges, outage}) },
				append([]string{pgtest.Setting(t, tables)}, settings...)...)
		})
	}
}

func (l ledger) send(id string, month int) *apptest.Result {
	return l.When(id, "", fmt.Sprintf(`{"month":%d}`, month))
}

func (l ledger) sendMany(n, month int) (results []*apptest.Result) {
	for i := range n {
		results = append(results, l.send(strconv.Itoa(i), month))
	}
	return results
}

func (l ledger) post(month int) *apptest.Response {
	return l.WhenRequest("POST /entries", fmt.Sprintf(`{"month":%d}`, month), "Idempotency-Key: k")
}

func (l ledger) exec(sql string) {
	_, err := pgapp.Pool(l.Env()).Exec(l.t.Context(), sql)
	require.NoError(l.t, err)
}

func TestMissingPartition_AsksCallerToRetryAndChargesOnce(t *testing.T) {
	t.Parallel()

	for _, writes := range []map[string]write{mainWrites, otherWrites} {
		testLedger(t, monthlyTables, writes, true, func(l ledger) {
			l.post(2).ThenStatus(http.StatusServiceUnavailable).ThenHeader("Retry-After", "1")
			message := l.send("m", 2).ThenRetrying()

			l.exec(addPartition)
			l.post(2).ThenStatus(http.StatusNoContent)
			l.Advance(5 * time.Minute)
			message.ThenCommitted()
			require.EqualValues(l.t, 2, l.charges.Load())
		})
	}
}

// answering returns the writes whose handler sees the statement's error, and replaces it.
func answering(replace func(error) error) map[string]write {
	writes := map[string]write{
		"direct": mainWrites["direct"].failingAs(replace),
		"after a queued statement": write(func(ctx context.Context, m worker.Message, month int) error {
			return errors.Join(mainWrites["queued"](ctx, m, month), mainWrites["direct"](ctx, m, month))
		}).failingAs(replace),
	}
	for _, name := range []string{"copy", "batch", "savepoint"} {
		writes[name] = otherWrites[name].failingAs(replace)
	}
	return writes
}

func TestMissingPartition_LetsRejectStand(t *testing.T) {
	t.Parallel()

	rejectedWith := func(status int) func(ledger) {
		return func(l ledger) {
			l.post(2).ThenStatus(status)
			l.send("m", 2).ThenDeadLettered("ClosedMonth")
		}
	}

	withStatus := answering(func(error) error {
		return workerhttp.Reject(http.StatusUnprocessableEntity, "ClosedMonth", "Choose an open month.")
	})
	testLedger(t, monthlyTables, withStatus, false, rejectedWith(http.StatusUnprocessableEntity))

	wrapped := answering(func(err error) error { return fmt.Errorf("book: %w", worker.Reject("ClosedMonth", err)) })
	testLedger(t, monthlyTables, wrapped, false, rejectedWith(http.StatusBadRequest))
}

func TestMissingPartition_LetsIgnoreStand(t *testing.T) {
	t.Parallel()

	testLedger(t, monthlyTables, answering(func(error) error { return errIgnore }), false, func(l ledger) {
		l.post(2).ThenStatus(http.StatusNoContent)
		l.send("m", 2).ThenIgnored("ClosedMonth")
	})
}

func TestMissingPartition_KeepsMessagesWaiting(t *testing.T) {
	t.Parallel()

	// Without the outage, the retries would end after ten minutes.
	test := func(l ledger) {
		waiting := l.sendMany(3, 2)
		l.Advance(30 * time.Minute)
		for _, r := range waiting {
			r.ThenRetrying()
		}
		require.True(l.t, l.outage.Load())

		l.exec(addPartition)
		l.Advance(5 * time.Minute)
		for _, r := range waiting {
			r.ThenCommitted()
		}
	}

	const spread = "WORKER_RETRY_SPREAD=10m"
	testLedger(t, monthlyTables, mainWrites, false, test, spread)
	testLedger(t, monthlyTables, mainWrites, false, test, spread, "WORKER_RETRY_DEFER=true")
	testLedger(t, monthlyTables, mainWrites, true, test, spread)
}

func TestMissingPartition_IsFaultOfMessageOnceAnotherCommits(t *testing.T) {
	t.Parallel()

	for _, charging := range []bool{false, true} {
		testLedger(t, monthlyTables, mainWrites, charging, func(l ledger) {
			poison := l.send("poison", 99)
			l.Advance(time.Second)
			l.send("good", 1).ThenCommitted()

			l.Advance(5 * time.Minute)
			poison.ThenRetrying()
			l.Advance(30 * time.Minute)
			poison.ThenDeadLettered("HandlerError")
			require.Contains(l.t, l.Run("deadletter", "show", "1"), `no partition of relation "entries"`)
		}, "WORKER_RETRY_SPREAD=10m")
	}
}

func TestViolatedCheck_IsFaultOfMessage(t *testing.T) {
	t.Parallel()

	const tables = monthlyTables + `;
		CREATE TABLE checked (month integer NOT NULL CHECK (month <= 12));
		CREATE DOMAIN month AS integer CHECK (VALUE <= 12);
		CREATE FUNCTION refuse(integer) RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE check_violation; END $$`

	testLedger(t, tables, map[string]write{
		"table":    executing(`INSERT INTO checked VALUES ($1)`),
		"domain":   executing(`SELECT $1::integer::month`),
		"raised":   executing(`SELECT refuse($1)`),
		"bounds":   executing(`INSERT INTO entries_1 VALUES ($1)`),
		"one null": executing(`INSERT INTO checked VALUES (nullif($1, 13))`),
	}, false, func(l ledger) {
		l.post(13).ThenStatus(http.StatusBadRequest)

		message := l.send("m", 13)
		l.Advance(5 * time.Minute)
		message.ThenDeadLettered("HandlerError")
	})
}

func TestUnfilledColumn_IsOutageIfEveryMessageFails(t *testing.T) {
	t.Parallel()

	testLedger(t, monthlyTables+`; ALTER TABLE entries ADD note text NOT NULL`, mainWrites, false, func(l ledger) {
		waiting := l.sendMany(12, 1)
		l.Advance(10 * time.Minute)
		require.True(l.t, l.outage.Load())

		l.exec(`ALTER TABLE entries ALTER note SET DEFAULT ''`)
		l.Advance(5 * time.Minute)
		for _, r := range waiting {
			r.ThenCommitted()
		}
	})
}

func TestForeignKey_WaitsForLateParent(t *testing.T) {
	t.Parallel()

	const tables = monthlyTables + `;` + addPartition + `;
		CREATE TABLE entries_3 PARTITION OF entries FOR VALUES IN (3);
		CREATE TABLE months (month integer PRIMARY KEY);
		ALTER TABLE entries ADD FOREIGN KEY (month) REFERENCES months`

	testLedger(t, tables, mainWrites, false, func(l ledger) {
		l.post(1).ThenStatus(http.StatusConflict)
		soon, late, orphan := l.send("soon", 1), l.send("late", 2), l.send("orphan", 3)

		l.Advance(5 * time.Minute)
		l.exec(`INSERT INTO months VALUES (1)`)
		l.Advance(35 * time.Minute)
		l.exec(`INSERT INTO months VALUES (2)`)
		l.Advance(90 * time.Minute)

		soon.ThenCommitted()
		late.ThenCommitted()
		orphan.ThenDeadLettered("HandlerError")
	})
}
