package cosmosdb

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// Checkpoint captures the databases, containers, throughput and current documents at one instant, for
// [Account.Restore]. It also works on a closed account.
func (a *Account) Checkpoint() json.Marshaler {
	a.mu.Lock()
	defer a.mu.Unlock()

	now := time.Now()
	s := &savedAccount{ETags: a.etags, RIDs: a.rids}
	for _, d := range a.databases {
		saved := savedDatabase{savedResource: saveResource(d.number, d.props, d.offer)}
		for _, c := range d.containers {
			saved.Containers = append(saved.Containers, c.save(now))
		}
		s.Databases = append(s.Databases, saved)
	}
	return s
}

// savedAccount and the types below are a stored format: devenv's state files contain them. JSON
// from clients is kept as bytes, so that no encoder changes or rejects it.
type savedAccount struct {
	ETags     int64           `json:"etags"`
	RIDs      int64           `json:"rids"`
	Databases []savedDatabase `json:"databases"`
}

type savedResource struct {
	Number     int64  `json:"number"`
	Properties []byte `json:"properties"`
	Offer      []byte `json:"offer,omitempty"`
}

type savedDatabase struct {
	savedResource
	Containers []savedContainer `json:"containers,omitempty"`
}

type savedContainer struct {
	savedResource
	LSN       int64           `json:"lsn"`
	Created   int64           `json:"created"`
	Documents []savedDocument `json:"documents,omitempty"`
}

type savedDocument struct {
	Number int64 `json:"number"`
	LSN    int64 `json:"lsn"`
	// Body includes the system properties.
	Body []byte `json:"body"`
}

func saveResource(number int64, props *jsondoc.Object, o *offer) savedResource {
	s := savedResource{Number: number, Properties: jsondoc.Encode(props)}
	if o != nil {
		s.Offer = jsondoc.Encode(o.props)
	}
	return s
}

func (c *container) save(now time.Time) savedContainer {
	s := savedContainer{savedResource: saveResource(c.number, c.props, c.offer), LSN: c.lsn, Created: c.created}
	for _, v := range c.documents {
		if !v.deleted && !c.def.expired(v, now) {
			s.Documents = append(s.Documents, savedDocument{Number: v.seq, LSN: v.lsn, Body: v.raw})
		}
	}
	return s
}

// MarshalJSON implements [json.Marshaler]. Equal states have equal encodings.
func (s *savedAccount) MarshalJSON() ([]byte, error) {
	for _, d := range s.Databases {
		for _, c := range d.Containers {
			slices.SortFunc(c.Documents, func(x, y savedDocument) int { return cmp.Compare(x.Number, y.Number) })
		}
	}

	type plain savedAccount
	return json.Marshal((*plain)(s))
}
