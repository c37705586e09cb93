//go:build !unix

package devenv

import "os/exec"

// setProcessGroup does nothing on platforms without process groups.
func setProcessGroup(*exec.Cmd) {}
