package supportcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orderworker/orderworker/internal/indoubt"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
	"github.com/orderworker/orderworker/worker/reason"
)

// shownResult is how many characters of a step's result the table shows.
const shownResult = 200

// NewClaims returns the claims command.
func NewClaims(h Host) *cobra.Command {
	c := cli.NewParent("claims", "List, resolve and close claims, such as those of requests")
	c.Long = `List, resolve and close claims, such as those of requests.

A claim is in doubt if its attempt may have called another system without recording the result. It
is unfinished if its calls were made, and nothing is about to commit it. The claim of a queue message
counts as unfinished after an idle day, since its dead letter may be gone. A request has no dead
letter, so its claim is resolved or closed here, by key. For a dead letter, prefer deadletter
resolve, which also continues the handler. A key whose handler committed with a call in doubt is
listed and resolved here too. Unset settings come from the consumer manifest.`

	h.BindSettings(c.PersistentFlags())
	cli.AddSection(c, "Commands", newClaimsList(h), newClaimsResolve(h), newClaimsClose(h))
	return c
}

// claimJSON is the JSON output for one claim.
type claimJSON struct {
	DocumentID string        `json:"documentId"`
	Partition  string        `json:"partition"`
	Key        string        `json:"key"`
	Caller     string        `json:"caller,omitempty"`
	Operation  string        `json:"operation,omitempty"`
	Attempt    int           `json:"attempt"`
	Since      time.Time     `json:"since"`
	Steps      []pendingJSON `json:"pendingSteps"`
	Done       []doneJSON    `json:"doneSteps"`
	// State is in-doubt, committed-in-doubt, unfinished or ended.
	State string `json:"state"`
}

// doneJSON is a step with a result.
type doneJSON struct {
	pendingJSON

	Result json.RawMessage `json:"result"`
}

// pendingJSON is a step in doubt.
type pendingJSON struct {
	Name           string `json:"name"`
	IdempotencyKey string `json:"idempotencyKey"` // empty if it is not known
}

func newClaimJSON(c pending.Claim) claimJSON {
	j := claimJSON{
		DocumentID: c.DocumentID,
		Partition:  c.Partition,
		Key:        c.Key.Value,
		Caller:     c.Caller(),
		Operation:  c.Lineage.Operation,
		Attempt:    c.AttemptNumber(),
		Since:      c.Since(),
		Steps:      []pendingJSON{},
		Done:       doneSteps(c),
		State:      claimState(c),
	}
	for _, name := range c.PendingSteps() {
		j.Steps = append(j.Steps, pendingJSON{name, c.IdempotencyKey(name)})
	}
	return j
}

func doneSteps(c pending.Claim) []doneJSON {
	done := []doneJSON{}
	for _, s := range c.Steps {
		if s.Result != nil {
			done = append(done, doneJSON{pendingJSON{s.Name, c.IdempotencyKey(s.Name)}, s.Result})
		}
	}
	return done
}

func claimState(c pending.Claim) string {
	switch {
	case c.CommittedInDoubt():
		return "committed-in-doubt"
	case c.Resolvable():
		return "in-doubt"
	case c.Unfinished():
		return "unfinished"
	}
	return "ended"
}

