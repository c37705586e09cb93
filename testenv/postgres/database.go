package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"
)

// CreateDatabase creates an empty database with a random name on any server. serverURL is a URL or
// a keyword/value string. It returns the same for the new database, and a function that drops the
// database even if it is in use.
func CreateDatabase(ctx context.Context, serverURL string) (string, func(context.Context) error, error) {
	name := "orderworker_" + strings.ToLower(rand.Text())
	databaseURL, err := withDatabase(serverURL, name)
	if err != nil {
		return "", nil, fmt.Errorf("postgres: %w", err)
	}

	// Copying template1 would fail while a session is connected to it.
	if err := execute(ctx, serverURL, "CREATE DATABASE "+name+" TEMPLATE template0"); err != nil {
		return "", nil, fmt.Errorf("postgres: create a database: %w", err)
	}

	drop := func(ctx context.Context) error {
		if err := execute(ctx, serverURL, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)"); err != nil {
			return fmt.Errorf("postgres: drop database %s: %w", name, err)
		}
		return nil
	}
	return databaseURL, drop, nil
}

// errBadURL replaces the parsers' errors, which may quote the password.
var errBadURL = errors.New("not a connection string: use the form postgres://user:password@host:5432/database, " +
	"with special characters percent-encoded")

func withDatabase(serverURL, name string) (string, error) {
	if !strings.HasPrefix(serverURL, "postgres://") && !strings.HasPrefix(serverURL, "postgresql://") {
		return serverURL + " dbname=" + name, nil
	}

	u, err := url.Parse(serverURL)
	if err != nil {
		return "", errBadURL
	}

	// A parameter would override the path. The others keep their encoding.
	var kept []string
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		if key, _, _ := strings.Cut(parameter, "="); key != "dbname" && key != "database" {
			kept = append(kept, parameter)
		}
	}

	u.Path = "/" + name
	u.RawQuery = strings.Join(kept, "&")
	return u.String(), nil
}

// Via returns a URL of this package with another host and port, such as those of a [Standby], a
// [Proxy] or a [PgBouncer]. It panics if databaseURL is not a URL.
func Via(databaseURL, addr string) string {
	u, err := url.Parse(databaseURL)
	if err != nil || u.Host == "" {
		panic("postgres: Via needs a URL with a host")
	}

	u.Host = addr
	return u.String()
}

// withConn calls f with a new connection.
func withConn(ctx context.Context, url string, f func(*pgx.Conn) error) error {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return errBadURL
	}

	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	return f(conn)
}

// execute runs each statement in its own transaction.
func execute(ctx context.Context, url string, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	return withConn(ctx, url, func(conn *pgx.Conn) error {
		for _, statement := range statements {
			if _, err := conn.Exec(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	})
}

// await repeats a query until it returns true.
func await(ctx context.Context, url, query string, args ...any) error {
	return withConn(ctx, url, func(conn *pgx.Conn) error {
		return poll(ctx, func(ctx context.Context) (done bool, err error) {
			err = conn.QueryRow(ctx, query, args...).Scan(&done)
			return done, err
		})
	})
}
