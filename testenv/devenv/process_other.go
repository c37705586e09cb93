//go:build !unix

package devenv

import "os/exec"

// setProcessGroup does nothing on platforms without process groups.
func setProcessGroup(*exec.Cmd) {}

// freeze does nothing on platforms without SIGSTOP.
func (*process) freeze() (thaw func(), frozen bool) { return nil, false }
