//go:build !unix

package bench_test

import "time"

// cpuTime is not implemented on this platform.
func cpuTime() time.Duration { return 0 }
