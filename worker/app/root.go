package app

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/deadlettercmd"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
	"github.com/orderworker/orderworker/worker/app/internal/supportcmd"
)

// system is a program in its process.
type system struct {
	program Program
	Process
}

// name returns the word or words with which the command lines in the help begin.
func (s system) name() string {
	if s.inService {
		return cmp.Or(s.Command, s.program.Name)
	}
	return s.program.Name
}

// console returns the process as the commands see it.
func (s system) console() cli.Console {
	return cli.Console{
		Program:   s.name(),
		Stdin:     s.Stdin,
		Stdout:    s.Stdout,
		Stderr:    s.Stderr,
		Getenv:    s.getenv,
		Simulated: s.network != nil,
	}
}

// redact removes the secrets of the process's variables and arguments from an error or warning.
// Parsers, cobra and the SDKs quote invalid input, and any value may be a misplaced secret.
func (s system) redact(text string) string { return settings.Redact(text, s.Environ, s.Args) }

// argumentCounts gives cobra's errors about the number of arguments a real plural.
var argumentCounts = strings.NewReplacer(" 1 arg(s), ", " 1 argument, ", " arg(s), ", " arguments, ")

// run executes one command line and returns its exit code.
func run(ctx context.Context, sys system) int {
	root := newRoot(sys)
	if err := addProgramFlags(root, sys.program); err != nil {
		fmt.Fprintln(sys.Stderr, err)
		return cli.ExitUsage
	}

	root.SetArgs(append([]string{}, sys.Args...)) // cobra reads os.Args if this is nil
	started := false
	root.PersistentPreRun = func(c *cobra.Command, _ []string) {
		started = true
		sys.warnOfSettings(c.Flags())
	}
	c, err := root.ExecuteContextC(ctx)
	if err == nil {
		return cli.ExitOK
	}

	fmt.Fprintf(sys.Stderr, "%s: %s\n", sys.program.Name, sys.redact(argumentCounts.Replace(err.Error())))
	if code, ok := cli.CodeOf(err); ok {
		return code
	}
	if !started { // invalid flag or argument
		fmt.Fprintf(sys.Stderr, "Usage: %s\nSee %s --help\n", cli.UseLine(c), c.CommandPath())
		return cli.ExitUsage
	}

	return cli.ExitFailure
}

func newRoot(sys system) *cobra.Command {
	root := cli.NewParent(sys.program.Name, sys.program.Summary)
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: sys.name()}
	root.Example = sys.example()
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

	support := sys.supportHost()
	cli.AddSection(root, "Worker commands", newRun(sys), newCheck(sys), newSend(sys), newHealthcheck(sys))
	cli.AddSection(root, "Operator commands",
		supportcmd.NewGet(support), deadlettercmd.New(sys.deadletterHost()), supportcmd.NewRetries(support),
		supportcmd.NewOutbox(support), supportcmd.NewClaims(support), supportcmd.NewErase(support))
	cli.AddSection(root, "Deployment commands", append(sys.storeCommands(), newManifest(sys))...)
	root.AddCommand(newVersion(sys), newSettingsTopic(sys))
	addDeprecated(root)

	return root
}

// invokedName returns the executable as the user typed it, or "" for the temporary binary of go
// run.
func invokedName(arg string) string {
	if strings.Contains(arg, "go-build") {
		return ""
	}
	return textfmt.ShellWord(arg)
}
