package devenv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/orderworker/orderworker/testenv"
)

// saveInterval is the shortest time between two saves.
const saveInterval = 200 * time.Millisecond

const stateHelp = `Data is kept only in memory, unless --state names a file.

That file keeps messages with their sequence numbers and delivery counts, session state, the history of duplicate
detection, documents with their ETags, and whatever clients created. It holds up to 256 MiB, and is not encrypted.
Locks end when devenv stops, without using a delivery. Schedules and times to live keep running.

The file is saved on exit and about 200 ms after a change, or less often if it is large. After a crash, both
emulators return to the moment of the last save. A message that was completed since then is back in its queue
and its commit is undone, and one that was sent since then is lost. If the save on exit fails, the exit code is 1.

You can change the flags between runs:

  - A new queue, topic, subscription or container starts empty. One that is no longer declared stays until a
    client deletes it.
  - Declared settings replace those that a client has set, but messages keep their expiry. A subscription keeps
    the rules that clients have set, unless its rules in --config have changed.
  - A partition key, a unique key or +sessions can change only while the container or entity is empty. An empty
    queue can become a topic, but a topic cannot become a queue.
  - --seed skips a container that has saved documents.

If the file does not fit the flags, is damaged or is in use, devenv leaves it unchanged and exits with 2.`

var errStateInUse = errors.New("another devenv is using it; stop that one, or name another file")

// A stateFile is the file of --state, locked for this process.
type stateFile struct {
	name string // as the user wrote it
	path string // without symbolic links, which a rename would replace
	lock *os.File
	// saved is the checksum of the last checkpoint that this process wrote.
	saved string
}

// openState locks a state file, which need not exist. The lock is on a second file, because each
// save replaces the first. It ends with the process.
func openState(name string) (*stateFile, error) {
	path, err := resolveState(name)
	if err != nil {
		return nil, fmt.Errorf("--state %s: %w", name, err)
	}

	lock, err := lockFile(path + ".lock")
	if err != nil {
		return nil, fmt.Errorf("--state %s: %w", name, err)
	}
	return &stateFile{name: name, path: path, lock: lock}, nil
}

func resolveState(name string) (string, error) {
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Dir(name)); err != nil {
			return "", fmt.Errorf("create its directory first: %w", err)
		}
		return name, nil
	}

	info, err := os.Stat(name)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", errors.New("not a regular file; name a file such as devenv.state")
	}
	return filepath.EvalSymlinks(name)
}

// close releases the lock. The lock file stays, since another process may have opened it already.
func (f *stateFile) close() error { return f.lock.Close() }

// restore loads the file into new emulators. A missing or empty file changes nothing.
func (f *stateFile) restore(env *testenv.Env) error {
	text, err := f.read()
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil
	}

	var s checkpoint
	if err == nil {
		s, err = decodeCheckpoint(text)
	}
	if err == nil {
		err = errors.Join(env.Broker.Restore(s.ServiceBus), env.Account.Restore(s.Cosmos))
	}
	if err != nil {
		return fmt.Errorf("--state %s: %w\nThe file is unchanged. To start without its data, name a new file",
			f.name, err)
	}
	return nil
}

func (f *stateFile) read() ([]byte, error) {
	info, err := os.Stat(f.path)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxState {
		return nil, errStateTooLarge
	}
	return os.ReadFile(f.path)
}

// keep saves the state now and after changes. Call stop once the emulators are closed: it saves the
// final state.
func (f *stateFile) keep(env *testenv.Env, warnings io.Writer) (stop func() error, err error) {
	position := env.History.Position()
	if err := f.save(env); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { f.saveChanges(ctx, env, position, warnings) })

	return func() error {
		cancel()
		wg.Wait()
		return f.save(env)
	}, nil
}

// saveChanges saves whenever the history has grown beyond position, and retries a failed save.
func (f *stateFile) saveChanges(ctx context.Context, env *testenv.Env, position int, warnings io.Writer) {
	wait, failing := saveInterval, false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}

		latest := env.History.Position()
		if latest == position && !failing {
			wait = saveInterval
			continue
		}

		began := time.Now()
		err := f.save(env)
		switch {
		case err != nil && !failing:
			fmt.Fprintf(warnings, "devenv: warning: %v. The file keeps an earlier state; retrying\n", err)
		case err == nil && failing:
			fmt.Fprintf(warnings, "devenv: --state %s is up to date again\n", f.name)
		}

		position = latest
		failing = err != nil
		wait = max(saveInterval, 3*time.Since(began)) // a large state must not starve the emulators
	}
}

// save writes the state, unless it is the one that was last written.
func (f *stateFile) save(env *testenv.Env) error {
	s, err := takeCheckpoint(env)
	if err == nil && s.Checksum == f.saved {
		return nil
	}

	var text []byte
	if err == nil {
		text, err = s.encode()
	}
	if err == nil {
		err = replaceFile(f.path, text)
	}
	if err != nil {
		return fmt.Errorf("--state %s: cannot save: %w", f.name, err)
	}

	f.saved = s.Checksum
	return nil
}

// replaceFile writes a private file atomically. The caller holds the lock, so the temporary name can
// be fixed, and killed processes leave at most one behind.
func replaceFile(path string, text []byte) error {
	temporary := path + ".devenv-tmp"
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	_, err = file.Write(text)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary) // the next save removes it otherwise
	}
	return err
}

// sameFile reports whether two names refer to one file, which need not exist.
func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA == nil && errB == nil {
		return os.SameFile(infoA, infoB)
	}

	dirA, dirB := filepath.Dir(a), filepath.Dir(b)
	return filepath.Base(a) == filepath.Base(b) && (dirA == dirB || dirA != a && dirB != b && sameFile(dirA, dirB))
}
