package supportcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

// getPartition lists the partition that --partition-value names.
func (s *Source) getPartition(ctx context.Context, console cli.Console, f getFlags) error {
	switch {
	case s.Worker.Admission.Partition.IsKey():
		return cli.UsageErrorf("WORKER_PARTITION is the key, so each message has a partition of its own. Pass the key")
	case f.key.caller != "" || f.key.Source != "":
		return cli.UsageErrorf("--caller and --event-source qualify a key. Pass the key, or leave them out")
	}

	openCtx, cancel := context.WithTimeout(ctx, getTimeout)
	defer cancel()

	store, tracer, err := s.Open(openCtx)
	if err != nil {
		return err
	}
	defer store.Close()

	search, err := s.Follow(ctx, store, tracer, f.scanLimit)
	if err != nil {
		return err
	}
	defer search.Close()

	f.page.Partition = f.key.partition
	h, err := search.Follower.History(ctx, s.Source, f.page)
	if err != nil {
		return cli.UsageErrorf("--partition-value: %w", err)
	}

	status := s.partitionStatus(h, f.page)
	switch {
	case h.Outage != nil && len(h.Entries) == 0:
		return h.Outage
	case status != nil && len(h.Entries) == 0 && h.Document == nil:
		writeGaps(console.Stderr, h.Gaps, h.Truncated)
	case f.output == "json":
		err = cli.WriteJSON(console.Stdout, map[string]any{"listing": h})
	default:
		err = s.writeListing(console.Stdout, h, f.page)
	}

	return cmp.Or(err, status)
}

// partitionStatus returns the error for a partition whose records are unreadable or absent.
// Scripts rely on its exit code, whatever else is listed.
func (s *Source) partitionStatus(h timeline.History, q worker.RecordQuery) error {
	for _, l := range h.Listings {
		if !l.Empty() && h.Err == nil {
			return nil
		}
	}

	switch {
	case h.Err != nil:
		return h.Err
	case q.After != "":
		return nil
	case h.Found():
		return cli.WithCode(cli.ExitAbsent,
			fmt.Errorf("nothing is committed in the partition %s", textfmt.Visible(h.Value)))
	}

	return cli.WithCode(cli.ExitAbsent, fmt.Errorf(
		"nothing is recorded in the partition %s of %s. WORKER_PARTITION is %s. %s",
		textfmt.Visible(h.Value), s.Place.Name, s.Worker.Admission.Partition, timeline.NotFoundAdvice))
}

// addListing adds the history of the partition that the key turns out to be. An error means that it
// cannot be one.
func (s *getOutput) addListing(h timeline.History, err error) {
	switch isKey := s.Conclusive(); {
	case err != nil:
	case isKey && h.Found():
		s.Listing = &h
	case h.Found(), !isKey && len(h.Entries) > 0:
		s.Listing = &h
		s.Gaps = nil // they concern the value as a key
	case !isKey:
		s.AddGaps(h)
	}
}

func (s *Source) writeListing(out io.Writer, h timeline.History, q worker.RecordQuery) error {
	d := cmp.Or(h.Document, &timeline.Document{})
	cli.WriteFields(out, [][2]string{{"document", d.ID}, {"partition", h.Value}, {"content now", d.Text()}})
	fmt.Fprintln(out)

	if h.ViaDocument {
		fmt.Fprintf(out, "All messages of %s follow. They may concern other documents than %s.\n\n",
			textfmt.Visible(h.Value), textfmt.Visible(d.ID))
	}

	rows := [][]any{{"TIME", "MESSAGE", "TYPE", "STATE"}}
	for _, e := range h.Entries {
		rows = append(rows, []any{
			cmp.Or(cli.FormatTime(e.At), "-"),
			textfmt.Visible(e.Readable), // in full, for use as an argument
			cli.Cell(cmp.Or(e.Label(), "-"), 40),
			e.Shown().String(),
		})
	}

	// The reasons go between the rows, where they do not widen a column.
	var table strings.Builder
	if err := cli.WriteTable(&table, rows); err != nil {
		return err
	}

	lines := slices.Collect(strings.Lines(table.String()))
	fmt.Fprint(out, lines[0])
	for i, e := range h.Entries {
		fmt.Fprint(out, lines[i+1])
		s.writeReason(out, e)
	}

	if len(h.Gaps) > 0 {
		fmt.Fprintln(out)
		writeGaps(out, h.Gaps, h.Truncated)
	}
	return s.writeNextPages(out, h, q)
}

// writeReason says why an entry has its state, and gives the command that says more.
func (s *Source) writeReason(out io.Writer, e timeline.Entry) {
	const indent = "    "

	if outcome := outcomeLine(e.Outcome); outcome != "" {
		fmt.Fprintln(out, indent+outcome)
	}
	if e.Detail != "" {
		fmt.Fprintln(out, indent+textfmt.Visible(e.Detail))
	}

	switch in := s.invocationOf(e.Source); {
	case e.DeadLetter != 0:
		fmt.Fprintln(out, indent+in.Suggest("deadletter show %d", e.DeadLetter))
	case e.Claim:
		fmt.Fprintln(out, indent+in.Suggest("claims list"))
	}
}

// writeNextPages gives the command for the next page of each store. Sources that share one have the
// same position.
func (s *Source) writeNextPages(out io.Writer, h timeline.History, q worker.RecordQuery) error {
	written := []string{""}
	for _, name := range append([]string{s.Source}, slices.Sorted(maps.Keys(h.Listings))...) {
		after := h.Listings[name].Next
		if slices.Contains(written, after) {
			continue
		}
		written = append(written, after)

		next := fmt.Sprintf("--partition-value=%s --after=%s", textfmt.ShellWord(h.Value), textfmt.ShellWord(after))
		if q.Limit != timeline.DefaultListLimit {
			next += fmt.Sprint(" --limit=", q.Limit)
		}
		if q.NewestFirst {
			next += " --newest-first"
		}

		if _, err := fmt.Fprintf(out, "\nNext page:  %s\n", s.invocationOf(name).Suggest("get %s", next)); err != nil {
			return err
		}
	}
	return nil
}

// invocationOf returns the command line that selects a source.
func (s *Source) invocationOf(name string) cli.Invocation {
	if name == s.Source {
		return s.Invocation
	}
	return s.InvocationOf(name)
}
