package deadlettercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/Azure/go-amqp"
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

func newShow(h Host) *cobra.Command {
	var output string
	limit := 4096
	c := &cobra.Command{
		Use:   "show SEQUENCE",
		Short: "Show a dead letter with its verdict, cause and available actions",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return withMessage(c, h, args, func(s *Session, item review.Item) error {
				others, err := s.OfKey(c.Context(), item.DeadLetter, 0)
				if err != nil {
					return err
				}
				if output == "json" {
					return cli.WriteJSON(h.Stdout, s.describeFull(item, others))
				}
				return s.show(h.Stdout, item, others, limit)
			})
		},
	}

	cli.OutputFlag(c, &output, "table", "json")
	c.Flags().Var(flagvalue.Int(&limit, 0, flagvalue.MaxInt), "body", "maximum number of body bytes to show")
	return c
}

// withMessage calls f with the dead letter that args select.
func withMessage(c *cobra.Command, h Host, args []string, f func(*Session, review.Item) error) error {
	n, err := parseSequence(args[0])
	if err != nil {
		return cli.WithCode(cli.ExitUsage, err)
	}

	return h.withSession(c, func(ctx context.Context, s *Session) error {
		item, err := s.find(ctx, n)
		if err != nil {
			return err
		}
		return f(s, item)
	})
}

func (s *Session) find(ctx context.Context, sequence int64) (review.Item, error) {
	item, err := s.Find(ctx, sequence)
	if errors.Is(err, review.ErrAbsent) {
		err = s.notFoundError(sequence)
	}
	return item, err
}

// notFoundError returns the error for a missing dead letter.
func (s *Session) notFoundError(sequence int64) error {
	return cli.WithCode(
		cli.ExitAbsent,
		fmt.Errorf("there is no dead letter %d in %s. To see whether it was removed:  %s",
			sequence, s.Settings().Queue, s.Suggest("deadletter log --sequence %d", sequence)),
	)
}

func (s *Session) describeFull(item review.Item, others []int64) messageJSON {
	out := s.describe(item)
	out.Differences = item.Changes()
	out.StoredSession = item.StoredSession
	out.NoBody = strings.TrimSpace(item.NoBody + " " + item.DeveloperHint())
	if json.Valid(item.Stored) && utf8.Valid(item.Stored) {
		out.Stored = item.Stored
	} else {
		out.StoredB64 = item.Stored
	}

	out.Properties = map[string]string{}
	for name, v := range item.DeadLetter.Decoded.ApplicationProperties {
		out.Properties[name] = queue.Value(v)
	}

	for _, f := range slices.Concat(item.DeadLetter.Facts(s.Settings().Queue), item.Diagnostics(), hashFacts(item)) {
		out.Facts = append(out.Facts, factJSON{f.Name, f.Value})
	}

	content, _ := item.DeadLetter.Content()
	if utf8.Valid(content) {
		out.Body = string(content)
	} else {
		out.BodyB64 = content
	}

	for _, o := range s.offers(item, others) {
		out.Offers = append(out.Offers, offerJSON{o.Action, o.Sentence, o.Refused, o.Warning, o.Again})
	}

	return out
}

// hashFacts returns what only the JSON output says about the comparison, unless the dead letter's
// description has said it.
func hashFacts(item review.Item) (facts []queue.Fact) {
	v, description := item.Verdict, item.DeadLetter.Description()
	add := func(name, value string) {
		if !strings.Contains(description, value) {
			facts = append(facts, queue.Fact{Name: name, Value: value})
		}
	}

	add("Stored hash", v.StoredHash)
	if v.ArrivedHash != v.StoredHash {
		add("Message hash", v.ArrivedHash)
	}
	if v.Kind == review.Conflict && !strings.Contains(description, "WORKER_KEEP_BODIES") {
		add("Hint", item.DeveloperHint())
	}
	return facts
}

