package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpWidth is the column at which the descriptions of flags wrap.
const helpWidth = 120

// position is the annotation that orders commands. Cobra's own switch for that is a global.
const position = "position"

// AddSection adds commands to parent, which its help lists under a title and in this order.
func AddSection(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for i, c := range commands {
		c.GroupID = title
		c.Annotations = map[string]string{position: fmt.Sprintf("%03d", i)}
		parent.AddCommand(c)
	}
}

// A Section is a list of commands for one kind of task.
type Section struct {
	Title    string
	Commands []*cobra.Command
}

// Sections returns the visible subcommands of c as its help lists them.
func Sections(c *cobra.Command) []Section {
	commands := slices.Clone(c.Commands())
	slices.SortStableFunc(commands, func(a, b *cobra.Command) int {
		return cmp.Compare(a.Annotations[position], b.Annotations[position])
	})

	var all []Section
	for _, g := range slices.Concat(c.Groups(), []*cobra.Group{{Title: "Other commands"}}) {
		s := Section{Title: g.Title}
		for _, sub := range commands {
			if sub.GroupID == g.ID && (sub.IsAvailableCommand() || sub.Name() == "help") {
				s.Commands = append(s.Commands, sub)
			}
		}
		if len(s.Commands) > 0 {
			all = append(all, s)
		}
	}
	return all
}

// WriteUsage writes the syntax, subcommands, examples and flags of c, except those that omit
// selects.
func WriteUsage(out io.Writer, c *cobra.Command, omit func(*pflag.Flag) bool) {
	fmt.Fprintf(out, "Usage:\n  %s\n", UseLine(c))

	for _, s := range Sections(c) {
		fmt.Fprintf(out, "\n%s:\n", s.Title)
		for _, sub := range s.Commands {
			fmt.Fprintf(out, "  %-*s  %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}

	if c.HasExample() {
		fmt.Fprintf(out, "\nExamples:\n%s\n", c.Example)
	}

	var flags []*pflag.Flag
	for _, set := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
		set.VisitAll(func(f *pflag.Flag) { flags = append(flags, f) })
	}
	fmt.Fprintf(out, "\nFlags:\n%s", FlagUsages(slices.DeleteFunc(flags, omit)))
}

// UseLine returns the syntax of a command.
func UseLine(c *cobra.Command) string {
	if c.HasAvailableSubCommands() {
		return c.CommandPath() + " COMMAND [flags]"
	}
	return c.UseLine()
}

// FlagUsages describes flags in the given order.
func FlagUsages(flags []*pflag.Flag) string {
	var set pflag.FlagSet
	for _, f := range flags {
		shown := *f
		if f.Value.Type() == "bool" {
			// This hides IsBoolFlag, for which pflag prints "[=true|false]".
			shown.Value = struct{ pflag.Value }{f.Value}
		}
		set.AddFlag(&shown)
	}
	return set.FlagUsagesWrapped(helpWidth)
}
