package pgapp_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// This file ports a service as docs/guides/existing-service.md says. The service stores the status
// of each parcel, and numbers the scans with a counter behind a mutex.

type parcelScan struct{ Event, Depot, Parcel, Status string }

// A trackingRow is a parcel with the number of its latest scan, or the counter.
type trackingRow struct {
	Status string `json:"status"`
	Number int    `json:"number"`
}

// A trackingService is the service on one store, before and after its port.
type trackingService struct {
	env      *apptest.Env
	settings map[string]string

	loopBody func(parcelScan) error
	program  app.Program
	row      func(id string) trackingRow
}

func newTrackingService(t *testing.T) *trackingService {
	s := &trackingService{env: apptest.Start(t, nil), settings: map[string]string{"WORKER_CONCURRENCY": "1"}}
	s.program = app.Program{Name: "tracking", Key: admission.FromBody("/Event"), LogHandler: slog.DiscardHandler}

	for _, pair := range s.env.Services.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		s.settings[name] = value
	}
	return s
}

func trackingOnPostgres(t *testing.T) *trackingService {
	url := pgtest.Store(t, `CREATE TABLE tracking (id text PRIMARY KEY, status text, number integer);
		INSERT INTO tracking VALUES ('counter', '', 0)`).Pool().Config().ConnString()
	pool, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { pool.Close() })

	var mu sync.Mutex
	record := func(db *sql.DB, scan parcelScan) error {
		mu.Lock()
		defer mu.Unlock()

		var n int
		if err := db.QueryRow(`SELECT number FROM tracking WHERE id = 'counter'`).Scan(&n); err != nil {
			return err
		}

		_, err := db.Exec(`INSERT INTO tracking VALUES ('counter', '', $3), ($1, $2, $3)
			ON CONFLICT (id) DO UPDATE SET status = excluded.status, number = $3`, scan.Parcel, scan.Status, n+1)
		return err
	}

	s := newTrackingService(t)
	s.loopBody = func(scan parcelScan) error { return record(pool, scan) }
	s.row = func(id string) (r trackingRow) {
		require.NoError(t, pool.QueryRow(`SELECT status, number FROM tracking WHERE id = $1`, id).Scan(&r.Status, &r.Number))
		return r
	}

	maps.DeleteFunc(s.settings, func(name, _ string) bool { return strings.HasPrefix(name, "COSMOS_") })
	s.settings["POSTGRES_URL"] = url
	s.settings["WORKER_ALLOW_KEYS"] = "true"
	s.program.Store = pgapp.Driver{}
	s.program.Handler = pgstore.SQLHandler(
		func(_ context.Context, db *sql.DB, _ worker.Message, scan parcelScan) (worker.Effects, error) {
			return worker.Effects{}, record(db, scan)
		})
	return s
}

func trackingOnCosmos(t *testing.T) *trackingService {
	s := newTrackingService(t)
	s.env.Put(`{"id":"counter","pk":"north","number":0}`)
	s.env.Services.Account.SetLag(cosmosdb.Lag{}) // the loop reads its own writes

	key, err := azcosmos.NewKeyCredential(s.settings["COSMOS_KEY"])
	require.NoError(t, err)
	client, err := azcosmos.NewClientWithKey(s.settings["COSMOS_ENDPOINT"], key, nil)
	require.NoError(t, err)
	container, err := client.NewContainer(s.env.Services.Database, s.env.Services.Container)
	require.NoError(t, err)

	var mu sync.Mutex
	s.loopBody = func(scan parcelScan) error {
		mu.Lock()
		defer mu.Unlock()

		var counter trackingRow
		depot := azcosmos.NewPartitionKeyString(scan.Depot)
		item, err := container.ReadItem(t.Context(), depot, "counter", nil)
		if err := errors.Join(err, json.Unmarshal(item.Value, &counter)); err != nil {
			return err
		}

		upsert := func(id, status string) error {
			body := fmt.Appendf(nil, `{"id":%q,"pk":%q,"status":%q,"number":%d}`, id, scan.Depot, status, counter.Number+1)
			_, err := container.UpsertItem(t.Context(), depot, body, nil)
			return err
		}
		return errors.Join(upsert("counter", ""), upsert(scan.Parcel, scan.Status))
	}
	s.row = func(id string) (r trackingRow) {
		s.env.Document(id, &r)
		return r
	}

	s.program.Partition = admission.MustParsePartitionSource("string:body:/Depot")
	s.program.Changes = true
	s.program.Handler = worker.Typed(func(ctx context.Context, m worker.Message, scan parcelScan) (worker.Effects, error) {
		mu.Lock()
		defer mu.Unlock()

		counter, counterErr := worker.Load[trackingRow](ctx, m, "counter")
		parcel, parcelErr := worker.Load[trackingRow](ctx, m, scan.Parcel)
		if err := errors.Join(counterErr, parcelErr); err != nil {
			return worker.Effects{}, err
		}

		counter.Value.Number++
		parcel.Value = trackingRow{scan.Status, counter.Value.Number}
		return worker.Apply(counter.Save(), parcel.Save()), nil
	})
	return s
}

