package pgapp

import (
	"context"
	"errors"
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// postgres implements [driver.Driver].
type postgres struct {
	// configure is nil, or the argument of [Driver.Configure]. The pointer keeps Driver comparable.
	configure *func(*pgxpool.Config)
}

func (p postgres) Settings() settings.Store {
	c := new(config)
	if p.configure != nil {
		c.configure = *p.configure
	}
	return c
}

func (postgres) Faults(p settings.Declaration) (faults []string) {
	if len(p.Types) > 0 {
		faults = append(faults,
			"Types does not apply to PostgreSQL, where the handler writes its own tables. Remove it")
	}
	if p.Changes {
		faults = append(faults, "Changes does not apply to PostgreSQL, where any handler can update rows. Remove it")
	}
	return faults
}

func (postgres) Commands(h driver.Host) []*cobra.Command {
	capacity := &cobra.Command{
		Use:                "capacity",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(*cobra.Command, []string) error {
			return h.Usage(errors.New("capacity does not apply to PostgreSQL, where throughput depends on the " +
				"handler's statements. Measure it on your server; check shows how many replicas its connections allow"))
		},
	}
	return []*cobra.Command{newMigrate(h), capacity}
}

func (postgres) Review(v settings.Values) source.Settings {
	c := configOf(v)
	return source.Settings{
		Scope:         source.Scope{Server: c.server.address, Database: c.server.database, Schema: c.Schema},
		KeyMemory:     c.InboxRecordTTL,
		Unpartitioned: v.Place.Unpartitioned,
		DataNoun:      "rows",
	}
}

func (postgres) Open(ctx context.Context, v settings.Values, with driver.Options) (driver.Store, error) {
	c := configOf(v)
	o := c.Options
	o.Logger = with.Logger
	o.Configure = c.configurePool(with.ApplicationID)
	o.AllowReadOnly = !with.Serving && !with.Writes

	opened, err := pgstore.Open(ctx, o)
	if err != nil {
		return nil, err
	}

	s := &store{Store: opened, values: v, config: c}
	if !with.Serving { // an operator's role may be unable to write
		return s, nil
	}

	// The worker waits for a server that is down, but waiting does not migrate a schema.
	if err, permanent := errors.AsType[*worker.MisconfiguredError](s.Ready(ctx)); permanent {
		_ = s.Close() // always nil
		return nil, err
	}
	for _, f := range c.checkRetention() {
		o.Logger.LogAttrs(ctx, slog.LevelWarn, "inbox records expire too early",
			slog.String("detail", f.Text), slog.String("fix", f.Fix))
	}

	return s, nil
}

// configurePool shows the program's name in pg_stat_activity, unless the URL has another, and then
// makes the program's own changes.
func (c *config) configurePool(program string) func(*pgxpool.Config) {
	return func(pool *pgxpool.Config) {
		if parameters := pool.ConnConfig.RuntimeParams; parameters["application_name"] == "orderworker" {
			parameters["application_name"] = program
		}
		if c.configure != nil {
			c.configure(pool)
		}
	}
}

// store implements [driver.Store].
type store struct {
	*pgstore.Store

	values settings.Values
	config *config
}

// FindPartitions returns none, because a record is found without its partition.
func (*store) FindPartitions(context.Context, []string) (map[string][]string, error) {
	return map[string][]string{}, nil
}

func (s *store) Journal() journal.Store { return journalTable{s.Pool(), s.config.schema()} }

func (s *store) Inspect(ctx context.Context, partition, id string) (driver.Inspection, error) {
	r, err := s.Find(ctx, partition, id)
	return driver.Inspection{Record: r, Body: r.Content}, err
}
