package cli

import (
	"cmp"
	"os"
	"os/user"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// audited is the annotation that tells the flag of [BindAuditFlags] from a filter of the same name.
const audited = "audited"

// BindAuditFlags adds the flags for the operator's name and reason, which every change needs.
func BindAuditFlags(flags *pflag.FlagSet, c *review.Command) {
	flags.StringVar(&c.Why, "reason", "", "reason to record in the journal (required)")
	flags.StringVar(&c.Actor, "actor", "", "name to record in the journal (default: the current user)")
	flags.Lookup("reason").Annotations = map[string][]string{audited: nil}
}

// Writes reports whether a command line asks for a change: the command records who made it, and
// this is no dry run.
func Writes(flags *pflag.FlagSet) bool {
	if execute, err := flags.GetBool("execute"); err == nil {
		return execute
	}
	if dryRun, err := flags.GetBool("dry-run"); err == nil {
		return !dryRun
	}

	reason := flags.Lookup("reason")
	if reason == nil {
		return false
	}
	_, ok := reason.Annotations[audited]
	return ok
}

// BindAttempt adds --attempt, which ties a finding to the attempt that the operator checked.
func BindAttempt(flags *pflag.FlagSet, attempt *int) {
	flags.Var(flagvalue.Int(attempt, 0, flagvalue.MaxInt), "attempt",
		"the attempt that you checked; refuses if there has been another")
}

// SetActor sets a command's actor, and requires a reason if the command has an effect.
func (c Console) SetActor(command *review.Command, effect bool) error {
	command.Actor = c.Actor(command.Actor)
	switch {
	case !effect:
	case strings.TrimSpace(command.Why) == "":
		return UsageErrorf("--reason is missing. Example: --reason \"ticket 4711: store was down\"")
	case utf8.RuneCountInString(command.Why) > review.MaxWhy:
		return UsageErrorf(
			"--reason has more than %d characters. Refer to a ticket instead",
			review.MaxWhy)
	}
	return nil
}

// Actor returns the flag's value, or the current user and host.
func (c Console) Actor(flag string) string {
	if flag != "" {
		return flag
	}
	name := cmp.Or(c.Getenv("USER"), "unknown")
	if u, err := user.Current(); err == nil && name == "unknown" {
		name = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}
