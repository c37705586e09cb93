package worker

import (
	"fmt"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker/admission"
)

// A manifestView is the manifest data that the pipeline needs per message. It is immutable.
type manifestView struct {
	admitter *admission.Admitter
	overlaps []overlap
	programs []string // every name the source's program has had; empty without a manifest

	// embeddedRecords is as in [Commit]. movedRecords is true if a delete may have moved one of
	// this source's records to where its commits do not collide with it.
	embeddedRecords bool
	movedRecords    bool
	// separated covers the messages that may repeat one whose record is only embedded.
	separated overlap
	// receivers holds the sources that consume each destination.
	receivers map[string][]knownReceiver
}

// An overlap locates records under replaced settings, for messages enqueued up to until.
type overlap struct {
	admitter   *admission.Admitter
	refinement *refinement
	err        error     // why admitter could not be built
	since      time.Time // the migration
	until      time.Time
}

// covers goes by enqueue time, so a backlog or a dead letter stays protected however late it is
// processed or resubmitted.
func (o overlap) covers(m *azservicebus.ReceivedMessage) bool {
	if first, ok := m.ApplicationProperties[manifest.PropertyFirstEnqueuedAt].(time.Time); ok && !first.After(o.until) {
		return true
	}
	if m.EnqueuedTime == nil {
		return o.err == nil
	}
	return !m.EnqueuedTime.After(o.until)
}

func (g *manifestGuard) viewOf(current manifest.Generation, history manifest.Log) (*manifestView, error) {
	admitter, key, err := g.admitterFor(current.Identity)
	if err != nil {
		return nil, err
	}

	view := &manifestView{admitter: admitter, programs: history.Programs()}
	if at := history.SeparatedAt(); !at.IsZero() {
		view.separated.until = at.Add(manifest.DefaultOverlap)
	}

	for _, o := range history.Overlaps() {
		previous, formerKey, err := g.admitterFor(o.Identity)
		if err != nil && time.Now().Before(o.Until) {
			return nil, &MisconfiguredError{
				Cause: fmt.Errorf("%w: the previous settings apply until %s, but %w",
					ErrManifestMismatch, o.Until.Format(time.RFC3339), err),
				Fix: "Keep a replaced partition function in PreviousPartitions until then.",
			}
		}

		view.overlaps = append(view.overlaps, overlap{
			admitter:   previous,
			refinement: newRefinement(formerKey, key),
			err:        err,
			since:      o.Since,
			until:      o.Until,
		})
	}

	return view, nil
}

func (g *manifestGuard) admitterFor(i manifest.Identity) (*admission.Admitter, admission.KeySource, error) {
	c, err := i.Apply(g.config.Admission, g.config.Manifest.PreviousPartitions)
	if err != nil {
		return nil, admission.KeySource{}, err
	}

	a, err := admission.New(c)
	return a, c.KeySource, err
}

// admitter returns the admitter for new records, which spells the consumer as the manifest does.
func (g *manifestGuard) admitter() *admission.Admitter { return g.view.Load().admitter }

// mayRepeatEmbedded reports whether m may have been committed before separate inbox records were
// turned on. Neither a claim nor a commit without documents would collide with its record.
func (g *manifestGuard) mayRepeatEmbedded(m *azservicebus.ReceivedMessage) bool {
	o := g.view.Load().separated
	return !o.until.IsZero() && o.covers(m)
}

func (g *manifestGuard) earlierLocations(m *azservicebus.ReceivedMessage) []earlierLocation {
	var locations []earlierLocation
	for _, o := range g.view.Load().overlaps {
		if !o.covers(m) {
			continue
		}
		if o.err != nil {
			locations = append(locations, earlierLocation{err: o.err})
			continue
		}

		// A message that the replaced settings reject was never stored under them.
		key, partition, refusal := o.admitter.Key(m)
		if refusal == nil {
			locations = append(locations, earlierLocation{location: location{key, partition}, refinement: o.refinement})
		}
	}

	return locations
}

// foreign reports whether a record was committed by a program that never consumed this source.
// Completing a message as its duplicate would lose this program's effects.
func (g *manifestGuard) foreign(r *Record) bool {
	programs := g.view.Load().programs
	return r != nil && r.Program != "" && len(programs) > 0 && !slices.Contains(programs, r.Program)
}
