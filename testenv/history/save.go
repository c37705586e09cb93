package history

import (
	"fmt"
	"os"
)

// Verify runs [Check] on a log. On a violation it calls [Save] and adds the file name and the seed
// to the error.
func Verify(l *Log, expect Expect, seed uint64, dir string) error {
	err := Check(l.Events(), expect)
	if err == nil {
		return nil
	}
	name, saveErr := Save(l, dir)
	if saveErr != nil {
		return fmt.Errorf("%w\nseed %d; the history could not be saved: %w", err, seed, saveErr)
	}
	return fmt.Errorf("%w\nseed %d; the history is in %s", err, seed, name)
}

// Save writes the log as JSON Lines to a new file in dir and returns its name. An empty dir means
// [os.TempDir].
func Save(l *Log, dir string) (name string, err error) {
	f, err := os.CreateTemp(dir, "history-*.jsonl")
	if err != nil {
		return "", err
	}

	_, err = l.WriteTo(f)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}

	return f.Name(), err
}
