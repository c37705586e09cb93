package app

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/deadletter"
	"github.com/orderworker/orderworker/internal/terms"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
)

// getTimeout limits reading the stored documents, including retries.
const getTimeout = 30 * time.Second

type getFlags struct {
	key       keyFlags
	output    string
	scanLimit int
}

func newGet(sys system) *cobra.Command {
	f := getFlags{scanLimit: deadletter.DefaultScanLimit}

	c := &cobra.Command{
		Use:   "get KEY",
		Short: "Show what happened to a key, and its [[stored documents]]",
		Args:  cobra.ExactArgs(1),
		Long: `Show what happened to a key, and its [[stored documents]]. Read-only.

The timeline shows whether the message is committed, queued, waiting for a retry, claimed, blocked
in a session, pending in the outbox, dead-lettered or discarded. It names any place that could not
be searched completely. The queues are searched only if Service Bus is configured.

KEY is the MessageId, or the value that WORKER_KEY selects. [[If WORKER_PARTITION is not the key, also
pass --partition-value.]]

Exit codes: 0 a record is stored, 1 the store cannot be read, 2 invalid usage or configuration,
4 nothing is stored (the timeline is still printed).`,
		Example: sys.expandName(
			"  {program} get 1042\n  {program} get 1042 -o json\n  {program} get M42 --partition-value 913"),
		RunE: func(c *cobra.Command, args []string) error {
			cfg, err := resolve(sys, c.Flags(), settings.Lookup)
			if err != nil {
				return err
			}

			cfg, err = cfg.withManifest(c.Context(), true)
			if err != nil {
				return err
			}

			return cfg.get(c.Context(), sys, f, args[0])
		},
	}

	sys.bind(c.Flags(), settings.Everything)
	f.key.bind(c.Flags())
	outputFlag(c, &f.output, "table", "json")
	c.Flags().Var(flagvalue.Int(&f.scanLimit, 0, flagvalue.MaxInt), "scan-limit",
		"messages to peek in each queue; 0 skips the queues")

	return c
}

func (c config) get(ctx context.Context, sys system, f getFlags, value string) error {
	id, err := f.key.documentID(c.Worker.Admission.Consumer, value)
	if err != nil {
		return err
	}

	l := deadletter.Lookup{Value: value, Kind: f.key.Kind, EventSource: f.key.Source, ScanLimit: f.scanLimit}
	if f.key.partition != "" && !c.Place.Unpartitioned {
		l.Partition, err = c.Worker.Admission.Partition.ParseValue(f.key.partition)
		if err != nil {
			return usageErrorf("--partition-value: %w", err)
		}
	}

	readCtx, cancel := context.WithTimeout(ctx, getTimeout)
	defer cancel()

	store, err := c.openStore(readCtx, noopTelemetry())
	if err != nil {
		return err
	}
	defer store.Close()

	inspection, err := store.Inspect(readCtx, l.Partition, id)
	absent := errors.Is(err, worker.ErrNotFound)
	if err != nil && !absent {
		return err
	}

	trace, err := c.trace(ctx, sys, store, l)
	if err != nil {
		return err
	}

	// The trace can find a record elsewhere, for example under a former consumer name.
	if at := trace.Record; absent && at.DocumentID != "" {
		id = at.DocumentID
		absent = false
		if inspection, err = store.Inspect(ctx, at.Partition, id); err != nil {
			return err
		}
	}

	if absent {
		trace.Gaps = append(trace.Gaps, c.migrationGaps()...)
	}

	found := newGetOutput(id, inspection)
	found.Trace = trace

	switch {
	case absent && len(trace.Events) == 0:
		writeGaps(sys.Stderr, trace)
	case f.output == "json":
		err = writeJSON(sys.Stdout, found)
	case absent:
		c.writeTimeline(sys.Stdout, trace)
	default:
		c.writeTimeline(sys.Stdout, trace)
		err = found.table(sys.Stdout, c.program.driver().Terms())
	}

	if err != nil || !absent {
		return err
	}

	return withCode(exitAbsent, c.notStored(id, l, trace))
}

func (c config) trace(
	ctx context.Context, sys system, store driver.Store, l deadletter.Lookup,
) (deadletter.Trace, error) {
	tracer, err := c.tracer(store, c.reviewSettings(sys, false))
	if err != nil {
		return deadletter.Trace{}, err
	}

	if c.Broker.ConnectionString != "" || c.Broker.Namespace != "" {
		broker, err := c.reviewBroker(false)
		if err != nil {
			return deadletter.Trace{}, err
		}
		defer broker.Close()
		tracer.Broker = broker
	} else if queue, _ := c.Given("SERVICEBUS_QUEUE"); queue == "" && c.Broker.Topic == "" {
		tracer.Settings.Queue = "" // the default name is only a guess, so search the whole journal
	}

	return tracer.Trace(ctx, l), nil
}

