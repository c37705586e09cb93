package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker/admission"
)

// manifestMaxAge is how long a process may go without noticing a migration.
const manifestMaxAge = 30 * time.Second

// A manifestGuard checks one Config against the manifest. It is safe for concurrent use.
type manifestGuard struct {
	config       Config
	store        ManifestStore // nil without a manifest
	location     string
	locationKind string // "container" or "store", for logs
	// cannotConfirm is true for a writer that has no broker to tell it whether the source exists.
	cannotConfirm bool
	migrating     bool
	view          atomic.Pointer[manifestView]
	conflict      chan error // holds the first mismatch, for watch
	// firstProposed tells watch that this process has proposed the first generation of a source
	// that has destinations.
	firstProposed chan struct{}
	changed       atomic.Bool // the handler has returned changes

	lock             chan struct{} // a cancellable mutex for the fields below
	log              manifest.Log
	verifiedAt       time.Time
	registered       bool
	creatingFirst    bool // it is creating the source's first generation, and has yet to log that
	warnedOfExposure bool
	warnedOfSharing  bool
}

func newManifestGuard(c Config, s Store, a *admission.Admitter) *manifestGuard {
	g := &manifestGuard{config: c, conflict: make(chan error, 1), lock: make(chan struct{}, 1)}
	g.firstProposed = make(chan struct{}, 1)
	g.view.Store(&manifestView{admitter: a})

	if store, ok := s.(ManifestStore); ok {
		g.location = store.Location()
		g.locationKind = "container"
		if _, ok := s.(TxStore); ok {
			g.locationKind = "store"
		}
		if c.Manifest.Source != "" {
			g.store = store
		}
	}

	return g
}

// verify returns an error if the settings conflict with the manifest or it cannot be read.
func (g *manifestGuard) verify(ctx context.Context) error { return g.sync(ctx, false, manifestMaxAge) }

// register is like verify, but also records the settings if they are new. It does so only once, or
// two revisions running side by side would append generations in turn.
func (g *manifestGuard) register(ctx context.Context) error { return g.sync(ctx, true, manifestMaxAge) }

// recordChanges tells the other sources that this one changes documents, unless it has declared
// that. After a failure, the next sync tries again.
func (g *manifestGuard) recordChanges(ctx context.Context) {
	if !g.config.Manifest.Changes && !g.changed.Swap(true) {
		_ = g.sync(ctx, false, 0)
	}
}

// sync reads new entries, unless the last success is more recent than maxAge.
func (g *manifestGuard) sync(ctx context.Context, write bool, maxAge time.Duration) error {
	if g.store == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, g.config.StoreTimeout)
	defer cancel()

	select {
	case g.lock <- struct{}{}:
		defer func() { <-g.lock }()
	case <-ctx.Done():
		return &UnavailableError{Cause: fmt.Errorf("read the consumer manifest: %w", ctx.Err())}
	}

	write = write && !g.registered
	if !write && time.Since(g.verifiedAt) < maxAge {
		return nil
	}

	var err error
	g.log, err = manifest.Update(ctx, g.store, g.log, func(log manifest.Log) (*manifest.Generation, error) {
		return g.nextGeneration(log, write)
	})

	switch {
	case err == nil:
		g.verifiedAt = time.Now()
		g.registered = g.registered || write
		g.report(ctx)
	case errors.Is(err, ErrManifestMismatch), errors.Is(err, manifest.ErrUnreadable):
		select {
		case g.conflict <- err:
		default:
		}
	}

	return err
}

// nextGeneration returns the generation to append. If there is none, it updates the view from log.
func (g *manifestGuard) nextGeneration(log manifest.Log, write bool) (*manifest.Generation, error) {
	next, history := g.proposal(log)
	if err := checkIdentity(history, next); err != nil {
		return nil, err
	}
	if err := checkReservation(log, next); err != nil {
		return nil, err
	}
	if err := checkInherited(g.config, history); err != nil {
		return nil, err
	}
	if write && (len(history) == 0 || !next.Equivalent(history.Last())) {
		g.creatingFirst = g.creatingFirst || len(history) == 0
		if len(history) == 0 && len(g.config.Outbox.Destinations) > 0 {
			select {
			case g.firstProposed <- struct{}{}:
			default:
			}
		}
		return &next, nil
	}

	unrecordedChanges := g.changed.Load() && len(history) > 0 && !history.HasChanges()
	if g.registered && unrecordedChanges {
		return new(history.Last().WithChanges()), nil
	}

	view, err := g.viewOf(next, history)
	if err != nil {
		return nil, err
	}

	view.embeddedRecords = log.MayOverwriteRecords(next)
	view.movedRecords = log.MayHaveMovedRecords(next)
	view.receivers = g.receiversIn(log)
	g.view.Store(view)
	return nil, nil
}

