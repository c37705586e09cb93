//go:build unix

package bench_test

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that this process has used. Other load on the machine affects it far
// less than elapsed time.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
