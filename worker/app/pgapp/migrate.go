package pgapp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/pgstore"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A migration is one call of the migrate command.
type migration struct {
	driver.Host

	print    bool
	from     int
	grantees []grantee
}

func newMigrate(h driver.Host) *cobra.Command {
	m := migration{Host: h}
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Create or upgrade the store's tables in PostgreSQL",
		Long: `Create or upgrade the store's tables in PostgreSQL. Your own tables are not touched.

Run it before each deployment, as a role that owns the schema or may create it. It is safe to
repeat, to run twice at once, and to run beside workers of an earlier release. New indexes are built
concurrently. A build waits for transactions that began before it, and starts over if it was
interrupted.

--grant gives a worker's role what it needs on the store's tables. On Azure's flexible server,
ROLE=OBJECT_ID first creates that role for a managed identity, which needs a Microsoft Entra
administrator. For other identities, put user: or group: before the object ID.

--print writes the SQL for your own migration tool, and needs no connection. goose and
golang-migrate run it as it is.

Exit codes: 0 the schema is up to date, 1 a failure, 2 invalid settings or usage.`,
		Example: fmt.Sprintf(
			"  %[1]s migrate\n  %[1]s migrate --grant worker\n  %[1]s migrate --print > 0007_inbox.sql", h.Program),
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			scope := settings.Connecting
			switch {
			case !m.print && c.Flags().Changed("from"):
				return h.Usage(errors.New("--from needs --print; a migration reads the version from the schema"))
			case m.print && slices.ContainsFunc(m.grantees, func(g grantee) bool { return g.objectID != "" }):
				return h.Usage(errors.New("--print cannot create a role, which happens in another database. " +
					"Use --grant ROLE without an object ID"))
			case m.print:
				scope = settings.Local
			}

			sources, err := h.Load(c.Flags(), scope)
			if err != nil {
				return err
			}
			return m.run(c.Context(), sources)
		},
	}

	flags := c.Flags()
	h.Bind(flags, settings.Connecting)
	flags.BoolVar(&m.print, "print", false, "write the SQL to standard output instead of running it")
	flags.Var(flagvalue.Int(&m.from, 0, flagvalue.MaxInt), "from",
		"with --print, the version that the schema has; 0 for a new one")
	flags.Var(flagvalue.List("ROLE[=OBJECT_ID]", &m.grantees, parseGrantee), "grant",
		"give this role a worker's privileges; may be repeated")
	return c
}

// run handles each distinct schema of the sources.
func (m migration) run(ctx context.Context, sources []settings.Values) error {
	if m.print {
		return m.write(sources)
	}

	done := map[string]bool{}
	for _, v := range sources {
		if done[v.Place.Address+v.Place.Name] {
			continue
		}

		done[v.Place.Address+v.Place.Name] = true
		if err := m.apply(ctx, configOf(v), v.Place); err != nil {
			return err
		}
	}
	return nil
}

// gooseFile makes goose send the statements together, instead of splitting their DO blocks at each
// semicolon. Other tools see only comments.
const gooseFile = "-- +goose Up\n-- +goose StatementBegin\n%s-- +goose StatementEnd\n"

// write prints one migration file, or nothing if there is nothing to do.
func (m migration) write(sources []settings.Values) error {
	var text strings.Builder
	done := map[string]bool{}
	for _, v := range sources {
		c := configOf(v)
		if done[c.Schema] {
			continue
		}
		done[c.Schema] = true

		statements, err := pgstore.MigrationSQL(c.Schema, m.from)
		if err != nil {
			return m.Usage(err)
		}

		text.WriteString(statements)
		for _, g := range m.grantees {
			text.WriteString("\n" + g.statements(c.schema()))
		}
	}

	if text.Len() == 0 {
		return nil
	}
	_, err := fmt.Fprintf(m.Stdout, gooseFile, text.String())
	return err
}

func (m migration) apply(ctx context.Context, c *config, place settings.Place) error {
	o := c.Options
	o.Configure = func(pool *pgxpool.Config) {
		c.configurePool(m.Program)(pool)
		pool.AfterConnect = nil // see Driver.Configure
	}

	store, err := pgstore.Open(ctx, o)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }() // always nil

	from, to, err := store.Migrate(ctx)
	switch {
	case err != nil:
		return err
	case from == to:
		fmt.Fprintf(m.Stdout, "Schema %s at %s is up to date, at version %d.\n", place.Name, place.Address, to)
	default:
		fmt.Fprintf(m.Stdout, "Migrated schema %s at %s from version %d to %d.\n", place.Name, place.Address, from, to)
	}

	for _, g := range m.grantees {
		if g.objectID != "" {
			created, err := g.createRole(ctx, o)
			if err != nil {
				return err
			}
			if created {
				fmt.Fprintf(m.Stdout, "Created the role %q for the identity %s.\n", g.role, g.objectID)
			}
		}

		if err := g.grant(ctx, store.Pool(), c); err != nil {
			return err
		}
		fmt.Fprintf(m.Stdout, "The role %q has a worker's privileges on the store's tables.\n", g.role)
	}

	return nil
}
