package app

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

// manifestTimeout leaves time for the first token, which the Azure CLI can take seconds to return.
const manifestTimeout = 15 * time.Second

// readManifest returns the store's manifest. It opens a separate store, because the manifest
// determines the options for the command's main store.
func (c config) readManifest(ctx context.Context) (manifest.Log, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()

	o := c.openOptions(noopTelemetry())
	o.ManifestOnly = true
	store, err := c.openStoreWith(ctx, o)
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
		match := c
		match.history = log.History(g)
		match.Values, err = c.Inherit(match.history)
		if err != nil {
			mismatch = errors.Join(mismatch, err)
			continue
		}
		matches = append(matches, match)
	}

	if len(matches) == 0 {
		return c, cli.WithCode(cli.ExitUsage, mismatch)
	}

	first := matches[0].history.Last()
	for _, match := range matches[1:] {
		if other := match.history.Last(); other.Identity != first.Identity {
			return c, cli.UsageErrorf("the consumer manifest has different settings for %s and %s. Choose one with "+
				"--consumer, --key and --partition; to list them:  %s",
				first.Source, other.Source, c.Suggest("manifest show"))
		}
	}

	return matches[0], nil
}

// candidates returns the current generation of each source that c may refer to.
func (c config) candidates(log manifest.Log, anySource bool) manifest.Log {
	current := log.Current()
	samePath := current.Where(func(g manifest.Generation) bool { return g.Source == manifest.Source(c.Broker.Queue) })
	exact := samePath.Where(func(g manifest.Generation) bool { return g.Namespace == manifest.Host(c.Broker.Host()) })

	// A key can be looked up by consumer name alone, while the queue is left at its default.
	consumer, given := c.Given("WORKER_CONSUMER")
	named := func(g manifest.Generation) bool { return given && g.Consumer == consumer }
	byConsumer := current.Where(named)

	switch {
	case anySource && len(byConsumer) > 0 && !slices.ContainsFunc(exact, named):
		return byConsumer
	case len(exact) > 0:
		return exact
	case len(samePath) > 0 || !anySource || c.Broker.Subscription != "":
		return samePath
	}

	return current.Where(func(g manifest.Generation) bool { return g.Program == c.program.Name })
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

// pipelineConfig returns the configuration of a command's pipeline, which refuses messages once the
// worker has other body or hash settings than the command has inherited.
func (c config) pipelineConfig() worker.Config {
	w := c.workerConfig(noopTelemetry())
	inherited := c.history.LastProcessing().Settings[manifest.ProcessingSetting]
	w.Manifest.Settings = manifest.WithSetting(w.Manifest.Settings, manifest.InheritedSetting, inherited)
	return w
}

// warnOfInheritance says where the command may lack the worker's settings, or has others.
func (c config) warnOfInheritance(sys system) {
	if c.Inheritance.Missing != "" {
		fmt.Fprintln(sys.Stderr, "warning:", textfmt.Visible(c.Inheritance.Missing))
	}
	for _, difference := range c.Inheritance.Differences {
		fmt.Fprintln(sys.Stderr, textfmt.Visible(difference))
	}
	if c.Inheritance.Outdated {
		fmt.Fprintf(sys.Stderr, "warning: the body and hash settings are those that the worker of %s recorded at %s. "+
			"An earlier release, a request or a migration has since added a generation without them. "+
			"If the worker's settings have changed, pass them as flags.\n",
			c.history.Last().Source, cli.FormatTime(c.history.LastProcessing().At))
	}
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

	a := c.Worker.Admission
	fmt.Fprintf(sys.Stderr, "warning: %s %s has no consumer manifest for %s. Unless the "+
		"worker is %s with this %s, key %s, partition %s and consumer %q, "+
		"a message may be applied twice or lost.\n",
		c.Place.Noun, c.Place.Name, c.Broker.Queue, c.program.Name, c.Place.Noun, a.KeySource, a.Partition, a.Consumer)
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
		return cli.WithCode(cli.ExitUsage, err)
	}
	return err
}
