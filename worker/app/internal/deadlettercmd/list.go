package deadlettercmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/reason"
)

func newList(h Host) *cobra.Command {
	var f review.Filter
	var output string
	var by review.Grouping
	var limit int
	c := &cobra.Command{
		Use: "list", Short: "List dead letters with their verdicts", Args: cobra.NoArgs,
		Long: `List dead letters with their verdicts, in sequence order. Read-only.

Each verdict is computed from the message, the store and the queue's settings. The exit code is 1 if
the store could not be read for some messages.

A dead letter is overtaken if a later message of its session or partition is recorded. A resubmitted
copy counts as a later message. A commit that has left no record, as with WithoutRecord, is not
seen. If the records cannot tell, the note is order-unknown, and show and plan say why.

The list of a partitioned queue or subscription can miss messages, and then has a warning. Resolve
what it shows and list again, until the Azure portal counts no dead letters. No command reads the
transfer dead-letter queue, so use another Service Bus tool for that.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if by != "" && output == "csv" {
				return cli.UsageErrorf("--group supports table and JSON output, not CSV")
			}

			if by == review.ByVerdict && output == "json" {
				by = review.ByKind
			}

			return h.withSession(c, func(ctx context.Context, s *Session) error {
				l := lister{
					Session: s,
					filter:  f,
					limit:   limit,
					now:     time.Now(),
					groups:  review.NewGroups(cmp.Or(by, review.ByVerdict)),
					out:     h.Stdout,
				}

				switch {
				case by != "":
					return l.grouped(ctx, by, output)
				case output == "json":
					return l.json(ctx)
				case output == "csv":
					return l.csv(ctx)
				}

				return l.table(ctx)
			})
		},
	}

	bindFilter(c.Flags(), &f)
	cli.OutputFlag(c, &output, "table", "json", "csv")
	c.Flags().Var(flagvalue.Enum(&by, review.ByVerdict, review.ByReason, review.ByAge, review.ByDifference), "group",
		"print counts by this attribute")
	c.Flags().Var(flagvalue.Int(&limit, 0, flagvalue.MaxInt), "limit", "maximum number to list; 0 means no limit")
	return c
}

// lister streams its output, so memory does not grow with the queue.
type lister struct {
	*Session
	filter review.Filter
	limit  int
	now    time.Time
	groups *review.Groups
	out    io.Writer
	// undecided counts the listed messages for which the store failed, and firstFailure is the
	// first cause.
	listed, undecided int
	firstFailure      string
}

// each calls visit for every message up to the limit.
func (l *lister) each(items iter.Seq2[review.Item, error], visit func(review.Item) error) error {
	for item, err := range items {
		if err != nil {
			return err
		}

		l.groups.Add(item.Digest())
		l.listed++
		if item.Verdict.Kind == review.Undecided {
			l.firstFailure = cmp.Or(l.firstFailure, item.Verdict.Detail)
			if item.Verdict.Reason != reason.StoredRecordUnknown {
				l.undecided++
			}
		}
		if err := visit(item); err != nil || l.listed == l.limit {
			return err
		}
	}

	return nil
}

// storeError returns an error if the store could not be read for some messages.
func (l *lister) storeError() error {
	if l.undecided == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d are undecided because the store could not be read",
		l.undecided, l.listed)
}

const listRow = "%-10v  %-16s  %-26s  %5s  %-38s  %-20s  %s"

// withPartition puts the partition column before the notes, if messages can share a partition.
func (l *lister) withPartition(partition, notes string) string {
	if !l.Settings().Partitioned() {
		return notes
	}
	return fmt.Sprintf("%-20s  %s", partition, notes)
}

func (l *lister) table(ctx context.Context) error {
	line := func(cells ...any) {
		fmt.Fprintln(l.out, strings.TrimRight(fmt.Sprintf(listRow, cells...), " "))
	}
	err := l.each(l.ListWithOrder(ctx, l.filter), func(item review.Item) error {
		if l.listed == 1 {
			line("SEQUENCE", "VERDICT", "REASON", "AGE", "MESSAGE ID", "SUBJECT", l.withPartition("PARTITION", "NOTES"))
		}
		m := item.DeadLetter
		id, _ := m.MessageID()
		var notes []review.NoticeKind
		for _, n := range item.Notices(l.Settings(), l.now) {
			notes = append(notes, n.Kind)
		}
		line(m.Sequence, item.Verdict.State(), cli.Cell(m.Reason(), 26), cli.CompactAge(m.EnqueuedAt, l.now),
			cli.Cell(source.ReadableMessageID(id), 38), cli.Cell(item.Subject(), 60),
			l.withPartition(cli.Cell(item.PartitionValue(), 60), cli.Join(notes, ", ")))
		return nil
	})
	if err != nil {
		return err
	}

	return l.total(ctx)
}

// emptyResultText describes an empty result, distinguishing an empty queue from a filter without
// matches.
func (s *Session) emptyResultText(ctx context.Context) (string, error) {
	total := 0
	for _, err := range s.Messages(ctx, 1, 0) {
		if err != nil {
			return "", err
		}
		total++
	}

	if total > 0 {
		return fmt.Sprintf("none of %d dead letters match", total), nil
	}

	forwarded, err := s.Forwarded(ctx)
	if err != nil || forwarded == 0 {
		return "no dead letters\nIf this entity forwards its dead letters, list the target queue with --forwarded.", err
	}

	return fmt.Sprintf(
		"%s has no dead letters of its own, but at least %d were forwarded to it. To list these, add --forwarded",
		s.Settings().Queue, forwarded), nil
}

// total prints a summary such as "5 dead letters: 3 never-applied, 2 conflict".
func (l *lister) total(ctx context.Context) error {
	if l.listed == 0 {
		text, err := l.emptyResultText(ctx)
		if err == nil {
			_, err = fmt.Fprintln(l.out, text)
		}
		return err
	}

	var parts []string
	for _, g := range l.groups.All() {
		parts = append(parts, fmt.Sprintf("%d %s", g.Count, g.Name))
	}

	text := fmt.Sprintf("%d dead letters: %s", l.listed, strings.Join(parts, ", "))
	if l.listed == 1 {
		text = "1 dead letter: " + parts[0]
	}
	if l.listed == l.limit {
		text = "the first " + text
	}
	if l.firstFailure != "" {
		text += "\nundecided because: " + textfmt.Visible(l.firstFailure)
	}

	_, err := fmt.Fprintln(l.out, text)
	return cmp.Or(err, l.storeError())
}

// json streams an array, and closes it even after an error. An error before the first element
// prints nothing, since an empty array would mean an empty queue.
func (l *lister) json(ctx context.Context) error {
	separator := "["
	err := l.each(l.ListWithOrder(ctx, l.filter), func(item review.Item) error {
		text, err := json.Marshal(l.describe(item))
		if err == nil {
			_, err = fmt.Fprintf(l.out, "%s\n%s", separator, textfmt.VisibleJSON(text))
			separator = ","
		}
		return err
	})

	end := "\n]\n"
	switch {
	case separator == "[" && err != nil:
		return err
	case separator == "[":
		end = "[]\n"
	}

	_, writeErr := io.WriteString(l.out, end)
	return cmp.Or(err, writeErr, l.storeError())
}

func (l *lister) csv(ctx context.Context) error {
	out := csv.NewWriter(l.out)
	err := out.Write(review.TableHeader())
	if err == nil {
		err = l.each(l.ListWithOrder(ctx, l.filter), func(item review.Item) error { return out.Write(item.TableRow()) })
	}
	out.Flush()
	return cmp.Or(err, out.Error(), l.storeError())
}

func (l *lister) grouped(ctx context.Context, by review.Grouping, output string) error {
	err := l.count(ctx, by)
	groups := l.groups.All()
	switch {
	case err != nil:
		return err
	case output == "json":
		return cli.WriteJSON(l.out, groups)
	case len(groups) == 0:
		return l.total(ctx)
	}

	rows := [][]any{{"COUNT", "OLDEST", "FIRST", "GROUP"}}
	for _, g := range groups {
		rows = append(rows, []any{g.Count, cli.CompactAge(g.Oldest, l.now), g.First, textfmt.Visible(g.Name)})
	}

	return cli.WriteTable(l.out, rows)
}

// count fills the groups, reading the store only if verdicts are needed.
func (l *lister) count(ctx context.Context, by review.Grouping) error {
	if by == review.ByVerdict || by == review.ByKind || by == review.ByDifference || l.filter.NeedsVerdict() {
		return cmp.Or(l.each(l.List(ctx, l.filter), func(review.Item) error { return nil }), l.storeError())
	}
	for message, err := range l.Messages(ctx, max(l.filter.FirstSequence, 1), l.filter.LastSequence) {
		if err != nil {
			return err
		}
		if l.filter.MatchesMessage(message) {
			l.groups.Add(review.Item{DeadLetter: message}.Digest())
		}
	}
	return nil
}
