// Package devenv implements the devenv command. It serves the emulators, and runs the demo and the
// torture test, which start real worker processes and check them from outside.
package devenv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// The exit codes.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

// system holds the environment and streams of the process, so tests can replace them.
type system struct {
	environ        []string
	stdout, stderr io.Writer
}

func (s system) getenv(name string) (value string) {
	for _, pair := range s.environ {
		if v, ok := strings.CutPrefix(pair, name+"="); ok {
			value = v
		}
	}
	return value
}

// terminal reports whether stdout is a terminal.
func (s system) terminal() bool {
	f, isFile := s.stdout.(*os.File)
	return isFile && term.IsTerminal(int(f.Fd()))
}

func (s system) printLine(format string, args ...any) { fmt.Fprintf(s.stdout, format+"\n", args...) }

// usageError is a mistake in the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// Main executes the command line of this process and returns its exit code.
func Main() int {
	return run(context.Background(), os.Args[1:], system{environ: os.Environ(), stdout: os.Stdout, stderr: os.Stderr})
}

// run executes one command line and returns its exit code. The first SIGINT, SIGTERM or SIGHUP asks
// the command to stop, the second ends the process. SIGHUP is included because the workers are in
// another process group and do not notice a closed terminal.
func run(ctx context.Context, args []string, sys system) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	context.AfterFunc(ctx, stop)
	root := newRoot(sys)
	root.SetArgs(append([]string{}, args...)) // nil would make cobra read os.Args
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}

	fmt.Fprintln(sys.stderr, "devenv: "+err.Error())
	if _, ok := errors.AsType[*usageError](err); ok {
		return exitUsage
	}

	return exitFailure
}

func newRoot(sys system) *cobra.Command {
	root := newServe(sys)
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.CompletionOptions = cobra.CompletionOptions{HiddenDefaultCmd: true}
	root.SetOut(sys.stdout)
	root.SetErr(sys.stderr)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return &usageError{fmt.Errorf("%w. See %s --help", err, c.CommandPath())}
	})
	root.AddCommand(newDemo(sys), newOfficial(sys), newQuery(sys), newTorture(sys))

	usage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		c.Flags().VisitAll(hideBoolSyntax)
		return usage(c)
	})

	return root
}

// hideBoolSyntax hides a flag's IsBoolFlag method, for which pflag prints "[=true|false]".
func hideBoolSyntax(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}

// noArgs rejects arguments with an error that names them.
func noArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return &usageError{fmt.Errorf("%s takes no argument %q. See %s --help", c.CommandPath(), args[0], c.CommandPath())}
}
