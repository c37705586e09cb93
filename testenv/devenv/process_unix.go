//go:build unix

package devenv

import (
	"os/exec"
	"syscall"
)

// setProcessGroup gives cmd its own process group, so Ctrl-C reaches only devenv, which then stops
// the worker. Otherwise the worker would get two signals and exit without draining.
func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
