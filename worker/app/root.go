package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/orderworker/orderworker/internal/deadletter"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// system is a program in its process.
type system struct {
	program Program
	Process
}

// expandName replaces {program} with the program's name.
func (s system) expandName(text string) string {
	return strings.ReplaceAll(text, "{program}", s.program.Name)
}

// onTerminal reports whether a stream is an interactive terminal.
func onTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// run executes one command line and returns its exit code.
func run(ctx context.Context, sys system) int {
	root := newRoot(sys)
	if err := addProgramFlags(root, sys.program); err != nil {
		fmt.Fprintln(sys.Stderr, err)
		return exitUsage
	}

	root.SetArgs(append([]string{}, sys.Args...)) // cobra reads os.Args if this is nil
	started := false
	root.PersistentPreRun = func(c *cobra.Command, _ []string) {
		started = true
		sys.warnOfSettings(c.Flags())
	}
	c, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}

	fmt.Fprintf(sys.Stderr, "%s: %v\n", sys.program.Name, err)
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	}
	if !started { // invalid flag or argument
		fmt.Fprintf(sys.Stderr, "Usage: %s\nSee %s --help\n", c.UseLine(), c.CommandPath())
		return exitUsage
	}

	return exitFailure
}

func newRoot(sys system) *cobra.Command {
	root := newCommandGroup(sys.program.Name, sys.program.Summary)
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.CompletionOptions.HiddenDefaultCmd = true
	root.Version = versionText(sys.program) // enables --version
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(sys.Stdin)
	root.SetOut(sys.Stdout)
	root.SetErr(sys.Stderr)
	root.SetUsageFunc(sys.usage)
	if len(sys.program.Sources) > 0 {
		root.PersistentFlags().
			Var(flagvalue.Enum(new(string), sys.sourceNames()...), sourceFlag,
				"source to use; run and check default to all")
	}

	root.AddCommand(newRun(sys), newCheck(sys), newSend(sys), newGet(sys), newDeadletter(sys), newOutbox(sys),
		newClaims(sys), newRetries(sys), newErase(sys), newManifest(sys), newHealthcheck(sys), newVersion(sys))
	root.AddCommand(sys.storeCommands()...)
	addDeprecated(sys, root)
	for _, c := range root.Commands() {
		sys.fillHelp(c)
	}

	return root
}

// newCommandGroup returns a command that only has subcommands.
func newCommandGroup(use, short string) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
}

// usage lists a command's own flags first, then the shared settings in table order. A secret has no
// flag, and is listed if another setting of its service is.
func (s system) usage(c *cobra.Command) error {
	service := func(s settings.Setting) string { return strings.Split(s.Variable, "_")[0] }
	all := s.program.declaration().Settings()

	table, shown := &pflag.FlagSet{SortFlags: false}, map[string]bool{}
	for _, setting := range all {
		if f := c.Flag(setting.Flag); f != nil {
			of := *f
			table.AddFlag(&of)
			f.Hidden = true // omit it from cobra's flag list
			shown[service(setting)] = true
		}
	}

	secrets := ""
	for _, setting := range all {
		if setting.Flag == "" && shown[service(setting)] {
			secrets += fmt.Sprintf("  %-30s %s\n", setting.Variable, setting.Help)
		}
	}

	err := new(cobra.Command).UsageFunc()(c)
	if table.HasFlags() {
		fmt.Fprintf(c.OutOrStderr(),
			"\nSettings, with the variable that each flag overrides:\n%s\nSecrets (variables only):\n%s",
			table.FlagUsages(), secrets)
	}

	return err
}

// suggest returns a command line to paste. It repeats this command's settings, so it targets the
// same queue.
func (c config) suggest(format string, args ...any) string {
	return c.command + " " + fmt.Sprintf(format, args...) + c.given
}

// suggestFor is [config.suggest] for a command whose argument is untrusted text, such as an ID or a
// file name. The values in flags must be quoted already.
func (c config) suggestFor(command, argument string, flags ...string) string {
	word := deadletter.ShellWord(argument)
	if strings.HasPrefix(argument, "-") { // it must not be read as a flag
		return c.suggest("%s", strings.Join(append([]string{command}, flags...), " ")) + " -- " + word
	}
	return c.suggest("%s", strings.Join(append([]string{command, word}, flags...), " "))
}

// invokedName returns the executable as the user typed it, or "" for the temporary binary of go
// run.
func invokedName(arg string) string {
	if strings.Contains(arg, "go-build") {
		return ""
	}
	return deadletter.ShellWord(arg)
}
