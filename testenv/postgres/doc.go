// Package postgres runs real PostgreSQL servers on the loopback interface, for tests and the demo.
// To test a handler, use package pgtest instead.
//
//	server := postgres.StartForTest(t, postgres.Options{})
//	url, err := server.CreateDatabase(t.Context())
//	...
//	server.Crash()
//	err = server.Restart(t.Context())
//
// The programs are those of an installed PostgreSQL 15 or later. Under root they run as an
// unprivileged user. However the calling process ends, its servers stop and their files are removed.
// That relies on a Unix shell, so on Windows [Start] returns [ErrUnavailable].
package postgres
