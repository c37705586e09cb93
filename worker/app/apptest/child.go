package apptest

import (
	"os"
	"os/exec"
	"sync"

	"github.com/orderworker/orderworker/worker/app"
)

// roleVariable makes a test binary run as the program under test.
const roleVariable = "APPTEST_PROGRAM"

// Main runs the program if [Env.Spawn] started this process, and the tests otherwise. Call it from
// TestMain.
func Main(m interface{ Run() int }, p app.Program) {
	if os.Getenv(roleVariable) != "" {
		app.Main(p)
	}
	os.Exit(m.Run())
}

// A Child is the program running in a subprocess, which a test can kill.
type Child struct {
	cmd  *exec.Cmd
	kill sync.Once
	done chan struct{}
}

// Spawn starts the worker of the program that TestMain gave to [Main]. It is killed at the end of
// the test.
func (e *Env) Spawn() *Child {
	e.t.Helper()
	c := &Child{cmd: exec.Command(os.Args[0], "run"), done: make(chan struct{})}
	c.cmd.Env = append(append(os.Environ(), roleVariable+"=1"), e.environ...)
	if err := c.cmd.Start(); err != nil {
		e.t.Fatalf("apptest: %v", err)
		return nil
	}

	go func() {
		defer close(c.done)
		_ = c.cmd.Wait() // a killed process always reports an error
	}()
	e.t.Cleanup(func() {
		c.Kill()
		<-c.done
	})
	return c
}

// Kill kills the process as SIGKILL does. It does not wait, so an injected fault can call it.
func (c *Child) Kill() {
	c.kill.Do(func() { _ = c.cmd.Process.Kill() }) // fails only if the process has exited
}

// Done is closed when the process has ended.
func (c *Child) Done() <-chan struct{} { return c.done }