func newClaimsList(h Host) *cobra.Command {
	var output string
	var everything bool
	limit := 100
	c := &cobra.Command{
		Use:   "list",
		Short: "List claims that are in doubt or unfinished, oldest first",
		Long: `List claims that are in doubt or unfinished, oldest first, each with its steps and the command
that resolves or closes it. Committed keys with a call in doubt follow them; a warning says if the
store needs an index to find them all. Read-only. JSON output adds the idempotency keys, which another
system knows only if the handler sends them.

The list needs permission to query, and the store's current indexes. A claim that it misses can
still be resolved or closed with --partition-value. To find a committed key that it misses, look for
the event call_in_doubt in the worker's log.

Exit codes: 0 success (also for an empty list), 1 the list is incomplete, 2 invalid settings or
arguments.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				list := s.Claims.List
				if everything {
					list = s.Claims.ListAll
				}

				found, err := list(ctx, limit)
				if errors.Is(err, indoubt.ErrUnindexed) {
					fmt.Fprintln(h.Stderr, "warning:", err)
					err = nil
				}
				if err != nil {
					err = fmt.Errorf("the list of claims is incomplete: %w", err)
				}

				switch {
				case err != nil && len(found) == 0:
					return err
				case output != "json":
					s.writeClaims(h.Stdout, found)
					writeLimitNote(h.Stdout, len(found), limit)
					return err
				}

				all := make([]claimJSON, len(found))
				for i, claim := range found {
					all[i] = newClaimJSON(claim)
				}
				return errors.Join(cli.WriteJSON(h.Stdout, all), err)
			})
		},
	}

	c.Flags().Var(flagvalue.Int(&limit, 1, flagvalue.MaxInt), "limit", "maximum number of claims to list")
	c.Flags().BoolVar(&everything, "all", false,
		"also list ended claims that wait for a retry, have a dead letter or were rejected by the handler")
	cli.OutputFlag(c, &output, "table", "json")
	return c
}

func (s *Session) writeClaims(out io.Writer, claims []pending.Claim) {
	if len(claims) == 0 {
		fmt.Fprintln(out, "No claim is in doubt or unfinished.")
	}

	for i, c := range claims {
		if i > 0 {
			fmt.Fprintln(out)
		}

		cli.WriteFields(out, claimFields(c))
		fmt.Fprintln(out, s.ClaimCommand(c))
	}

	if slices.ContainsFunc(claims, pending.Claim.Resolvable) {
		fmt.Fprintf(out, "\n%s\n", pending.CheckAdvice)
	}
	if slices.ContainsFunc(claims, pending.Claim.InDoubt) {
		fmt.Fprintln(out, pending.NoProof)
	}
	if slices.ContainsFunc(claims, pending.Claim.CommittedInDoubt) {
		fmt.Fprintf(out, "\n%s\n", pending.CommitAdvice)
	}
	if slices.ContainsFunc(claims, pending.Claim.FailedRequest) {
		fmt.Fprintf(out, "\n%s\n", pending.RejectionAdvice)
	}
}

// claimFields leaves the idempotency keys to the JSON output, since a handler may never send them.
func claimFields(c pending.Claim) [][2]string {
	fields := [][2]string{{"claim", c.Name()}}
	if c.CommittedInDoubt() {
		fields = append(fields, [2]string{"committed", cli.FormatTime(c.CommittedAt)})
	}
	if c.Resolvable() {
		fields = append(fields, [2]string{"in doubt", c.CallInDoubt()})
	} else {
		fields = append(fields,
			[2]string{claimState(c), c.Standing()},
			[2]string{"attempt", fmt.Sprintf("%d, at %s", c.Claim.Number, cli.FormatTime(c.Claim.Since))})
	}

	fields = append(fields, [2]string{"operation", c.Lineage.Operation})
	for _, e := range c.ExpectedResults() {
		if e.Template != "" {
			fields = append(fields, [2]string{"if done", e.Step + " needs the outcome " + e.Template})
		}
	}
	for _, step := range doneSteps(c) {
		result := textfmt.Truncate(string(step.Result), shownResult)
		fields = append(fields, [2]string{"done", step.Name + ", result " + result})
	}
	return fields
}

type resolveFlags struct {
	query   pending.ClaimQuery
	by      review.Command
	attempt int

	found, outcome, step string
}

func newClaimsResolve(h Host) *cobra.Command {
	var f resolveFlags
	c := &cobra.Command{
		Use:   "resolve KEY",
		Short: "Record whether the external call of a claim in doubt succeeded",
		Long: `Record whether the external call of a claim in doubt succeeded. KEY is a request's key with
--caller, an ID from the list, or a MessageId.

Look for the call in the other system first; claims list gives its step, time and partition. Finding
nothing is no proof that it had no effect.

--as not-done lets the next attempt make the call. --as done records --outcome as the result of the
worker.Once step, and the next attempt continues the handler with it. Without a step, it commits
the key with --outcome as the response, and no other data. The handler does not run here, because
the body is not stored. The finding is journalled; see deadletter log.

An outcome that does not fit the step's result type is refused; claims list prints the expected
shape. Members that you omit are zero or false.

If the key is committed, the finding only ends its listing, and needs no --outcome. The commit and the
response to repeats stay as they are. Any compensation, such as a refund, is yours to make.

Exit codes: 0 success, 1 refused or failed, 2 invalid settings or arguments, 4 the key has no claim.`,
		Example: h.ExpandName(`  {program} claims resolve 7f3c --caller web --attempt 1 --as not-done --reason "no charge"
  {program} claims resolve 7f3c --caller web --attempt 1 --as done --outcome ch_1 --reason "charged"`),
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			f.query.Value = args[0]
			if err := f.parse(h); err != nil {
				return err
			}
			return h.WithSession(c, func(ctx context.Context, s *Session) error {
				return f.act(ctx, h, s, func(claim pending.Claim) (string, error) {
					if err := f.parseFinding(claim); err != nil {
						return "", err
					}
					return s.Claims.Resolve(ctx, claim, f.by.Choice.Resolution, f.by.Author())
				})
			})
		},
	}

	flags := c.Flags()
	f.bind(flags)
	flags.StringVar(&f.found, "as", "", "whether the external call succeeded: done or not-done")
	flags.StringVar(&f.outcome, "outcome", "", "with --as done, the call's result as text or JSON")
	flags.StringVar(&f.step, "step", "", "the worker.Once step that you checked; needed if another could be meant")
	return c
}

// bind adds the flags that select a claim and identify the operator.
func (f *resolveFlags) bind(flags *pflag.FlagSet) {
	flags.StringVar(&f.query.Caller, "caller", "", "the caller of the request whose key is KEY")
	flags.StringVar(&f.query.Partition, "partition-value", "",
		"the value for WORKER_PARTITION; without it, the claims are searched")
	cli.BindAttempt(flags, &f.attempt)
	cli.BindAuditFlags(flags, &f.by)
}

func (f *resolveFlags) parse(h Host) error {
	switch {
	case f.query.Value == "":
		return cli.UsageErrorf("KEY is empty")
	case f.found == "":
		return cli.UsageErrorf("--as is missing. Use done if the external call succeeded, or not-done")
	}

	// Until the key is found, it may be a committed one, which needs the least.
	if err := f.parseFinding(pending.Claim{}); err != nil {
		return err
	}
	return h.SetActor(&f.by, true)
}

func (f *resolveFlags) parseFinding(claim pending.Claim) (err error) {
	f.by.Choice.Resolution, err = pending.ParseResolution(f.found, claim.DefaultOutcome(f.found, f.outcome))
	if err != nil {
		return cli.UsageErrorf("--as, --outcome: %w", err)
	}

	f.by.Choice.Resolution.Step = f.step
	f.by.Choice.Resolution.Attempt = f.attempt
	return nil
}

// act finds the claim, and prints what store has done with it.
func (f *resolveFlags) act(
	ctx context.Context,
	h Host,
	s *Session,
	store func(pending.Claim) (string, error),
) error {
	claim, err := s.Claims.Find(ctx, f.query)
	switch {
	case errors.Is(err, worker.ErrNotFound):
		sought := source.Location{Partition: f.query.Partition, DocumentID: f.query.Value}
		return cli.WithCode(cli.ExitAbsent, fmt.Errorf("%s has no claim. For a request, give --caller. For a committed "+
			"key that is not listed, give --partition-value. See %s",
			textfmt.Visible(sought.String()), s.Suggest("claims list")))
	case errors.Is(err, pending.ErrAmbiguousClaim):
		return cli.UsageErrorf("%w, with --partition-value", err)
	case err != nil:
		return err
	}

	next, err := store(claim)
	if next != "" {
		fmt.Fprintf(h.Stdout, "%s: %s\n", textfmt.Visible(claim.Name()), next)
	}
	if refusal, ok := errors.AsType[*reason.Refusal](err); ok {
		return errors.New(textfmt.Visible(refusal.Detail))
	}
	return err
}