// migrationGaps describes the former key and partition sources. A migration moves no documents, and
// their former values cannot be derived from the current ones.
func (c config) migrationGaps() []string {
	var gaps []string

	for i := 1; i < len(c.history); i++ {
		before, after := c.history[i-1], c.history[i]
		if before.Key != after.Key || before.Partition != after.Partition {
			gaps = append(gaps, fmt.Sprintf("Until %s, WORKER_KEY was %s and WORKER_PARTITION was %s. "+
				"An older message is stored under those values.", formatTime(after.At), before.Key, before.Partition))
		}
	}

	return gaps
}

func (c config) notStored(id string, l deadletter.Lookup, trace deadletter.Trace) error {
	if len(trace.Status) > 0 {
		return fmt.Errorf("no committed record was found; the status is %s", joinStrings(trace.Status, ", "))
	}

	where := c.Place.Name
	if l.Partition != "" {
		where += ", partition " + deadletter.Visible(l.Partition)
	} else if source := c.Worker.Admission.Partition.String(); source != "key" && !c.Place.Unpartitioned {
		where += ". WORKER_PARTITION is " + source + ": pass its value with --partition-value"
	}

	return fmt.Errorf("nothing is stored for this key: there is no %s %s in %s. WORKER_KEY is %s; "+
		"to search the dead letters for another value:  %s",
		c.fill("[[document]]"), id, where,
		c.Worker.Admission.KeySource, c.suggest("deadletter list --text=%s", deadletter.ShellWord(l.Value)))
}

func (c config) writeTimeline(out io.Writer, trace deadletter.Trace) {
	const row = "%-20s  %-18s  %s\n"

	writeFields(out, [][2]string{{"status", joinStrings(trace.Status, ", ")}})
	fmt.Fprintln(out)

	for _, e := range trace.Events {
		fmt.Fprintf(out, row, formatTime(e.At), e.Stage, deadletter.Visible(e.Detail))

		switch {
		case e.DeadLetter != 0:
			fmt.Fprintf(out, row, "", "", c.suggest("deadletter show %d", e.DeadLetter))
		case e.Stage == deadletter.StageDiscarded && e.Entry.Restorable():
			fmt.Fprintf(out, row, "", "", c.suggest(`deadletter restore %d --reason "..."`, e.Entry.Sequence))
		}
	}

	writeGaps(out, trace)
	fmt.Fprintln(out)
}

func writeGaps(out io.Writer, trace deadletter.Trace) {
	for _, gap := range trace.Gaps {
		fmt.Fprintln(out, "incomplete:", deadletter.Visible(gap))
	}
	if trace.Truncated {
		fmt.Fprintln(out, "Raise --scan-limit to search further.")
	}
}

// getOutput is the output of the get command.
type getOutput struct {
	DocumentID     string                   `json:"documentId"`
	Key            string                   `json:"key,omitempty"`
	Program        string                   `json:"program,omitempty"`
	ProgramVersion string                   `json:"programVersion,omitempty"`
	MessageID      string                   `json:"messageId,omitempty"`
	SequenceNumber int64                    `json:"sequenceNumber,omitempty"`
	EnqueuedAt     time.Time                `json:"enqueuedAt,omitzero"`
	CommittedAt    time.Time                `json:"committedAt,omitzero"`
	Fingerprint    *fingerprint.Fingerprint `json:"fingerprint,omitempty"`
	Outcome        json.RawMessage          `json:"outcome,omitempty"`
	Stale          bool                     `json:"stale,omitempty"`
	Ignored        string                   `json:"ignored,omitempty"`
	Steps          []getStep                `json:"steps,omitempty"`
	Claim          string                   `json:"claim,omitempty"`
	Unknown        string                   `json:"unknown,omitempty"`
	Missing        []string                 `json:"missing,omitempty"`
	Documents      []driver.Document        `json:"documents,omitzero"`
	Body           string                   `json:"body,omitempty"`
	BodyBase64     []byte                   `json:"bodyBase64,omitempty"`
	*driver.Cost
	deadletter.Trace
}

// A getStep is a recorded call of [worker.Once]. One without a result is in doubt.
type getStep struct {
	Name   string          `json:"name"`
	Result json.RawMessage `json:"result,omitempty"`
}

