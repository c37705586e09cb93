package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"
)

// A Standby is a synchronous replica: its primary confirms a commit only once the standby has it.
// While the standby is stalled, crashed or closed, commits on the primary wait. It has the
// primary's databases and password, so [Via] gives its URLs.
type Standby struct {
	*Server
	primary *Server
	name    string
}

// StartStandby starts a standby from a copy of s, which keeps running, and waits until it is
// synchronous. It takes the place of any earlier standby. The caller must close it.
func (s *Server) StartStandby(ctx context.Context) (*Standby, error) {
	standby := &Standby{primary: s, name: "standby_" + strings.ToLower(rand.Text())}
	server, err := s.workspace.startServer(ctx, s.settings, func(data string) error { return standby.copy(ctx, data) })
	if err != nil {
		return nil, fmt.Errorf("postgres: start a standby: %w", err)
	}
	standby.Server = server

	err = s.set(ctx, "synchronous_standby_names", standby.name)
	if err == nil {
		err = standby.awaitSynchronous(ctx)
	}
	if err == nil {
		// Commits wait only once the checkpointer has read the setting.
		err = execute(ctx, s.URL(), "CHECKPOINT")
	}

	if err != nil {
		return nil, errors.Join(fmt.Errorf("postgres: start a standby: %w", err), server.Close())
	}
	return standby, nil
}

// copy makes a base backup without pg_basebackup, which not every distribution includes.
func (s *Standby) copy(ctx context.Context, data string) error {
	if err := s.primary.set(ctx, "wal_keep_size", "1GB"); err != nil {
		return err
	}

	w := s.primary.workspace
	var label string
	err := withConn(ctx, s.primary.URL(), func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "SELECT pg_backup_start('standby', fast => true)"); err != nil {
			return err
		}

		err := w.copyTree(s.primary.data(), data, func(name string) bool {
			streamed := strings.HasPrefix(name, "pg_wal/") && !strings.HasSuffix(name, ".history")
			return streamed || name == "postmaster.pid"
		})
		if err != nil {
			return err
		}
		return conn.QueryRow(ctx, "SELECT labelfile FROM pg_backup_stop(wait_for_archive => false)").Scan(&label)
	})
	if err != nil {
		return err
	}

	return errors.Join(
		w.writeFile(filepath.Join(data, "backup_label"), label),
		w.writeFile(filepath.Join(data, "standby.signal"), ""),
		w.writeFile(filepath.Join(data, "postgresql.auto.conf"), "primary_conninfo = '"+s.source()+"'\n"),
	)
}

func (s *Standby) source() string { return s.primary.URL() + "&application_name=" + s.name }

func (s *Standby) awaitSynchronous(ctx context.Context) error {
	return await(ctx, s.primary.URL(), `SELECT EXISTS (SELECT FROM pg_stat_replication
		WHERE application_name = $1 AND state = 'streaming' AND sync_state = 'sync')`, s.name)
}

// Stall stops replication. Once it returns, the standby receives nothing more, so a promotion loses
// the commits that are waiting for it.
func (s *Standby) Stall(ctx context.Context) error {
	err := s.set(ctx, "primary_conninfo", "")
	if err == nil {
		err = await(ctx, s.URL(), "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')")
	}

	if err != nil {
		return fmt.Errorf("postgres: stall the standby: %w", err)
	}
	return nil
}

// Resume restarts replication and waits until the standby has caught up.
func (s *Standby) Resume(ctx context.Context) error {
	err := s.set(ctx, "primary_conninfo", s.source())
	if err == nil {
		err = s.awaitSynchronous(ctx)
	}

	if err != nil {
		return fmt.Errorf("postgres: resume the standby: %w", err)
	}
	return nil
}

// Promote makes the standby a primary, which has no standby until [Server.StartStandby] gives it
// one. For a failover, crash the old primary first.
func (s *Standby) Promote(ctx context.Context) error {
	err := execute(ctx, s.URL(), "SELECT pg_promote(wait => false)")
	if err == nil {
		err = await(ctx, s.URL(), "SELECT NOT pg_is_in_recovery()")
	}

	if err != nil {
		return fmt.Errorf("postgres: promote the standby: %w", err)
	}
	return nil
}

// set changes a parameter of the running server. value must not contain a quote.
func (s *Server) set(ctx context.Context, name, value string) error {
	return execute(ctx, s.URL(), "ALTER SYSTEM SET "+name+" = '"+value+"'", "SELECT pg_reload_conf()")
}