func (s *Session) offers(item review.Item, others []int64) []review.Offer {
	offers := review.Offers(item.DeadLetter, item.Verdict, s.Settings(), review.Choice{}, time.Now())
	for i, o := range offers {
		offers[i] = o.WithEarlierVersions(item, others)
	}
	return offers
}

// show prints a dead letter as text, escaping all message content. What only developers need comes
// last.
func (s *Session) show(out io.Writer, item review.Item, others []int64, limit int) error {
	var b strings.Builder
	s.showVerdict(&b, item, others)

	if comparison := item.Comparison(); len(comparison.Changes) > 0 {
		fmt.Fprintf(&b, "\nThe %s (-) and this message (+)\n", comparison.With)
		writeChanges(&b, comparison.Changes)
	}

	showBody(&b, item, limit)
	s.showOffers(&b, item, s.offers(item, others))
	s.showDetails(&b, item)

	_, err := io.WriteString(out, b.String())
	return err
}

func (s *Session) showVerdict(out io.Writer, item review.Item, others []int64) {
	m, v := item.DeadLetter, item.Verdict
	fmt.Fprintf(out, "Dead letter %d of %s: %s\n\n%s\n", m.Sequence, s.Settings().Queue, v.State(),
		textfmt.Visible(v.Lead()))

	notes := v.Caveats()
	for _, n := range item.Notices(s.Settings(), time.Now()) {
		notes = append(notes, n.Text)
	}
	notes = append(notes, item.Comparison().Note)
	if len(others) > 0 {
		notes = append(notes, fmt.Sprintf(
			"The queue has %d other %s with this key and different content, starting with %d.",
			len(others), textfmt.Plural(len(others), "dead letter"), others[0]))
	}
	for _, note := range notes {
		writeNote(out, note)
	}

	var rows [][2]string
	if !item.Restated() {
		rows = causeRows(item)
	}
	for _, step := range item.Steps() {
		rows = append(rows, [2]string{"done", step.Name + ", result " + step.Value})
	}
	if len(v.Outcome) > 0 {
		rows = append(rows, [2]string{"recorded outcome", string(v.Outcome)})
	}
	if len(rows) > 0 {
		fmt.Fprintln(out)
		cli.WriteFields(out, rows)
	}
}

func causeRows(item review.Item) [][2]string {
	return [][2]string{{"cause", item.DeadLetter.Reason()}, {"description", item.UnquotedDescription()}}
}

func (s *Session) showDetails(out io.Writer, item review.Item) {
	m := item.DeadLetter
	id, _ := m.MessageID()

	var rows [][2]string
	if item.Restated() {
		rows = causeRows(item)
	}
	if readable := source.ReadableMessageID(id); readable != id {
		rows = append(rows, [2]string{"message", readable})
	}

	program, version := m.Program()
	rows = append(rows, [][2]string{
		{"message id", id},
		{"key", item.Key},
		{s.IDLabel, item.DocumentID},
		{"enqueued", enqueuedText(m.EnqueuedAt)},
		{"program", cmp.Or(strings.TrimSpace(program+" "+version), "not recorded")},
		{"failed deliveries", fmt.Sprint(m.Deliveries())},
		{"size", fmt.Sprintf("%d bytes", len(m.Encoded))},
		{"cannot be read", strings.Join(m.Damage, ", ")},
	}...)
	for _, f := range slices.Concat(m.Facts(s.Settings().Queue), item.Sessions(), item.Diagnostics()) {
		rows = append(rows, [2]string{strings.ToLower(f.Name), f.Value})
	}

	fmt.Fprintf(out, "\nDetails\n")
	cli.WriteFields(out, rows)

	for i, p := range item.Properties() {
		if i == 0 {
			fmt.Fprintf(out, "\nApplication properties\n")
		}
		fmt.Fprintf(out, "  %s = %s\n", p.Name, textfmt.Truncate(p.Value, 300))
	}
}

