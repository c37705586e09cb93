package app

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker"
)

// inheritable selects the settings that the manifest passes on to operator commands: those that
// affect a verdict or a commit without being part of the source's identity.
func inheritable(c *config) []setting {
	return settingsOf(
		"SERVICEBUS_SESSIONS", "WORKER_SESSION_ON_FAILURE", "WORKER_LOCK_DURATION", "WORKER_MAX_DELIVERY_COUNT",
		"WORKER_HASH_", "WORKER_BODY_", "WORKER_LEGACY_BODIES", "WORKER_UNWRAP_STRINGS", "WORKER_CLOUDEVENT_DATA",
		"WORKER_CONTENT", "WORKER_EMPTY_BODIES", "WORKER_ENVELOPE", "WORKER_INBOX_RECORD", "WORKER_READ_MARKERS",
		"WORKER_DESTINATIONS", "WORKER_OUTGOING_IDS", "WORKER_MESSAGE_", "WORKER_REVIEW_WINDOW",
		"WORKER_DUPLICATE_DETECTION_WINDOW", "WORKER_STORE_TIMEOUT", "WORKER_ARCHIVE_RETENTION",
		"WORKER_RETRY_DEFER")(c)
}

func (c config) manifestConfig() worker.ManifestConfig {
	settings := map[string]string{}
	for _, s := range inheritable(&c) {
		if value := c.explicit[s.env]; value != "" && value != cmp.Or(c.program.Defaults[s.env], s.fallback) {
			settings[s.env] = value
		}
	}

	source := c.queue
	if len(c.history) > 0 {
		source = c.history.Last().Source
	}

	return worker.ManifestConfig{Source: source, Settings: settings, PreviousPartitions: c.program.PreviousPartitions}
}

// manifestTimeout leaves time for the first token, which the Azure CLI can take seconds to return.
const manifestTimeout = 15 * time.Second

// readManifest returns the container's manifest. It opens a separate store, because the manifest
// determines the options for the command's main store.
func (c config) readManifest(ctx context.Context) (manifest.Log, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()

	c.store.ManifestOnly = true
	store, err := c.openStore(ctx, noopTelemetry())
	if err != nil {
		return nil, err
	}
	defer store.Close()

	return manifest.Read(ctx, store, nil)
}

// withManifest returns c with its unset settings taken from the manifest, or an error if a setting
// contradicts it. With anySource the configured entity need not be the consumed one, as for a queue
// of forwarded dead letters.
func (c config) withManifest(ctx context.Context, anySource bool) (config, error) {
	log, err := c.readManifest(ctx)
	if errors.Is(err, manifest.ErrUnreadable) {
		return c, err
	}
	if err != nil {
		// Dead letters can be listed during a store outage. Nothing is written unchecked, because
		// the pipeline verifies the manifest before each message.
		c.manifestErr = err
		return c, nil
	}

	var matches []config
	var mismatch error
	for _, g := range c.candidates(log, anySource) {
		inherited, err := c.inherit(log.History(g))
		if err != nil {
			mismatch = errors.Join(mismatch, err)
			continue
		}
		matches = append(matches, inherited)
	}

	if len(matches) == 0 {
		return c, withCode(exitUsage, mismatch)
	}

	first := matches[0].history.Last()
	for _, match := range matches[1:] {
		if other := match.history.Last(); other.Identity != first.Identity {
			return c, usageErrorf("the consumer manifest has different settings for %s and %s. Choose one with "+
				"--consumer, --key and --partition; to list them:  %s",
				first.Source, other.Source, c.suggest("manifest show"))
		}
	}

	return matches[0], nil
}

// candidates returns the current generation of each source that c may refer to.
func (c config) candidates(log manifest.Log, anySource bool) manifest.Log {
	current := log.Current()
	samePath := current.Where(func(g manifest.Generation) bool { return g.Source == manifest.Source(c.queue) })
	exact := samePath.Where(func(g manifest.Generation) bool { return g.Namespace == manifest.Host(c.brokerHost()) })

	// A key can be looked up by consumer name alone, while the queue is left at its default.
	consumer, given := c.explicit["WORKER_CONSUMER"]
	named := func(g manifest.Generation) bool { return given && g.Consumer == consumer }
	byConsumer := current.Where(named)

	switch {
	case anySource && len(byConsumer) > 0 && !slices.ContainsFunc(exact, named):
		return byConsumer
	case len(exact) > 0:
		return exact
	case len(samePath) > 0 || !anySource || c.subscription != "":
		return samePath
	}

	return current.Where(func(g manifest.Generation) bool { return g.Program == c.program.Name })
}

