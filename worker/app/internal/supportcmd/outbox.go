package supportcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

// NewOutbox returns the outbox command.
func NewOutbox(h Host) *cobra.Command {
	c := cli.NewParent("outbox", "Inspect, send or discard committed messages that are not sent yet")
	c.Long = `Inspect, send or discard committed messages that are not sent yet.

Workers send these messages automatically once their destination accepts them. Use these commands
to see why one is waiting, to send it now, or to give it up. Unset settings come from the
consumer manifest.`

	h.BindSettings(c.PersistentFlags())
	cli.AddSection(c, "Commands", newOutboxList(h), newOutboxShow(h), newOutboxSend(h), newOutboxDiscard(h))
	return c
}

// outboxJSON is the JSON output for one outbox.
type outboxJSON struct {
	DocumentID string                 `json:"documentId"`
	Partition  string                 `json:"partition"`
	AgeSeconds float64                `json:"ageSeconds"`
	Attempts   int                    `json:"attempts"`
	State      string                 `json:"state"`
	Cause      string                 `json:"cause,omitempty"`
	Messages   []pending.OutgoingJSON `json:"messages"`
}

func newOutboxJSON(u worker.Unsent, withContent bool) outboxJSON {
	return outboxJSON{
		DocumentID: u.DocumentID,
		Partition:  u.Partition,
		AgeSeconds: u.Age.Seconds(),
		Attempts:   u.Attempts,
		State:      outboxState(u),
		Cause:      u.LastError,
		Messages:   pending.OutgoingOf(u, withContent),
	}
}

func outboxState(u worker.Unsent) string {
	if u.Replayed {
		return "sent, and kept to answer a repeated request"
	}
	return "not sent"
}

func outboxCause(u worker.Unsent) string { return cmp.Or(u.LastError, "no failure recorded") }

// destinations lists the distinct destinations of an outbox.
func destinations(u worker.Unsent) string {
	var all []string
	for _, m := range u.Messages {
		all = append(all, m.To)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

func describeOutbox(u worker.Unsent) string {
	return textfmt.Visible(fmt.Sprintf("%s of %s to %s",
		textfmt.Count(len(u.Messages), "message"), u.DocumentID, destinations(u)))
}

func newOutboxList(h Host) *cobra.Command {
	var output string
	limit := 100
	c := &cobra.Command{
		Use:   "list",
		Short: "List unsent outboxes with their cause, oldest first",
		Long: `List unsent outboxes with their cause, oldest first. Messages in flight appear briefly too.
The list can lag briefly behind the store. If a partition cannot be read, the others are listed.

Exit codes: 0 success (also for an empty list), 1 all or part of the store cannot be read,
2 invalid settings or arguments.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				found, err := s.Outboxes.List(ctx, limit)
				if err != nil && len(found) == 0 {
					return err
				}
				if output != "json" {
					return errors.Join(s.writeOutboxTable(h.Stdout, found, limit), err)
				}

				all := make([]outboxJSON, len(found))
				for i, u := range found {
					all[i] = newOutboxJSON(u, false)
				}

				return errors.Join(cli.WriteJSON(h.Stdout, all), err)
			})
		},
	}

	c.Flags().Var(flagvalue.Int(&limit, 1, flagvalue.MaxInt), "limit", "maximum number of outboxes to list")
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func (s *Session) writeOutboxTable(out io.Writer, outboxes []worker.Unsent, limit int) error {
	if len(outboxes) == 0 {
		_, err := fmt.Fprintln(out, "No messages are waiting to be sent.")
		return err
	}

	rows := [][]any{{"AGE", s.Place.IDHeading(), "PARTITION", "MESSAGES", "TO", "ATTEMPTS", "SENT BY", "CAUSE"}}
	for _, u := range outboxes {
		rows = append(rows, []any{
			u.Age.Round(time.Second),
			textfmt.Visible(u.DocumentID), // in full, for use as an argument
			cli.Cell(u.Partition, 60),
			len(u.Messages),
			cli.Cell(destinations(u), 60),
			u.Attempts,
			cli.Cell(source.Readable(u.DocumentID), 60),
			cli.Cell(outboxCause(u), 120),
		})
	}

	err := cli.WriteTable(out, rows)
	writeLimitNote(out, len(outboxes), limit)
	return err
}

func writeLimitNote(out io.Writer, found, limit int) {
	if found == limit {
		fmt.Fprintf(out, "Limited to the oldest %d. There may be more: raise --limit.\n", limit)
	}
}

func newOutboxShow(h Host) *cobra.Command {
	var key keyFlags
	var output string
	c := &cobra.Command{
		Use:   "show KEY",
		Short: "Show the unsent messages of a key in full",
		Long: `Show the unsent messages of a key in full. KEY is the incoming message's key, as for get, or an
ID from the list.

Exit codes: 0 found, 1 the store cannot be read, 2 invalid settings or arguments, 4 not found.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				u, err := s.pending(ctx, key, args[0])
				if err != nil {
					return err
				}
				if output == "json" {
					return cli.WriteJSON(h.Stdout, newOutboxJSON(u, true))
				}
				return s.writeOutbox(h.Stdout, u)
			})
		},
	}

	key.bind(c.Flags())
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func (s *Session) writeOutbox(out io.Writer, u worker.Unsent) error {
	cli.WriteFields(out, [][2]string{
		{"sent by", source.Readable(u.DocumentID)},
		{s.Place.IDLabel(), u.DocumentID},
		{"partition", u.Partition},
		{"state", outboxState(u)},
		{"cause", outboxCause(u)},
		{"attempts", strconv.Itoa(u.Attempts)},
		{"age", u.Age.Round(time.Second).String()},
	})

	for _, m := range u.Messages {
		fmt.Fprintln(out)
		cli.WriteFields(out, [][2]string{{"message", m.Name}, {"to", m.To}, {"message id", m.MessageID}})
		if err := cli.WriteIndented(out, m.Line); err != nil {
			return err
		}
	}

	return nil
}

