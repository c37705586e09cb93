//go:build unix

package devenv

import (
	"os/exec"
	"syscall"
)

// setProcessGroup gives cmd its own process group, so Ctrl-C reaches only devenv, which then stops
// the worker. Otherwise the worker would get two signals and exit without draining.
func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// freeze suspends the process until thaw is called. It reports false if the process has exited.
func (p *process) freeze() (thaw func(), frozen bool) {
	thaw = func() { _ = p.cmd.Process.Signal(syscall.SIGCONT) } // fails only if it was killed meanwhile
	return thaw, p.cmd.Process.Signal(syscall.SIGSTOP) == nil
}