func enqueuedText(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s (%s ago)", cli.FormatTime(at), cli.CompactAge(at, time.Now()))
}

func writeChanges(out io.Writer, changes []review.Change) {
	for _, c := range changes {
		fmt.Fprintf(out, "  %s\n", cmp.Or(c.Path, "(the whole body)"))
		if c.Kind != "added" {
			fmt.Fprintf(out, "    - %s\n", c.Stored)
		}
		if c.Kind != "removed" {
			fmt.Fprintf(out, "    + %s\n", c.Arrived)
		}
	}
}

func showBody(out io.Writer, item review.Item, limit int) {
	b := queue.BodyOf(item.DeadLetter.Decoded, limit)
	how := ""
	if b.Binary && item.Content != nil {
		// The decompressed body is more useful than a hex dump.
		read := queue.BodyOf(&amqp.Message{Data: [][]byte{item.Content}}, limit)
		b.Text = read.Text
		b.Cut = read.Cut
		how = ", decoded"
	}

	if b.Cut {
		how += ", truncated"
	}

	fmt.Fprintf(out, "\nBody (%s%s)\n", b.Size(), how)
	for line := range strings.Lines(b.Text) {
		fmt.Fprintf(out, "  %s\n", strings.TrimSuffix(line, "\n"))
	}
}

// findingFlags returns the flags of each finding that fits a claim in doubt.
func findingFlags(v review.Verdict) (findings []string) {
	expected := v.ExpectedResults()
	if len(expected) == 0 {
		expected = []pending.ExpectedResult{{}}
	}

	for _, e := range expected {
		call := fmt.Sprintf(" --attempt=%d", v.Attempt)
		if len(expected) > 1 {
			call += " --step=" + textfmt.ShellWord(e.Step)
		}

		outcome := textfmt.ShellWord(cmp.Or(e.Template, "RESULT"))
		findings = append(findings, " --as not-done"+call, " --as done --outcome "+outcome+call)
	}
	return findings
}

// showOffers prints each action with its command line. A diff needs a difference to show.
func (s *Session) showOffers(out io.Writer, item review.Item, offers []review.Offer) {
	sequence := item.DeadLetter.Sequence
	fmt.Fprintf(out, "\nActions\n")
	command := func(action journal.Action, flags string) {
		fmt.Fprintf(out, "      %s\n", s.Suggest("deadletter %s %d%s", action, sequence, flags))
	}
	switch item.Verdict.First() {
	case journal.Wait:
		fmt.Fprintln(out, "  wait, then check again:")
		command("show", "")
	case journal.Compare:
		if len(item.Comparison().Changes) == 0 || item.Incomparable() != "" {
			break
		}

		fmt.Fprintln(out, "  diff: Shows where the message and the stored content differ.")
		command("diff", "")
	case journal.Export:
		fmt.Fprintln(out, "  export: Writes the whole message to a file.")
		command(journal.Export, fmt.Sprintf(" --file dead-letter-%d.jsonl", sequence))
	}

	for _, o := range offers {
		if o.Refused != "" {
			continue
		}

		fmt.Fprintf(out, "  %s: %s\n", o.Action, textfmt.Visible(o.Sentence))
		flags := ` --reason "..."`
		if o.Warning != "" {
			fmt.Fprintf(out, "      Warning: %s\n", textfmt.Visible(o.Warning))
			flags += " --accept-warning"
		}
		if o.Again {
			flags += " --apply-again"
		}
		if o.Action == journal.Edit {
			flags = " --body-file FILE" + flags
		}

		if o.Action != journal.Resolve {
			command(o.Action, flags)
			continue
		}
		for _, finding := range findingFlags(item.Verdict) {
			command(o.Action, finding+flags)
		}
	}

	for _, line := range review.Refusals(offers) {
		fmt.Fprintf(out, "  %s\n", textfmt.Visible(line))
	}
}
