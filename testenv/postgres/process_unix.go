//go:build unix

package postgres

import "syscall"

func checkSystem() error { return nil }

// inGroup starts a process in a process group, or in a new one if group is 0. If user is not nil,
// the process runs as that user.
func inGroup(group int, user *account) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: true, Pgid: group}
	if user != nil {
		attr.Credential = &syscall.Credential{Uid: uint32(user.uid), Gid: uint32(user.gid)}
	}
	return attr
}
