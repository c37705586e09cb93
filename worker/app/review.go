package app

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/erasure"
	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue/amqpbroker"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/deadlettercmd"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// reviewClients holds the clients that the operator commands use for one source.
type reviewClients struct {
	*review.Reviewer
	config   config
	env      *Env
	broker   *amqpbroker.Broker
	store    driver.Store
	pipeline *worker.Pipeline
	sender   worker.Sender
	journal  journal.Store
	outboxes pending.Outboxes

	// newPipeline returns a pipeline that shares these clients but has its own circuit breakers.
	newPipeline func() (*worker.Pipeline, error)
}

// newReview opens the review of one source. Unset settings come from its manifest. It uses the
// worker's pipeline, so both always judge a message alike.
func newReview(ctx context.Context, sys system, cfg config, o deadlettercmd.Options) (*reviewClients, error) {
	for _, location := range o.MovedFrom {
		cfg.Flags += " --moved-from=" + textfmt.ShellWord(location)
	}
	if o.Forwarded {
		cfg.Flags += " --forwarded"
	}

	cfg, err := cfg.withManifest(ctx, o.Forwarded)
	if err != nil {
		return nil, err
	}

	cfg.warnOfInheritance(sys)

	wc := cfg.pipelineConfig()
	r := &reviewClients{config: cfg, sender: wc.Outbox.Sender}
	if r.broker, err = cfg.reviewBroker(o.Forwarded); err != nil {
		return nil, err
	}
	if r.store, err = cfg.openStore(ctx, noopTelemetry()); err != nil {
		return nil, err
	}

	r.env, err = cfg.setUp(ctx, sys, r.store, noopTelemetry())
	if err != nil {
		r.store.Close()
		return nil, err
	}

	r.newPipeline = func() (*worker.Pipeline, error) { return worker.NewPipeline(wc, r.store, r.env.handler) }
	r.pipeline, err = r.newPipeline()
	if err != nil {
		r.close()
		return nil, cli.WithCode(cli.ExitUsage, err)
	}

	s := cfg.reviewSettings(sys, o.Forwarded)
	s.Containers = append([]string{r.store.Location()}, o.MovedFrom...)
	s.ManualClaims = wc.Claim.OnExpired != worker.TakeOver && wc.Claim.Reconciler == nil && !mayReconcile(r.env.handler)

	r.journal = r.store.Journal()
	r.Reviewer = review.NewReviewer(r.broker, r.pipeline, r.journal, s)
	r.Records = r.store
	r.outboxes = pending.Outboxes{
		Log:          r.Log(),
		Store:        r.store,
		Relay:        r.pipeline.Relay,
		Sender:       r.sender,
		Destinations: wc.Outbox.Destinations,
	}

	return r, nil
}

func (c config) reviewBroker(forwarded bool) (*amqpbroker.Broker, error) {
	broker, err := amqpbroker.New(amqpbroker.Options{
		Forwarded:        forwarded,
		ConnectionString: c.Broker.ConnectionString,
		Namespace:        c.Broker.Namespace,
		Credential:       c.Credential,
		Queue:            c.Broker.Queue,
		Dial:             c.dialer(),
	})
	if err != nil {
		return nil, cli.WithCode(cli.ExitUsage, errConnectionString)
	}
	return broker, nil
}

// tracer returns a tracer without a broker.
func (c config) tracer(store driver.Store, s source.Settings) (timeline.Tracer, error) {
	config := c.workerConfig(noopTelemetry()).Admission
	admitter, err := admission.New(config)
	if err != nil {
		return timeline.Tracer{}, cli.WithCode(cli.ExitUsage, err)
	}

	keyless, err := timeline.NewKeyless(config)
	if err != nil {
		return timeline.Tracer{}, err
	}

	t := timeline.Tracer{
		Journal:  store.Journal(),
		Store:    store,
		Admitter: admitter,
		Keyless:  keyless,
		Settings: s,

		PartitionSource: c.Worker.Admission.Partition,
	}

	for _, overlap := range c.history.Overlaps() {
		t.FormerConsumers = append(t.FormerConsumers, overlap.Consumer)
	}

	return t, nil
}

