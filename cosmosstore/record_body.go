package cosmosstore

import (
	"encoding/json"
	"slices"

	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
)

// Members of the request member of a separate inbox record, with [Options.KeepBodies]. The body is
// one string in base64, so Cosmos DB can neither round its numbers nor index its members.
const (
	memberBody         = "body"
	memberBodyTooLarge = "bodyTooLarge"
)

// maxKeptBody is the message size limit of the Standard tier of Service Bus.
const maxKeptBody = 256 << 10

// withBody returns p with the body in its separate inbox record, or else with a note that it is too
// large. It is the last step of planning, so the body takes only the room that is left.
func (p plan) withBody(body []byte, omit bool) plan {
	if p.records == 0 || p.operations[0].name != storable.PartInboxRecord {
		return p
	}

	if len(body) <= maxKeptBody && !omit {
		kept := p.withRecordMember(memberBody, encoded(append([]byte{}, body...))) // nil would be null
		if kept.checkBounds(true) == nil {
			kept.keepsBody = true
			return kept
		}
	}

	if noted := p.withRecordMember(memberBodyTooLarge, encoded(true)); noted.checkBounds(true) == nil {
		return noted
	}
	return p
}

func (p plan) withRecordMember(name string, value json.RawMessage) plan {
	d := valueOf[document](p.operations[0].body)
	request := document(d.request())
	request[name] = value
	d[storable.MemberRequest] = request.encodeLike(d[storable.MemberRequest])

	p.operations = slices.Clone(p.operations)
	p.operations[0].body = d.encode()
	return p
}

// planBody keeps the body if the options ask for it. A claim has none, because every renewal would
// write it again.
func (cc *commitCall) planBody() {
	if cc.store.opts.KeepBodies && cc.state != stateClaimed {
		cc.plan = cc.plan.withBody(cc.commit.Body, cc.omitBody)
	}
}

// bodyMayBeAtFault reports whether the last write might fit without the kept body, as when a proxy
// has a lower limit than the service.
func (cc *commitCall) bodyMayBeAtFault() bool {
	return cc.plan.keepsBody && (cc.last.class == tooLarge || cc.last.class == partitionFull)
}

// decodeBody sets what a request member says about the message's body.
func decodeBody(r *worker.Record, request map[string]json.RawMessage) {
	r.Body = valueOf[[]byte](request[memberBody])
	r.BodyTooLarge = string(request[memberBodyTooLarge]) == "true"
}
