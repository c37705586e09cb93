package deadlettercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func newExport(h Host) *cobra.Command {
	var f review.Filter
	var file string
	var archived bool

	c := &cobra.Command{
		Use: "export [SEQUENCE...]", Short: "Export dead letters as JSON Lines",
		Long: `Export dead letters losslessly as JSON Lines, for import.

The format is that of the send command, plus the broker's properties and original_b64, a copy by
which import recognises edits. A message that JSON cannot represent is embedded in its AMQP
encoding. The output contains message bodies, so protect it accordingly. To redact a line, also
remove its original_b64.`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if f.Sequences, err = parseSequences(args); err != nil {
				return err
			}
			if archived && len(args) == 0 {
				return cli.UsageErrorf("--archived needs sequence numbers; deadletter log lists them")
			}

			return h.withSession(c, func(ctx context.Context, s *Session) error {
				ctx, release := h.Interruptible(ctx)
				defer release()

				return writeFile(file, h.Stdout, func(out io.Writer) error {
					if !archived {
						return s.export(ctx, out, h.Stderr, f)
					}
					return s.eachArchived(ctx, f.Sequences, func(m *queue.Message) error {
						return writeExportLine(out, m)
					})
				})
			})
		},
	}

	bindFilter(c.Flags(), &f)
	c.Flags().BoolVar(&archived, "archived", false, "export removed dead letters from the archive, by sequence number")
	c.Flags().StringVar(&file, "file", "", "write to this file, which must not exist, instead of standard output")
	return c
}

// writeFile writes to a new file, or to out if name is empty. It removes the file if write fails.
func writeFile(name string, out io.Writer, write func(io.Writer) error) error {
	if name == "" {
		return write(out)
	}

	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return cli.UsageErrorf("%s already exists; choose another name", name)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("%s was not written: %w", name, err), os.Remove(name))
	}

	return nil
}

// export writes the matching dead letters to out, and their count to status.
func (s *Session) export(ctx context.Context, out, status io.Writer, f review.Filter) error {
	n := 0
	for item, err := range s.List(ctx, f) {
		if err != nil {
			return err
		}
		if err := writeExportLine(out, item.DeadLetter); err != nil {
			return err
		}
		n++
	}

	fmt.Fprintf(status, "%d %s exported\n", n, textfmt.Plural(n, "dead letter"))
	if n < len(f.Sequences) {
		return cli.WithCode(cli.ExitAbsent,
			fmt.Errorf("%d of %d dead letters were not found or do not match", len(f.Sequences)-n, len(f.Sequences)))
	}

	return nil
}

func writeExportLine(out io.Writer, m *queue.Message) error {
	line, err := queue.ExportLine(m)
	if err == nil {
		_, err = out.Write(append(line, '\n'))
	}
	return err
}
