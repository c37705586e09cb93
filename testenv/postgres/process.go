package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	host = "127.0.0.1"
	// patience bounds each wait for a server, generously enough for an overloaded machine.
	patience     = 2 * time.Minute
	pollInterval = 10 * time.Millisecond
)

var errPortTaken = errors.New("the port is in use")

// afterExit starts a shell in a new process group. The shell runs script once every copy of the
// returned file is closed, which the kernel does for a process that is killed.
func afterExit(script string, args ...string) (*exec.Cmd, *os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()

	script = "trap '' HUP INT QUIT TERM; read -r _; " + script
	shell := exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
	shell.Stdin = r
	shell.Dir = "/"
	shell.Env = []string{"PATH=/usr/bin:/bin:" + os.Getenv("PATH")}
	shell.SysProcAttr = inGroup(0, nil)
	if err := shell.Start(); err != nil {
		w.Close()
		return nil, nil, err
	}
	return shell, w, nil
}

// A process is a running program that does not outlive this one.
type process struct {
	name     string
	pid      int
	log      string
	logStart int64 // where the output of this run begins

	lifeline *os.File // closing it signals the program
	exited   chan struct{}
	err      error // set before exited is closed
}

// start runs a program in dir and appends its output to the file log there. signal names the signal
// that ends it at once.
func (w *workspace) start(dir, signal, program string, args ...string) (*process, error) {
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	logStart, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}

	// The guard comes first, so that the program is never without one. It signals its own group,
	// whose id cannot have been reused.
	guard, lifeline, err := afterExit(`kill -s "$1" 0`, signal)
	if err != nil {
		return nil, err
	}

	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = serverEnvironment()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.ExtraFiles = []*os.File{w.inUse}
	cmd.SysProcAttr = inGroup(guard.Process.Pid, w.user)
	if err := cmd.Start(); err != nil {
		lifeline.Close()
		_ = guard.Wait()
		return nil, err
	}

	p := &process{
		name:     filepath.Base(program),
		pid:      cmd.Process.Pid,
		log:      log.Name(),
		logStart: logStart,
		lifeline: lifeline,
		exited:   make(chan struct{}),
	}

	go func() {
		p.err = cmd.Wait()
		lifeline.Close()
		_ = guard.Wait()
		close(p.exited)
	}()
	return p, nil
}

// serverEnvironment drops the variables that are meant for the user's own servers, and selects
// English messages.
func serverEnvironment() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "PG") || strings.HasPrefix(v, "POSTGRES_")
	})
	return append(env, "LC_ALL=C")
}

// stop ends the program and waits for it. It can be called again.
func (p *process) stop() {
	p.lifeline.Close()
	<-p.exited
}

// wait waits for the program to succeed.
func (p *process) wait(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.stop)()
	<-p.exited

	if p.err == nil {
		return nil
	}
	return p.explain(errors.Join(ctx.Err(), p.err))
}

// waitUntil waits for a server to be ready, and stops it on failure. ready must not connect: until
// the server listens, its port may be another's.
func (p *process) waitUntil(ctx context.Context, ready func() bool) error {
	err := poll(ctx, func(context.Context) (bool, error) {
		select {
		case <-p.exited:
			if strings.Contains(p.output(), "already in use") {
				return false, errPortTaken
			}
			return false, errors.Join(errors.New("it ended while starting"), p.err)
		default:
			return ready(), nil
		}
	})
	if err != nil {
		p.stop()
		return p.explain(err)
	}
	return nil
}

func (p *process) output() string {
	text, _ := os.ReadFile(p.log)
	return string(text[min(p.logStart, int64(len(text))):])
}

func (p *process) explain(err error) error {
	const limit = 2000
	out := strings.TrimSpace(p.output())
	return fmt.Errorf("run %s: %w\n%s", p.name, err, out[max(0, len(out)-limit):])
}

// poll calls done until it returns true or an error.
func poll(ctx context.Context, done func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for {
		if ok, err := done(ctx); ok || err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// onFreePort calls listen with free ports until one is not taken in the meantime. The ports are
// below those that systems give to outgoing connections, so that a crashed server finds its own
// still free.
func onFreePort(listen func(port int) error) error {
	const first, count, attempts = 15000, 15000, 50

	var err error
	for range attempts {
		port := first + rand.IntN(count)

		var l net.Listener
		if l, err = net.Listen("tcp", address(port)); err != nil {
			continue
		}
		_ = l.Close()

		if err = listen(port); !errors.Is(err, errPortTaken) {
			break
		}
	}
	return err
}

func address(port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
