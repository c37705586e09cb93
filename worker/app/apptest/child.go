package apptest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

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
	cmd    *exec.Cmd
	stderr *bytes.Buffer
	kill   sync.Once
	done   chan struct{}
}

// Spawn starts the worker of the program that TestMain gave to [Main]. It is killed at the end of
// the test.
func (e *Env) Spawn() *Child {
	e.t.Helper()
	c := &Child{cmd: exec.Command(os.Args[0], "run"), stderr: &bytes.Buffer{}, done: make(chan struct{})}
	c.cmd.Env = append(append(os.Environ(), roleVariable+"=1"), e.environ...)
	c.cmd.Stderr = c.stderr
	c.cmd.WaitDelay = time.Second // a process that the program started may keep the pipe open
	if err := c.cmd.Start(); err != nil {
		e.t.Fatalf("apptest: %v", err)
		return nil
	}

	e.children = append(e.children, c)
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

// childExits describes the subprocesses that have ended. An exit is no failure in itself, because a
// test may want its program to crash.
func (e *Env) childExits() string {
	var text strings.Builder
	for _, c := range e.children {
		select {
		case <-c.done:
			fmt.Fprintf(&text, "\na spawned worker has ended (%v)\n%s", c.cmd.ProcessState, c.stderr)
		default:
		}
	}

	return text.String()
}

// Kill kills the process as SIGKILL does. It does not wait, so an injected fault can call it.
func (c *Child) Kill() {
	c.kill.Do(func() { _ = c.cmd.Process.Kill() }) // fails only if the process has exited
}

// Done is closed when the process has ended.
func (c *Child) Done() <-chan struct{} { return c.done }
