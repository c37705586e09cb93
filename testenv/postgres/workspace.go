package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
)

const superuser = "postgres"

// A workspace is the temporary directory of this process's servers. It is removed once this process
// and all its servers have ended.
type workspace struct {
	dir      string
	inUse    *os.File // every program inherits it, and the last one to close it triggers the removal
	user     *account // nil unless this process is root, under which PostgreSQL does not run
	bin      string
	password string
	template string // a data directory, because copying one is much faster than initdb
}

type account struct{ uid, gid int }

var shared struct {
	sync.Mutex
	workspace *workspace
	err       error
}

// sharedWorkspace prepares the workspace on the first call. It remembers a failure, so that each
// test does not wait for the same download.
func sharedWorkspace(ctx context.Context) (*workspace, error) {
	shared.Lock()
	defer shared.Unlock()

	if shared.workspace != nil || shared.err != nil {
		return shared.workspace, shared.err
	}

	w, err := newWorkspace(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}

	shared.workspace = w
	shared.err = err
	return w, err
}

func newWorkspace(ctx context.Context) (*workspace, error) {
	if err := checkSystem(); err != nil {
		return nil, err
	}

	w := &workspace{password: rand.Text(), user: unprivileged()}
	if err := w.create(); err != nil {
		return nil, err
	}

	if err := w.initialize(ctx); err != nil {
		w.inUse.Close()
		return nil, err
	}
	return w, nil
}

func unprivileged() *account {
	if os.Geteuid() != 0 {
		return nil
	}

	const conventional = 65534
	a := &account{uid: conventional, gid: conventional}
	if u, err := user.Lookup("nobody"); err == nil {
		uid, uidErr := strconv.Atoi(u.Uid)
		gid, gidErr := strconv.Atoi(u.Gid)
		if uidErr == nil && gidErr == nil {
			a = &account{uid: uid, gid: gid}
		}
	}
	return a
}

func (w *workspace) create() error {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil || !w.canEnter(parent) {
		parent = "/tmp"
	}

	w.dir = filepath.Join(parent, "orderworker-postgres-"+rand.Text())
	janitor, inUse, err := afterExit(`rm -rf -- "$1"`, w.dir)
	if err != nil {
		return err
	}
	go func() { _ = janitor.Wait() }()

	w.inUse = inUse
	if err := errors.Join(os.Mkdir(w.dir, 0o700), os.Chmod(w.dir, 0o711)); err != nil {
		inUse.Close()
		return err
	}
	return nil
}

// canEnter reports whether the servers' user can reach dir, which it cannot in root's home.
func (w *workspace) canEnter(dir string) bool {
	if w.user == nil {
		return true
	}

	for ; ; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
			return false
		}
		if dir == filepath.Dir(dir) {
			return true
		}
	}
}

// initialize finds the programs and creates the template.
func (w *workspace) initialize(ctx context.Context) error {
	bin, err := w.findBinaries(ctx)
	if err != nil {
		return err
	}
	w.bin = bin

	dir, err := w.newDir()
	if err != nil {
		return err
	}

	if err := w.writeFile(filepath.Join(dir, "password"), w.password); err != nil {
		return err
	}

	w.template = filepath.Join(dir, "data")
	initdb, err := w.start(dir, "QUIT", filepath.Join(w.bin, "initdb"), "--pgdata=data", "--username="+superuser,
		"--pwfile=password", "--auth=scram-sha-256", "--encoding=UTF8", "--no-locale", "--no-sync", "--wal-segsize=1")
	if err != nil {
		return err
	}
	return initdb.wait(ctx)
}

// newDir creates a directory for one program.
func (w *workspace) newDir() (string, error) {
	dir, err := os.MkdirTemp(w.dir, "")
	if err != nil {
		return "", err
	}
	return dir, w.hand(dir)
}

// hand gives a file to the servers' user.
func (w *workspace) hand(path string) error {
	if w.user == nil {
		return nil
	}
	return os.Lchown(path, w.user.uid, w.user.gid)
}

func (w *workspace) writeFile(path, text string) error {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	return w.hand(path)
}

// copyTree copies a directory for the servers' user. It leaves out the files for whose relative
// path skip returns true, and those that a running server deletes meanwhile.
func (w *workspace) copyTree(from, to string, skip func(name string) bool) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && (entry.IsDir() || skip == nil || !skip(name)) {
			err = w.copyEntry(filepath.Join(from, name), filepath.Join(to, name), entry)
		}

		if name != "." && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func (w *workspace) copyEntry(from, to string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}

	switch {
	case info.IsDir():
		err = os.Mkdir(to, 0o700)
	case info.Mode()&fs.ModeSymlink != 0:
		var target string
		if target, err = os.Readlink(from); err == nil {
			err = os.Symlink(target, to)
		}
	default:
		err = copyFile(from, to, info.Mode().Perm())
	}

	if err != nil {
		return err
	}
	return w.hand(to)
}

func copyFile(from, to string, mode fs.FileMode) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	target, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}

	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