// mayReconcile reports whether a handler, or one of its routes, could settle a claim in doubt.
func mayReconcile(h worker.Handler) bool {
	switch h := h.(type) {
	case worker.Reconciler, *worker.Router:
		return true
	case interface{ Unwrap() worker.Handler }:
		return mayReconcile(h.Unwrap())
	}
	return false
}

func (r *reviewClients) close() {
	r.env.stop()
	r.broker.Close()
	if r.sender != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = r.sender.Close(ctx) // every send has already reported its result
	}
	r.store.Close()
}

func (c config) reviewSettings(sys system, forwarded bool) source.Settings {
	a := c.Worker.Admission
	s := c.program.driver().Review(c.Values)

	s.Scope.Key = a.KeySource.String()
	s.Scope.Partition = a.Partition.String()
	s.Scope.Consumer = a.Consumer
	s.Scope.Namespace = c.Broker.Host()

	s.StoreVariables = c.Place.Variables
	s.Program = c.program.Name
	s.Version = c.program.Version
	s.Claims = c.Worker.Claim.Lease > 0
	s.RawBodies = a.Content == admission.Bytes
	s.ArchiveRetention = c.Review.ArchiveRetention
	s.Owners = c.history.Programs()
	s.Missing = c.Inheritance.Missing
	s.OverlapUntil = c.overlapUntil()
	s.Commands = sys.commands()
	s.Suggest = c.withoutReviewFlags().SuggestFor
	s.Queue = c.Broker.Queue
	s.Lock = c.Worker.LockDuration
	s.RequiresSession = c.Worker.Sessions
	s.NoSessions = c.KnownWithoutSessions(c.history) && !forwarded // those may come from any entity
	s.StopsSessions = c.Worker.StopSessions
	s.Forwarded = forwarded
	s.MaxDeliveries = c.Worker.MaxDeliveryCount
	if c.Review.DuplicateWindow != settings.UnknownWindow {
		s.Duplicates = source.DuplicateDetection{Known: true, Window: c.Review.DuplicateWindow}
	}

	return s
}

// withoutReviewFlags drops the flags that [newReview] has added, which only deadletter commands have.
func (c config) withoutReviewFlags() config {
	c.Flags, _, _ = strings.Cut(strings.TrimSuffix(c.Flags, " --forwarded"), " --moved-from=")
	return c
}

// withReview runs a command with the review of the selected source, and explains its error.
func withReview(
	c *cobra.Command, sys system, o deadlettercmd.Options, run func(context.Context, *reviewClients) error,
) error {
	cfg, err := resolve(sys, c.Flags(), settings.Everything)
	if err != nil {
		return err
	}

	r, err := newReview(c.Context(), sys, cfg, o)
	if err != nil {
		return err
	}
	defer r.close()

	err = run(c.Context(), r)
	if r.Partitioned() {
		fmt.Fprintln(sys.Stderr, "warning:", review.PartitionedWarning)
	}

	if _, coded := cli.CodeOf(err); coded {
		return err
	}

	return r.config.explain(err)
}

// claims returns the source's claims.
func (r *reviewClients) claims() pending.Claims {
	c := pending.Claims{
		Log:       r.Log(),
		Store:     r.store,
		Commits:   r.store.CommitsInDoubt(),
		Apply:     r.pipeline.ResolveClaim,
		End:       r.pipeline.CloseClaim,
		Partition: r.config.Worker.Admission.Partition.ParseValue,
	}
	for _, overlap := range r.config.history.Overlaps() {
		c.FormerConsumers = append(c.FormerConsumers, overlap.Consumer)
	}
	return c
}

// eraser returns the eraser of the review's source.
func (r *reviewClients) eraser() (*erasure.Eraser, error) {
	tracer, err := r.config.tracer(r.store, r.Settings())
	tracer.AnyConsumer = true // as the erasure of a partition
	tracer.Broker = r.broker

	return &erasure.Eraser{
		Log:         r.Log(),
		Store:       r.store.Erasable(),
		Tracer:      tracer,
		Abandon:     r.pipeline.AbandonClaim,
		CommandLine: r.config.Suggest("erase"),
		Migrations:  r.config.migrationGaps(),
		SettingsErr: r.config.manifestErr,
	}, err
}
