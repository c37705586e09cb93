package deadlettercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func newDiff(h Host) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "diff SEQUENCE",
		Short: "Compare a dead letter with the stored content, path by path",
		Args:  cobra.ExactArgs(1),
		Long: `Compare a dead letter with the first message's body, using the stored fingerprint settings.
That needs WORKER_KEEP_BODIES=true, or a handler that stores the body unchanged. Otherwise the
message is compared with the content that the handler has stored, which includes the handler's own
members. If there is none, the recorded outcome is shown.

Exit codes: 0 equal, 3 different, 4 nothing is stored or the two cannot be compared.`,
		RunE: func(c *cobra.Command, args []string) error {
			return withMessage(c, h, args, func(s *Session, item review.Item) error {
				return s.diff(h, item, output)
			})
		},
	}

	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func (s *Session) diff(h Host, item review.Item, output string) error {
	comparison := item.Comparison()
	conflict := item.Verdict.Kind == review.Conflict

	if err := checkComparable(item, comparison); err != nil {
		if conflict && output != "json" {
			writeFirstMessage(h.Stdout, item)
		}
		return err
	}

	var err error
	if output == "json" {
		writeNote(h.Stderr, comparison.Note)
		err = cli.WriteJSON(h.Stdout, append([]review.Change{}, comparison.Changes...))
	} else {
		if conflict {
			fmt.Fprintln(h.Stdout, textfmt.Visible(item.Verdict.Meaning()))
			writeNote(h.Stdout, comparison.Note)
			writeFirstMessage(h.Stdout, item)
		}
		writeChanges(h.Stdout, comparison.Changes)
	}

	switch {
	case err != nil:
		return err
	case item.Verdict.SameBody():
		return cli.WithCode(cli.ExitDifferent, errors.New("they differ in their type or partition, not in their body"))
	case len(comparison.Changes) > 0:
		return cli.WithCode(cli.ExitDifferent, fmt.Errorf("they differ at %d %s; - is the %s, + is this message",
			len(comparison.Changes), textfmt.Plural(len(comparison.Changes), "path"), comparison.With))
	case output != "json":
		fmt.Fprintf(h.Stdout, "The message and the %s are the same.\n", comparison.With)
	}

	return nil
}

// checkComparable returns why the message cannot be compared with anything, or nil.
func checkComparable(item review.Item, comparison review.Comparison) error {
	why := item.Verdict.Meaning()

	switch {
	case item.Verdict.Kind == review.Undecided:
		return errors.New(why)
	case item.Stored == nil || item.Content == nil:
		absence := cmp.Or(comparison.Note, item.Absence)
		if !strings.Contains(strings.ToLower(why), strings.ToLower(strings.TrimSuffix(absence, "."))) {
			why += " " + absence
		}
		return cli.WithCode(cli.ExitAbsent, fmt.Errorf("there is nothing to compare with: %s", textfmt.Visible(why)))
	case item.Incomparable() != "":
		return cli.WithCode(cli.ExitAbsent,
			fmt.Errorf("the two cannot be compared: %s", textfmt.Visible(item.Incomparable())))
	}
	return nil
}

func writeNote(out io.Writer, note string) {
	if note != "" {
		fmt.Fprintf(out, "Note: %s\n", textfmt.Visible(note))
	}
}

// writeFirstMessage prints what explains a conflict besides the difference.
func writeFirstMessage(out io.Writer, item review.Item) {
	var rows [][2]string
	for _, f := range item.Sessions() {
		rows = append(rows, [2]string{strings.ToLower(f.Name), f.Value})
	}
	if item.NoBody != "" {
		rows = append(rows, [2]string{"recorded outcome", string(item.Verdict.Outcome)})
	}

	cli.WriteFields(out, rows)
}