// pending returns the outbox for a key, or for a document ID as the list prints it.
func (s *Session) pending(ctx context.Context, key keyFlags, value string) (worker.Unsent, error) {
	admission := s.Worker.Admission
	id, err := key.documentID(admission.Consumer, value)
	if err != nil {
		return worker.Unsent{}, err
	}

	partition := ""
	if key.partition != "" {
		partition, err = admission.Partition.ParseValue(key.partition)
		if err != nil {
			return worker.Unsent{}, cli.UsageErrorf("--partition-value: %v", err)
		}
	}

	lookup := func(id string) (worker.Unsent, error) {
		if partition == "" && !admission.Partition.IsKey() && !s.Place.Unpartitioned {
			return s.searchOutbox(ctx, id)
		}
		return s.Outboxes.Store.Pending(ctx, partition, id)
	}

	u, err := lookup(id)
	if errors.Is(err, worker.ErrNotFound) && strings.Contains(value, "~") {
		u, err = lookup(value)
	}
	if errors.Is(err, worker.ErrNotFound) {
		return u, cli.WithCode(cli.ExitAbsent, fmt.Errorf("%s has no unsent messages", id))
	}

	return u, err
}

// searchOutbox finds the outbox for a document ID whose partition is unknown.
func (s *Session) searchOutbox(ctx context.Context, id string) (worker.Unsent, error) {
	found, err := s.Outboxes.Store.Overdue(ctx, 0, 2, func(u worker.Unsent) bool { return u.DocumentID == id })
	switch {
	case err != nil:
		return worker.Unsent{}, err
	case len(found) == 0:
		return worker.Unsent{}, worker.ErrNotFound
	case len(found) > 1:
		return worker.Unsent{}, cli.UsageErrorf(
			"%s has outboxes in several partitions. Choose one with --partition-value", id)
	}

	return found[0], nil
}