// inherit applies the current generation of one source to the settings that were not given.
func (c config) inherit(history manifest.Log) (config, error) {
	current := history.Last()
	c.history = history

	recorded := map[string]string{}
	for _, s := range inheritable(&c) {
		recorded[s.env] = current.Settings[s.env]
	}

	recorded["WORKER_KEY"] = current.Key
	recorded["WORKER_PARTITION"] = current.Partition
	recorded["WORKER_ENVELOPE"] = cmp.Or(current.Envelope, recorded["WORKER_ENVELOPE"])
	if current.CloudEventData {
		recorded["WORKER_CLOUDEVENT_DATA"] = "true"
	}

	// The hash settings exclude each other, so giving one overrides all.
	isHash := func(name string) bool { return strings.HasPrefix(name, "WORKER_HASH_") }
	ownHash := slices.ContainsFunc(slices.Collect(maps.Keys(c.explicit)), isHash)

	// List settings accumulate, so the program's defaults must make way for recorded ones.
	if !ownHash && recorded["WORKER_HASH_IGNORE"]+recorded["WORKER_HASH_ONLY"] != "" {
		c.worker.Admission.Ignore = nil
		c.worker.Admission.Only = nil
	}

	for _, s := range c.settings() {
		if _, given := c.explicit[s.env]; given || recorded[s.env] == "" || ownHash && isHash(s.env) {
			continue
		}
		if err := s.apply(recorded[s.env]); err != nil {
			return c, fmt.Errorf("cannot use %s from the consumer manifest of %s, written by %s: %w",
				s.env, current.Source, current.Program, err)
		}
	}

	if _, given := c.explicit["WORKER_CONSUMER"]; !given {
		c.worker.Admission.Consumer = current.Consumer
	}

	c.needsInboxRecords = c.needsInboxRecords || current.InboxRecords
	c.addDeclaredDestinations()

	// Another program may still read: the review attributes every message to the owner.
	here := current
	here.Identity = manifest.IdentityOf(current.Program, c.worker.Admission)
	here = here.Following(current)
	if differences := here.Differences(current.Identity); len(differences) > 0 {
		return c, fmt.Errorf("%w of %s: %s. Unset the setting to use the recorded value, or record an intended "+
			`change with "manifest migrate"`, worker.ErrManifestMismatch,
			current.Source, strings.Join(differences, "; "))
	}

	c.worker.Admission.Consumer = here.Consumer
	return c, nil
}

// overlapUntil returns the end of the latest overlap, or zero if the source was never migrated.
func (c config) overlapUntil() (until time.Time) {
	for _, g := range c.history {
		if g.OverlapUntil.After(until) {
			until = g.OverlapUntil
		}
	}
	return until
}

// warnUnverified warns, and returns true, if no manifest confirms the settings.
func (c config) warnUnverified(sys system) bool {
	if len(c.history) > 0 {
		return false
	}
	if c.manifestErr != nil {
		fmt.Fprintf(sys.Stderr, "warning: cannot read the consumer manifest, so no settings are inherited: %v\n",
			c.manifestErr)
		return true
	}

	a := c.worker.Admission
	fmt.Fprintf(sys.Stderr, "warning: container %s/%s has no consumer manifest for %s. Unless the worker is %s "+
		"with this container, key %s, partition %s and consumer %q, a message may be applied twice or lost.\n",
		c.store.Database, c.store.Container, c.queue, c.program.Name, a.KeySource, a.Partition, a.Consumer)
	return true
}

// confirmUnverified precedes a write. Without a manifest it asks on a terminal and warns otherwise.
func (c config) confirmUnverified(sys system, interactive bool) error {
	if !c.warnUnverified(sys) || !interactive {
		return nil
	}

	fmt.Fprint(sys.Stderr, "Continue with these settings? [y/N] ")
	reply, _ := bufio.NewReader(sys.Stdin).ReadString('\n') // end of input means no
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(reply))) {
		return errors.New("cancelled; nothing was changed")
	}

	return nil
}

// usageIfMismatch gives a conflict with the manifest the exit code of a configuration error.
func usageIfMismatch(err error) error {
	if errors.Is(err, worker.ErrManifestMismatch) {
		return withCode(exitUsage, err)
	}
	return err
}
