// Package profile records the CPU profile of a benchmarked process.
package profile

import (
	"errors"
	"os"
	"runtime/pprof"
)

// Variable names the file for the CPU profile. The allocation profile gets the suffix .allocs.
const Variable = "BENCH_PROFILE"

// Run calls f, and profiles it if [Variable] is set.
func Run(f func()) error {
	path := os.Getenv(Variable)
	if path == "" {
		f()
		return nil
	}

	cpu, err := os.Create(path) //nolint:gosec // the benchmark chooses the path
	if err != nil {
		return err
	}
	if err := pprof.StartCPUProfile(cpu); err != nil {
		return errors.Join(err, cpu.Close())
	}

	f()
	pprof.StopCPUProfile()

	allocs, err := os.Create(path + ".allocs") //nolint:gosec // as above
	if err != nil {
		return errors.Join(err, cpu.Close())
	}
	return errors.Join(pprof.Lookup("allocs").WriteTo(allocs, 0), allocs.Close(), cpu.Close())
}