func newOutboxSend(h Host) *cobra.Command {
	var key keyFlags
	var by review.Command
	var execute bool
	limit := 1000
	c := &cobra.Command{
		Use:   "send [KEY]",
		Short: "Send the outbox of a key, or all outboxes, now",
		Long: `Send the outbox of a key, or all outboxes, oldest first and under their original MessageIds.
Without --execute this is a dry run. Each send is journalled; see deadletter log. If a partition
cannot be read, the outboxes of the others are still sent.

Exit codes: 0 everything was sent, 1 something was not, 2 invalid settings or arguments,
4 the key has no outbox.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := h.SetActor(&by, execute); err != nil {
				return err
			}

			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				if s.Outboxes.Sender == nil {
					return cli.WithCode(cli.ExitUsage, pending.ErrNoDestinations)
				}

				if len(args) > 0 {
					u, err := s.pending(ctx, key, args[0])
					if err != nil {
						return err
					}
					return s.sendOutboxes(ctx, h.Stdout, []worker.Unsent{u}, execute, by)
				}

				found, err := s.Outboxes.List(ctx, limit)
				if err != nil && len(found) == 0 {
					return err
				}
				defer writeLimitNote(h.Stdout, len(found), limit)

				return errors.Join(s.sendOutboxes(ctx, h.Stdout, found, execute, by), err)
			})
		},
	}

	key.bind(c.Flags())
	cli.BindAuditFlags(c.Flags(), &by)
	c.Flags().BoolVar(&execute, "execute", false, "send the messages instead of doing a dry run")
	c.Flags().Var(flagvalue.Int(&limit, 1, flagvalue.MaxInt), "limit",
		"maximum number of outboxes to send without a KEY")
	return c
}

func (s *Session) sendOutboxes(
	ctx context.Context,
	out io.Writer,
	outboxes []worker.Unsent,
	execute bool,
	by review.Command,
) error {
	if !execute {
		for _, u := range outboxes {
			fmt.Fprintln(out, "would send", describeOutbox(u))
		}
		fmt.Fprintf(out, "Nothing was done: %d would be sent. Add --execute and --reason to send.\n", len(outboxes))
		return nil
	}

	sent := 0
	for _, u := range outboxes {
		if ctx.Err() != nil {
			break
		}
		if err := s.Outboxes.Send(ctx, u, by.Author()); err != nil {
			fmt.Fprintf(out, "not sent %s: %s\n", describeOutbox(u), textfmt.Visible(err.Error()))
			continue
		}

		fmt.Fprintln(out, "sent", describeOutbox(u))
		sent++
	}

	if sent < len(outboxes) {
		return fmt.Errorf("%d sent, %d not sent. Workers keep retrying; to stop that, use outbox discard",
			sent, len(outboxes)-sent)
	}

	fmt.Fprintf(out, "%d sent.\n", sent)
	return nil
}

func newOutboxDiscard(h Host) *cobra.Command {
	var key keyFlags
	var by review.Command
	var execute bool
	c := &cobra.Command{
		Use:   "discard KEY",
		Short: "Archive the unsent messages of a key and stop retrying them",
		Long: `Archive the unsent messages of a key in the store and stop retrying them. The committed
data stays, and a session that was waiting for the messages continues. Without --execute this
is a dry run. The action is journalled; see deadletter log.

Exit codes: 0 success, 1 failure, 2 invalid settings or arguments, 4 the key has no unsent messages.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := h.SetActor(&by, execute); err != nil {
				return err
			}

			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				u, err := s.pending(ctx, key, args[0])
				switch {
				case err != nil:
					return err
				case u.Replayed:
					return cli.WithCode(cli.ExitAbsent, pending.ErrAlreadySent)
				case !execute:
					cause := textfmt.Visible(outboxCause(u))
					fmt.Fprintf(h.Stdout, "would discard %s (%s)\n", describeOutbox(u), cause)
					fmt.Fprintln(h.Stdout, "Nothing was done. Add --execute and --reason to discard.")
					return nil
				}

				if err := s.Outboxes.Discard(ctx, u, by.Author()); err != nil {
					return err
				}

				fmt.Fprintln(h.Stdout, "archived and discarded", describeOutbox(u))
				return nil
			})
		},
	}

	key.bind(c.Flags())
	cli.BindAuditFlags(c.Flags(), &by)
	c.Flags().BoolVar(&execute, "execute", false, "discard the messages instead of doing a dry run")
	return c
}
