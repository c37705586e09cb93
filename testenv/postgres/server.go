package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Options configure a [Server].
type Options struct {
	// Settings override server parameters. The defaults favour a fast start: fsync is off, which
	// loses nothing in [Server.Crash], shared_buffers is 32MB and max_connections is 300.
	Settings map[string]string
}

var defaultSettings = map[string]string{
	"fsync":                       "off",
	"full_page_writes":            "off",
	"shared_buffers":              "32MB",
	"max_connections":             "300",
	"max_wal_size":                "1GB",
	"jit":                         "off",
	"timezone":                    "UTC",
	"wal_retrieve_retry_interval": "50ms",
}

// A Server is a PostgreSQL server with one superuser. It is safe for concurrent use.
type Server struct {
	workspace *workspace
	settings  map[string]string
	dir       string
	port      int

	mu      sync.Mutex
	process *process
	closed  bool
}

// Start starts an empty server on a free port. ctx bounds only the start. The error wraps
// [ErrUnavailable] if this machine has no PostgreSQL and cannot download it.
func Start(ctx context.Context, o Options) (*Server, error) {
	w, err := sharedWorkspace(ctx)
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}

	settings := maps.Clone(defaultSettings)
	maps.Copy(settings, o.Settings)

	s, err := w.startServer(ctx, settings, func(data string) error { return w.copyTree(w.template, data, nil) })
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}
	return s, nil
}

// startServer starts a server on the data directory that fill creates.
func (w *workspace) startServer(
	ctx context.Context, settings map[string]string, fill func(data string) error,
) (*Server, error) {
	dir, err := w.newDir()
	if err != nil {
		return nil, err
	}

	s := &Server{workspace: w, settings: settings, dir: dir}
	if err = fill(s.data()); err == nil {
		err = onFreePort(func(port int) error {
			s.port = port
			return s.run(ctx)
		})
	}

	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return s, nil
}

func (s *Server) data() string { return filepath.Join(s.dir, "data") }

// run starts the server's process and waits until it accepts connections.
func (s *Server) run(ctx context.Context) error {
	args := []string{"-D", s.data()}
	for name, value := range s.settings {
		args = append(args, "-c", name+"="+value)
	}

	// These come last, so that no setting opens the server to other machines.
	args = append(args, "-h", host, "-p", strconv.Itoa(s.port), "-k", "")

	// SIGQUIT is an immediate shutdown. Unlike SIGKILL, it frees the shared memory.
	p, err := s.workspace.start(s.dir, "QUIT", filepath.Join(s.workspace.bin, "postgres"), args...)
	if err != nil {
		return err
	}

	s.process = p
	return p.waitUntil(ctx, func() bool {
		const statusLine = 7
		text, _ := os.ReadFile(filepath.Join(s.data(), "postmaster.pid"))
		lines := strings.Split(string(text), "\n")
		return len(lines) > statusLine && lines[0] == strconv.Itoa(p.pid) &&
			strings.HasPrefix(lines[statusLine], "ready")
	})
}

// Addr returns the server's host and port.
func (s *Server) Addr() string { return address(s.port) }

// URL returns the superuser's URL of the database postgres. It includes the password.
func (s *Server) URL() string {
	return fmt.Sprintf("postgres://%s:%s@%s/postgres?sslmode=disable", superuser, s.workspace.password, s.Addr())
}

// CreateDatabase creates an empty database and returns the superuser's URL of it.
func (s *Server) CreateDatabase(ctx context.Context) (string, error) {
	url, _, err := CreateDatabase(ctx, s.URL())
	return url, err
}

// Log returns what the server has logged, across restarts.
func (s *Server) Log() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	return string(text)
}

// Crash ends the server's processes at once, without a checkpoint, and waits until they are gone.
func (s *Server) Crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.process.stop()
}

// Restart crashes the server if it is running, starts it on the same port, and waits until it has
// recovered.
func (s *Server) Restart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return errors.New("postgres: the server is closed")
	}

	s.process.stop()
	if err := s.run(ctx); err != nil {
		return fmt.Errorf("postgres: %w", err)
	}
	return nil
}

// Close stops the server and removes its data. It can be called again.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.closed = true
	s.process.stop()
	return os.RemoveAll(s.dir)
}
