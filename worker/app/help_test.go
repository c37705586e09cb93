package app

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

func TestHelp_ListsSecretsAndExitCodes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		args []string
		want []string
	}{
		{[]string{"run", "--help"}, []string{"SERVICEBUS_CONNECTION_STRING", "COSMOS_KEY", "Exit codes: 0"}},
		{[]string{"check", "--help"}, []string{"SERVICEBUS_CONNECTION_STRING", "COSMOS_KEY", "3 when a"}},
		{[]string{"send", "--help"}, []string{"SERVICEBUS_CONNECTION_STRING", "Exit codes: 0"}},
		{[]string{"healthcheck", "--help"}, []string{"WORKER_HEALTH_ADDRESS"}},
		{[]string{"help", "run"}, []string{"COSMOS_KEY"}},
		{[]string{"help", "deadletter", "list"}, []string{"--limit"}},
		{[]string{"help"}, []string{"healthcheck"}},
		{nil, []string{"healthcheck"}},
	} {
		code, stdout, stderr := execute(t, nil, "", tt.args...)
		require.Equal(t, cli.ExitOK, code, stderr)

		for _, word := range tt.want {
			require.Contains(t, stdout, word, "%v", tt.args)
		}
	}

	_, stdout, _ := execute(t, nil, "", "send", "--help")
	require.NotContains(t, stdout, "COSMOS_KEY", "send needs no store")
}

func helpOf(t *testing.T, command string) string {
	t.Helper()
	code, stdout, stderr := execute(t, nil, "", strings.Fields("help "+command)...)
	require.Equal(t, cli.ExitOK, code, stderr)
	return stdout
}

// commandsOf returns the visible commands below c, in the order of the help.
func commandsOf(c *cobra.Command) (all []*cobra.Command) {
	for _, s := range cli.Sections(c) {
		for _, sub := range s.Commands {
			all = append(append(all, sub), commandsOf(sub)...)
		}
	}
	return all
}

// nameOf returns a command as it is typed after the program.
func nameOf(c *cobra.Command) string {
	_, name, _ := strings.Cut(c.CommandPath(), " ")
	return name
}

func TestHelp_GroupsCommandsByTask(t *testing.T) {
	t.Parallel()
	help := helpOf(t, "")

	var listed []string
	for _, m := range regexp.MustCompile(`(?m)^(?:(\w+) commands:|  ([a-z]+)  )`).FindAllStringSubmatch(help, -1) {
		listed = append(listed, m[1]+m[2])
	}
	require.Equal(t, "Worker run check send healthcheck Operator get deadletter retries outbox claims erase "+
		"Deployment capacity manifest Other help version", strings.Join(listed, " "))
	require.Contains(t, help, "Examples:\n  orderworker check\n  orderworker run\n")
	require.Contains(t, help, `"orderworker help settings"`)
}

func TestHelp_ExamplesParse(t *testing.T) {
	t.Parallel()
	a, b := testProgram(), testProgram()
	a.Name = "a"
	b.Name = "b"
	several := system{program: Program{Name: "orderworker", Sources: []Program{a, b}}}
	require.Contains(t, several.example(), "orderworker --source a get 1042", "get needs one source")

	quoted := regexp.MustCompile(`"[^"]*"`)
	for _, sys := range []system{{program: testProgram()}, several} {
		root := newRoot(sys)
		for _, documented := range append(commandsOf(root), root) {
			for line := range strings.Lines(documented.Example) {
				_, args, _ := strings.Cut(quoted.ReplaceAllString(line, "text"), "orderworker ")
				c, rest, err := newRoot(sys).Find(strings.Fields(args))
				require.NoError(t, err, line)
				require.NoError(t, c.ParseFlags(rest), line)
				require.NoError(t, c.ValidateArgs(c.Flags().Args()), line)
			}
		}
	}
}

