//go:build unix

package devenv

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// lockFile creates a file and locks it until it is closed.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}

	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return f, nil
	}

	_ = f.Close() // nothing was written
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errStateInUse
	}
	return nil, fmt.Errorf("lock %s: %w", path, err)
}
