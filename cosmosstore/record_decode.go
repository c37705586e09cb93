package cosmosstore

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// content returns the handler's content with exact numbers, or nil.
func (d document) content() []byte {
	kind := stringOf(d[storable.MemberType])
	content := d[kind]
	switch {
	case kind == "" || len(content) == 0 || content[0] != '{':
		return nil
	case valueOf[document](d[storable.MemberExact])[exactBase] != nil:
		return valueOf[document](d.restored(d.encode()))[kind]
	}
	return d.restored(content)
}

// restored restores the exact numbers that Cosmos DB rounded in part of a document. Values that
// have since been changed are left alone.
func (d document) restored(content []byte) []byte {
	var exact []fingerprint.Exact
	for path, text := range valueOf[map[string]string](d[storable.MemberExact]) {
		exact = append(exact, fingerprint.Exact{Path: path, Text: text})
	}
	restored, err := fingerprint.Restore(content, exact)
	if err != nil {
		return content
	}
	return restored
}

// request returns the request member, or nil.
func (d document) request() map[string]json.RawMessage {
	return valueOf[map[string]json.RawMessage](d[storable.MemberRequest])
}

// attempt returns the ID of the attempt that wrote the document, or "" if it has none.
func (d document) attempt() string { return stringOf(d.request()["attempt"]) }

func (d document) etag() string { return stringOf(d["_etag"]) }

// modifiedAt returns the time of the last write, to the second.
func (d document) modifiedAt() time.Time {
	if ts := integerOf(d["_ts"]); ts > 0 {
		return time.Unix(ts, 0).UTC()
	}
	return time.Time{}
}

// record decodes the document's inbox record. Any program may have written it, so missing or
// mistyped members are left empty for the judgement to interpret. now is the service time, or zero
// if unknown.
func (d document) record(now time.Time) worker.Record {
	req := d.request()
	r := worker.Record{
		DocumentID:     stringOf(d[storable.MemberID]),
		Type:           stringOf(d[storable.MemberType]),
		Content:        d.content(),
		Unknown:        unknownFormat(req),
		Key:            stringOf(req["key"]),
		Attempt:        stringOf(req["attempt"]),
		MessageID:      stringOf(req["messageId"]),
		Program:        stringOf(req["program"]),
		ProgramVersion: stringOf(req["programVersion"]),
		Fingerprint:    fingerprintOf(req["hash"], parametersOf(req)),
		SequenceNumber: integerOf(req["sequenceNumber"]),
		EnqueuedAt:     timeOf(req["enqueuedAt"]),
		CommittedAt:    timeOf(req["committedAt"]),
		Stale:          stringOf(req[memberState]) == stateStale,
		Outcome:        outcomeIn(req),
		Ignored:        stringOf(req["ignored"]),
		Outbox:         string(req["outbox"]) == "true",
		ReusableKey:    string(req["reusableKey"]) == "true",
		Erased:         string(req["erased"]) == "true",
		ErasedStatus:   valueOf[int](req["erasedStatus"]),
		Route:          valueOf[map[string]string](req["route"]),
		SessionID:      stringOf(req["sessionId"]),
		Lineage:        valueOf[worker.Lineage](req["lineage"]),
		Steps:          decodeSteps(valueOf[[]stepMember](req["steps"])),
		Parts:          valueOf[[]string](req["parts"]),
	}

	if stringOf(req[memberState]) == stateClaimed {
		r.Claim = d.claim(req, now)
		r.CommittedAt = time.Time{}
		r.Steps = decodeSteps(valueOf[claimMember](req[memberClaim]).Steps)
		return r
	}
	if r.CommittedAt.IsZero() {
		r.CommittedAt = d.modifiedAt()
	}

	return r
}

// outcomeIn returns the outcome in a request member, or nil.
func outcomeIn(req document) json.RawMessage {
	if exact := stringOf(req["outcomeText"]); exact != "" {
		return json.RawMessage(exact)
	}
	return req["outcome"]
}

// fingerprintOf requires both an intact hash and its parameters. A hash from an unknown algorithm
// cannot be validated; the judgement fails on its parameters.
func fingerprintOf(hash, parameters json.RawMessage) *fingerprint.Fingerprint {
	f := fingerprint.Fingerprint{Hash: stringOf(hash), Parameters: valueOf[fingerprint.Parameters](parameters)}
	if f.Hash == "" || f.Parameters.Version == 0 ||
		f.Parameters.Algorithm == fingerprint.SHA256 && !fingerprint.ValidHash(f.Hash) {
		return nil
	}
	return &f
}

// integerOf decodes an integer from a JSON number or string.
func integerOf(raw json.RawMessage) int64 {
	text := stringOf(raw)
	if text == "" {
		text = string(raw)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func timeOf(raw json.RawMessage) time.Time {
	t, err := time.Parse(time.RFC3339Nano, stringOf(raw))
	if err != nil {
		return time.Time{}
	}
	return t.UTC()
}