// enqueue gives every message a new MessageId, as a sender may do for a retry.
func (s *trackingService) enqueue(t *testing.T, backlog []parcelScan) {
	for i, scan := range backlog {
		body, err := json.Marshal(scan)
		require.NoError(t, err)

		_, err = s.env.Services.Broker.Send(s.env.Services.Queue.Name, servicebus.Message{
			Properties: &servicebus.Properties{MessageID: fmt.Sprint("m", i)},
			BodyKind:   servicebus.BodyData,
			Data:       [][]byte{body},
		})
		require.NoError(t, err)
	}
}

func (s *trackingService) storedByLoop(t *testing.T, backlog []parcelScan) map[string]trackingRow {
	s.enqueue(t, backlog)

	client, err := s.env.Client()
	require.NoError(t, err)
	defer client.Close(t.Context())
	receiver, err := client.NewReceiverForQueue(s.env.Services.Queue.Name, nil)
	require.NoError(t, err)

	for left := len(backlog); left > 0; {
		messages, err := receiver.ReceiveMessages(t.Context(), 1, nil) // a call that is not filled can reorder
		require.NoError(t, err)
		left -= len(messages)

		for _, m := range messages {
			var scan parcelScan
			require.NoError(t, json.Unmarshal(m.Body, &scan))
			require.NoError(t, s.loopBody(scan))
			require.NoError(t, receiver.CompleteMessage(t.Context(), m, nil))
		}
	}
	return s.rows(backlog)
}

func (s *trackingService) storedByWorker(t *testing.T, backlog []parcelScan) map[string]trackingRow {
	s.enqueue(t, backlog)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- app.NewWorker(s.program, s.settings).Run(ctx) }()

	s.env.WaitUntilSettled(patience + time.Duration(len(backlog))*time.Second/10)
	stop()
	require.NoError(t, <-stopped)
	require.Empty(t, s.env.DeadLetters())
	return s.rows(backlog)
}

func (s *trackingService) rows(backlog []parcelScan) map[string]trackingRow {
	rows := map[string]trackingRow{"counter": s.row("counter")}
	for _, scan := range backlog {
		rows[scan.Parcel] = s.row(scan.Parcel)
	}
	return rows
}

func testAdoption(t *testing.T, messages int) {
	statuses := []string{"accepted", "sorted", "loaded", "delivered"}
	random := rand.New(rand.NewPCG(1, 2))

	var backlog, withDuplicates []parcelScan
	for i := range messages {
		scan := parcelScan{fmt.Sprint("e", i), "north", fmt.Sprint("p", i/len(statuses)), statuses[i%len(statuses)]}
		backlog = append(backlog, scan)
		withDuplicates = append(withDuplicates, scan)
		if i%5 == 0 {
			withDuplicates = append(withDuplicates, scan, backlog[random.IntN(len(backlog))])
		}
	}

	for name, service := range map[string]func(*testing.T) *trackingService{
		"PostgreSQL": trackingOnPostgres,
		"Cosmos DB":  trackingOnCosmos,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := service(t).storedByLoop(t, backlog)
			require.Equal(t, messages, want["counter"].Number)

			require.Equal(t, want, service(t).storedByWorker(t, backlog))
			require.Equal(t, want, service(t).storedByWorker(t, withDuplicates), "with duplicates")
		})
	}
}

func TestAdoption_StoresWhatTheLoopStored(t *testing.T) {
	t.Parallel()
	testAdoption(t, 60)
}

func TestAdoption_StoresWhatTheLoopStoredOfLargeBacklog(t *testing.T) {
	simulation.Long(t)
	t.Parallel()
	testAdoption(t, 2000)
}