// proposal returns the configured settings as a generation, and the history it would follow.
func (g *manifestGuard) proposal(log manifest.Log) (manifest.Generation, manifest.Log) {
	c := g.config
	next, history := log.Propose(c.Manifest.Source, c.ServerAddress, manifest.IdentityOf(c.Program, c.Admission))
	next.Settings = g.settings(history)
	next.InboxRecords = g.store.InboxRecords()
	// Without separate records, the flag would also say that the source embeds none.
	next.Changes = c.Manifest.Changes || next.InboxRecords && len(history) > 0 && history.Last().Changes
	next.Claims = c.Claim.Lease > 0
	next.Unconfirmed = g.cannotConfirm && !history.Confirmed()
	return next, history
}

// settings returns the settings to record. Only a worker knows how messages are processed: a
// committer or a migration needs no body or hash settings, and may have been given none.
func (g *manifestGuard) settings(history manifest.Log) map[string]string {
	c := g.config
	followsWorker := len(history) > 0 && history.Last().Settings[manifest.ProcessingSetting] != ""

	switch {
	case !g.cannotConfirm && !g.migrating:
		return manifest.WithProcessing(c.Manifest.Settings, processingOf(c, g.store))
	case !g.migrating && followsWorker && len(c.Manifest.Settings) == 0:
		return history.Last().Settings // or commands would conclude that the worker's variables were removed
	}

	return history.KeepProcessing(c.Manifest.Settings)
}

func checkIdentity(history manifest.Log, next manifest.Generation) error {
	if len(history) == 0 || next.Identity == history.Last().Identity {
		return nil
	}

	differences := strings.Join(next.Differences(history.Last().Identity), "; ")
	return &MisconfiguredError{
		Cause: fmt.Errorf("%w of %s: %s", ErrManifestMismatch, next.Source, differences),
		Fix: "A message could be applied twice or lost. Use the recorded settings, or record an intended " +
			`change with "manifest migrate" (in Go, worker.MigrateManifest).`,
	}
}

func checkReservation(log manifest.Log, next manifest.Generation) error {
	owner, reserved := log.Reserver(next)
	if !reserved {
		return nil
	}

	return &MisconfiguredError{
		Cause: fmt.Errorf("%w: the consumer name %q of %s is reserved for %s",
			ErrManifestMismatch, next.Consumer, next.Source, owner),
		Fix: "Each source would drop the other's keys as duplicates. Give a new source its own WORKER_CONSUMER. " +
			"If the other source never existed, or this one already has records under the name, " +
			`run "manifest migrate --share-consumer".`,
	}
}

// watch returns the first conflict with the manifest, or nil when ctx ends. Its reads are how an
// idle process learns of a store outage.
func (g *manifestGuard) watch(ctx context.Context, grace leaseGrace) error {
	for wait := manifestMaxAge; ; {
		select {
		case <-ctx.Done():
			return nil
		case err := <-g.conflict:
			return err
		case <-g.firstProposed:
			// Sources that start together register in any order, and one with sessions takes
			// several seconds. Poll sooner, to learn which of them receive from this one's
			// destinations.
			wait = time.Second
		case <-time.After(wait):
			wait = min(2*wait, manifestMaxAge)
			grace.note(ctx, g.sync(ctx, false, 0)) // conflicts arrive above
		}
	}
}

// warnIfAbsent tells a process that commits messages that nothing guards its settings.
func (g *manifestGuard) warnIfAbsent() {
	if g.store != nil {
		return
	}

	fix := "Set Config.Program for a Worker, or Config.Manifest.Source for a Committer."
	if g.config.Manifest.Source != "" {
		fix = "Use a store that implements ManifestStore. A wrapper must forward its methods."
	}

	g.config.Logger.LogAttrs(context.Background(), slog.LevelWarn,
		"no consumer manifest, so a changed key, consumer or partition would apply messages again",
		slog.String("fix", fix))
}

// report logs what a registered process has learned from the manifest, each fact once.
func (g *manifestGuard) report(ctx context.Context) {
	if !g.registered {
		return
	}

	next, _ := g.proposal(g.log)
	if g.creatingFirst { // a wrong container has no manifest either
		g.creatingFirst = false
		g.config.Logger.LogAttrs(ctx, slog.LevelInfo, "created the first consumer manifest for this source",
			slog.String("queue", next.Source),
			slog.String(g.locationKind, g.location),
			slog.String("fix", "If the source was consumed before, check that this is its "+g.locationKind+"."))
	}

	if e, exposed := g.log.Exposure(next); exposed && !g.warnedOfExposure {
		g.warnedOfExposure = true
		g.config.Logger.LogAttrs(ctx, slog.LevelWarn, "inbox records are inside documents that another source changes",
			slog.String("detail", e.String()),
			slog.String("fix", e.Fix()))
	}

	// The keys of a committer's requests are never those of messages.
	if s, shared := g.log.Sharing(next); shared && !g.cannotConfirm && !g.warnedOfSharing {
		g.warnedOfSharing = true
		g.config.Logger.LogAttrs(ctx, slog.LevelWarn, "two sources share their keys",
			slog.String("detail", s.String()),
			slog.String("fix", s.Fix()))
	}
}
