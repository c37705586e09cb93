//go:build !unix

package postgres

import (
	"fmt"
	"runtime"
	"syscall"
)

func checkSystem() error {
	return fmt.Errorf("a local server is %w on %s: use WSL", ErrUnavailable, runtime.GOOS)
}

func inGroup(int, *account) *syscall.SysProcAttr { return nil }