func newGetOutput(id string, i driver.Inspection) getOutput {
	r := i.Record
	s := getOutput{
		DocumentID:     id,
		Key:            r.Key,
		Program:        r.Program,
		ProgramVersion: r.ProgramVersion,
		MessageID:      r.MessageID,
		SequenceNumber: r.SequenceNumber,
		EnqueuedAt:     r.EnqueuedAt,
		CommittedAt:    r.CommittedAt,
		Fingerprint:    r.Fingerprint,
		Outcome:        r.Outcome,
		Stale:          r.Stale,
		Ignored:        r.Ignored,
		Unknown:        r.Unknown,
		Missing:        r.MissingParts,
		Claim:          claimText(r.Claim),
		Documents:      i.Documents,
		Cost:           i.Cost,
	}

	for _, step := range r.Steps {
		if step.Name != "" {
			s.Steps = append(s.Steps, getStep{step.Name, step.Result})
		}
	}

	if utf8.Valid(i.Body) {
		s.Body = string(i.Body)
	} else {
		s.BodyBase64 = i.Body
	}

	return s
}

func (s getOutput) table(out io.Writer, t terms.Terms) error {
	sequence, hash, stale, cost := "", "", "", ""
	if s.SequenceNumber != 0 {
		sequence = strconv.FormatInt(s.SequenceNumber, 10)
	}
	if s.Fingerprint != nil {
		hash = s.Fingerprint.Hash
	}
	if s.Stale {
		stale = "a newer version was already stored; only the inbox record was committed"
	}
	if s.Cost != nil {
		cost = fmt.Sprintf("%d request(s), %.2f request units", s.Calls, s.Charge)
	}

	var steps []string
	for _, step := range s.Steps {
		steps = append(steps, step.Name+": "+cmp.Or(string(step.Result), "in doubt"))
	}

	writeFields(out, [][2]string{
		{t.Fill("[[document id]]"), s.DocumentID},
		{"key", s.Key},
		{"program", strings.TrimSpace(s.Program + " " + s.ProgramVersion)},
		{"message id", s.MessageID},
		{"sequence number", sequence},
		{"enqueued", formatTime(s.EnqueuedAt)},
		{"committed", formatTime(s.CommittedAt)},
		{"hash", hash},
		{"outcome", string(s.Outcome)},
		{"stale", stale},
		{"ignored", s.Ignored},
		{"steps", strings.Join(steps, ", ")},
		{"claim", s.Claim},
		{"unknown format", s.Unknown},
		{"missing", strings.Join(s.Missing, ", ")},
		{"read with", cost},
	})

	if body := s.Body + string(s.BodyBase64); body != "" {
		fmt.Fprintln(out, "\nbody")
		for line := range strings.Lines(deadletter.Indented([]byte(body))) {
			fmt.Fprintln(out, strings.TrimSuffix(line, "\n"))
		}
	}

	for _, d := range s.Documents {
		fmt.Fprintln(out)
		writeFields(out,
			[][2]string{{"document", d.ID}, {"type", d.Type}, {"name", d.Name}, {"modified", formatTime(d.ModifiedAt)}})
		content := d.Content
		if content == nil {
			content = d.Body
		}
		if err := writeIndented(out, content); err != nil {
			return err
		}
	}

	return nil
}

// claimText is the state of a record in progress, or "".
func claimText(c *worker.ClaimRecord) string {
	if c == nil {
		return ""
	}
	state := fmt.Sprintf("in progress, with a lease of %s", c.Lease)
	switch {
	case c.Released:
		state = "released"
	case c.Over:
		state = "expired: its external call may have been made"
	}
	return fmt.Sprintf("attempt %d, since %s, %s", c.Number, formatTime(c.Since), state)
}

// keyFlags qualify the key that is given as an argument.
type keyFlags struct {
	identity.Key
	partition string
}

func (k *keyFlags) bind(flags *pflag.FlagSet) {
	k.Kind = identity.String
	flags.Var(flagvalue.Enum(&k.Kind, identity.Kinds()...), "kind", "kind of the key")
	flags.StringVar(&k.Source, "event-source", "", "source of the event, for a cloudevent")
	flags.StringVar(&k.partition, "partition-value", "",
		"the message's value for WORKER_PARTITION, if that is not the key")
}

// documentID validates a key and returns its document ID.
func (k keyFlags) documentID(consumer, value string) (string, error) {
	if k.Kind == identity.UUID || k.Kind == identity.Binary {
		value = strings.ToLower(value)
	}

	k.Consumer = consumer
	k.Value = value
	if err := k.Validate(); err != nil {
		return "", usageErrorf("invalid key: %w%s", err, map[identity.Kind]string{
			identity.Ulong: ". Use an integer from 0 to 18446744073709551615, without leading zeros",
			identity.UUID: ". Use 32 hexadecimal digits with dashes, such as " +
				"3f2504e0-4f89-41d3-9a0c-0305e82c3301",
			identity.Binary:     ". Use pairs of hexadecimal digits, such as 00ff10",
			identity.Number:     ". Use a decimal integer, such as 17",
			identity.CloudEvent: ". Set its source with --event-source",
		}[k.Kind])
	}

	return k.DocumentID(), nil
}