func TestHelp_ShowsTheSettingsThatApply(t *testing.T) {
	t.Parallel()
	const (
		broker = "namespace transport queue topic subscription allow-keys"
		store  = " cosmos-endpoint database container"
	)
	flag := regexp.MustCompile(`(?m)^      --([\w-]+)`)

	for command, want := range map[string]string{
		"run":              broker + store + " sessions concurrency consumer key partition health-address log-level",
		"send":             "namespace transport queue topic allow-keys",
		"get":              broker + store + " consumer",
		"deadletter list":  broker + store,
		"retries now":      broker + " health-address",
		"manifest show":    "allow-keys" + store,
		"manifest migrate": broker + store + " consumer key partition",
	} {
		help := helpOf(t, command)
		own, shared, _ := strings.Cut(help, "\nSettings, ")

		var shown []string
		for _, m := range flag.FindAllStringSubmatch(shared, -1) {
			shown = append(shown, m[1])
		}
		require.ElementsMatch(t, strings.Fields(want), shown, command)
		require.NotContains(t, own, "--namespace", command)
		require.Contains(t, help, `"orderworker help settings"`, command)
	}

	require.Regexp(t, `(?s)\nFlags:.*--limit int.*--forwarded.*\nSettings, `, helpOf(t, "deadletter list"))
	require.NotContains(t, helpOf(t, "retries list"), "COSMOS_KEY")
	require.NotContains(t, helpOf(t, "manifest show"), "SERVICEBUS_CONNECTION_STRING")

	capacity := helpOf(t, "capacity")
	require.Contains(t, capacity, "--disable-receive-ahead", "its own flag has the name of a setting")
	require.NotContains(t, capacity, "help settings")
}

func TestShownSettings_NameExistingCommandsAndSettings(t *testing.T) {
	t.Parallel()
	commands := commandsOf(newRoot(system{program: testProgram()}))

	for command, selected := range shownSettings {
		named := func(c *cobra.Command) bool { return nameOf(c) == command }
		require.True(t, slices.ContainsFunc(commands, named), command)
		for _, name := range selected {
			require.True(t, slices.ContainsFunc(settings.List(), selection{name}.has), name)
		}
	}
}

func TestHelpSettings_ListsEverySetting(t *testing.T) {
	t.Parallel()
	help := helpOf(t, "settings")

	for _, s := range settings.List() {
		if s.Flag == "" {
			require.Contains(t, help, "\n  "+s.Variable+" ")
			continue
		}
		require.Regexp(t, `\n      --`+s.Flag+`[ \[]`, help)
		require.Contains(t, help, "["+s.Variable+"]")
	}

	for _, want := range []string{"--lock-duration duration", "--hash-form json|bytes", "--hash-ignore pointers"} {
		require.Contains(t, help, want)
	}
}

// Every setting rejects a quoted value, which shows that the command has read the flag.
func TestCommands_ReadTheFlagsThatHelpOmits(t *testing.T) {
	t.Parallel()
	required := map[string]string{
		"get":                "1",
		"erase":              "1",
		"retries now":        "1",
		"claims resolve":     "1 --as not-done --reason x",
		"claims close":       "1 --as reversed --reason x",
		"deadletter resolve": "1 --as not-done --reason x",
		"deadletter import":  "-",
		"deadletter apply":   newPlanFile(t),
	}

	for _, c := range commandsOf(newRoot(system{program: testProgram()})) {
		name := nameOf(c)
		if c.HasSubCommands() || slices.Contains([]string{"capacity", "healthcheck", "version"}, name) {
			continue
		}

		args := strings.Fields(name + " " + required[name])
		if required[name] == "" && c.ValidateArgs(nil) != nil {
			args = append(args, "1")
		}
		if c.Flag("dry-run") != nil {
			args = append(args, "--dry-run")
		}

		var flags []string
		for _, s := range settings.List() {
			if s.Flag != "" && (name != "send" || s.Topic == "Service Bus") {
				flags = append(flags, "--"+s.Flag)
				args = append(args, "--"+s.Flag+`="x"`)
			}
		}

		code, _, stderr := execute(t, nil, messagejson.Example, args...)
		require.Equal(t, cli.ExitUsage, code, name)
		for _, flag := range flags {
			require.Contains(t, stderr, flag+": the value is in quotes", name)
		}
	}
}

func newPlanFile(t *testing.T) string {
	t.Helper()
	d := newCLIFixture(t)
	name := d.file("plan.jsonl")
	d.ok("plan", "--file", name)
	return name
}

func TestHelp_ShowsBooleanFlagsWithoutValue(t *testing.T) {
	t.Parallel()

	_, help, _ := execute(t, nil, "", "send", "--check", "--help")

	require.Regexp(t, `--check  +\w`, help)
	require.NotContains(t, help, "true|false")
	require.NotContains(t, help, "(default false)")
}
