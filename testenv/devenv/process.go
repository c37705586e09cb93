package devenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
)

// stopTimeout is how long a worker may take to exit after SIGTERM. It exceeds the drain timeout.
const stopTimeout = 20 * time.Second

// process is a running worker process. Its methods are safe for concurrent use.
type process struct {
	name     string
	cmd      *exec.Cmd
	log      *os.File
	term     context.CancelFunc // sends SIGTERM, then SIGKILL after stopTimeout
	stopping atomic.Bool        // stop or kill was called
	done     chan struct{}      // closed on exit, after err is set
	err      error
}

// start runs a program with its output in a new file.
func start(name, path string, env []string, logFile string, args ...string) (*process, error) {
	log, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}

	ctx, term := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = env
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	setProcessGroup(cmd)
	if err := cmd.Start(); err != nil {
		term()
		return nil, errors.Join(fmt.Errorf("%s did not start: %w", name, err), log.Close())
	}

	p := &process{name: name, cmd: cmd, log: log, term: term, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		if errors.Is(p.err, context.Canceled) {
			p.err = nil // clean exit after SIGTERM
		}
		_ = log.Close() // only the child wrote to it
		close(p.done)
	}()

	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

// kill sends SIGKILL and waits for the process to exit.
func (p *process) kill() {
	p.stopping.Store(true)
	_ = p.cmd.Process.Kill() // fails only if it has already exited
	<-p.done
}

// stop sends SIGTERM, and SIGKILL after stopTimeout. It returns nil if the exit code is 0.
func (p *process) stop() error {
	p.stopping.Store(true)
	p.awaitStartup()
	p.term()
	<-p.done
	if p.err != nil {
		return fmt.Errorf("%s did not stop cleanly within %v: %w", p.name, stopTimeout, p.err)
	}
	return nil
}

// awaitStartup waits until the process logs something, exits or times out. A SIGTERM that arrives
// before the signal handler is installed would kill it.
func (p *process) awaitStartup() {
	for limit := time.Now().Add(stopTimeout); time.Now().Before(limit); {
		if info, err := p.log.Stat(); err != nil || info.Size() > 0 {
			return
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-p.done:
			return
		}
	}
}

// ended reports whether the process has exited, with an error if it failed without being stopped. A
// clean exit is assumed to follow an external signal.
func (p *process) ended() (bool, error) {
	select {
	case <-p.done:
	default:
		return false, nil
	}
	if p.stopping.Load() || p.err == nil {
		return true, nil
	}
	return true, fmt.Errorf("%s exited unexpectedly: %v", p.name, p.cmd.ProcessState)
}
