package cosmosstore

import (
	"context"
	"encoding/json"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/identity"
)

// This file reads the documents of release 2d238b6 where they differ from the current format.

// markerName is the part name and the type of a separate inbox record in that release.
const markerName = "marker"

// parametersOf returns the fingerprint parameters of a request member under either of their names.
func parametersOf(request map[string]json.RawMessage) json.RawMessage {
	if parameters, ok := request["parameters"]; ok {
		return parameters
	}
	return request["recipe"]
}

// journalTime returns a journal entry's timestamp. Old entries have it only in their content.
func journalTime(at time.Time, content json.RawMessage) time.Time {
	if !at.IsZero() {
		return at
	}
	return timeOf(valueOf[document](content)["at"])
}

// markerIDs returns the id of the message's marker, or nil if it cannot have one. Markers predate
// shared partitions.
func (l lookup) markerIDs() []string {
	if !l.store.opts.ReadMarkers || l.partition != l.documentID {
		return nil
	}
	return []string{identity.PartDocumentID(l.documentID, markerName)}
}

// marker returns the record in the message's marker, or nil if there is none.
func (l lookup) marker(ctx context.Context) (*worker.Record, error) {
	// Most messages have no marker, and the primary confirms that in one request.
	ids := l.markerIDs()
	if ids == nil || l.readBatch(ctx, ids)[0].class == absent {
		return nil, nil
	}

	found, err := l.get(ctx, ids[0])
	if err != nil {
		return nil, err
	}

	// Handlers may now use the name for their own documents, which are parts and not records.
	if stringOf(found.document[storable.MemberType]) != markerName || found.request()["part"] != nil {
		return nil, nil
	}

	return l.recordFrom(ctx, found)
}

// marker returns the marker that precludes this commit, or nil. Reading before the write is not a
// race, because markers are no longer written.
func (cc *commitCall) marker(ctx context.Context) (*worker.Record, error) {
	claimed := cc.commit.Claim != nil && cc.commit.Claim.ETag != "" // checked when the claim was created
	if claimed || cc.plan.records == 0 {
		return nil, nil
	}
	return cc.lookup().marker(ctx)
}
