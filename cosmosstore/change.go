package cosmosstore

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/cosmos/sqltext"
	"github.com/orderworker/orderworker/internal/storable"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// planChange encodes a change and validates it against the container.
func (l layout) planChange(c worker.Commit, change worker.Change) (planned, error) {
	p := planned{Change: change}
	if l.byID() && change.ID != c.PartitionKey() {
		return p, storable.HandlerFault("a change of document %+q, which is outside partition %+q because the "+
			"container is partitioned on /id", change.ID, c.PartitionKey())
	}
	if p.TTL > 0 && p.Kind != worker.ChangeDelete && l.defaultTTL == nil {
		return p, incompatibility(fixTTLOff, "a change of document %+q has a TTL, but TTL is off on the container",
			p.ID)
	}
	if err := storable.CheckTTL(change, c.Reads); err != nil && l.defaultTTL != nil {
		return p, err
	}
	if v := c.Version; v != nil && v.Document == change.ID {
		p.version = v
	}

	switch change.Kind {
	case worker.ChangeInsert, worker.ChangeUpsert, worker.ChangeReplace:
		return p, l.planContent(&p, c)
	case worker.ChangePatch:
		return p, l.planPatch(&p)
	}

	return p, nil
}

// planContent adds the id, partition key and exact numbers to a change's content.
func (l layout) planContent(p *planned, c worker.Commit) error {
	partition := c.PartitionKey()
	exact, err := storable.CheckContent(worker.Document{Name: p.ID, Content: p.Content})
	if err != nil {
		return err
	}
	if err := storable.CheckSenderTTL(c, p.Change); err != nil && l.defaultTTL != nil {
		return err
	}

	members := valueOf[document](p.Content)
	if members == nil {
		return storable.HandlerFault("content for document %+q that is not a JSON object", p.ID)
	}

	members = members.own()
	order := p.Content

	if read, ok := findRead(c.Reads, p.ID); ok {
		// A struct that was loaded from an absent document has zero values in its key fields.
		written := len(members)
		members.dropZero([]string{storable.MemberID})
		for _, path := range l.paths {
			members.dropZero(path)
		}
		if len(members) < written { // the keys go last, since a type discriminator may follow them
			order = members.encodeLike(order)
		}

		members.keepRecord(read.Content)
	}

	// While TTL is off on the container, a ttl of 0 may be the handler's own data.
	cleared := l.defaultTTL != nil || string(members[storable.MemberTTL]) == "null"
	if cleared && storable.ClearsTTL(p.Change, c.Reads) {
		delete(members, storable.MemberTTL)
	}

	if _, numeric := valueOf[any](members[storable.MemberID]).(float64); numeric {
		return storable.HandlerFault("a change of document %+q whose member id is a number. In Cosmos DB, id is "+
			"the document's id and always a string, so store the number under another name", p.ID)
	}
	if !place(members, []string{storable.MemberID}, p.ID) {
		return storable.HandlerFault(
			"a change of document %+q whose content has a different id. Make the ids match, or omit it",
			p.ID)
	}
	if !l.placePartition(members, partition) {
		return storable.HandlerFault("a change of document %+q whose content names another partition at %s. This "+
			"message can only change documents in partition %+q; check WORKER_PARTITION", p.ID, l.keyPath, partition)
	}
	if len(exact) > 0 {
		members[storable.MemberExact] = encoded(members.exactTexts(exact))
	}

	if p.TTL > 0 {
		members[storable.MemberTTL] = encoded(int64(p.TTL.Seconds()))
	}

	p.body = members.encodeLike(order)
	return nil
}

// dropZero removes the member at path if it encodes a Go zero value.
func (d document) dropZero(path []string) {
	name := path[0]
	switch string(d[name]) {
	case `""`, "0", "null", `"00000000-0000-0000-0000-000000000000"`:
		delete(d, name)
	}

	if inner := valueOf[document](d[name]); inner != nil && len(path) > 1 {
		inner.dropZero(path[1:])
		d[name] = inner.encodeLike(d[name])
	}
}

// planPatch encodes a patch. Its predicate combines the handler's condition and the version check.
func (l layout) planPatch(p *planned) error {
	if err := storable.CheckPatch(p.Change); err != nil {
		return err
	}

	for _, o := range p.Operations {
		first, _, _ := strings.Cut(strings.TrimPrefix(o.Path, "/"), "/")
		if l.keyPathUnder(jsontext.Pointer("/"+first).LastToken()) != nil {
			return storable.HandlerFault(
				"a patch of document %+q at %s, but the partition key cannot be changed",
				p.ID, o.Path)
		}

		if o.Value == nil { // azcosmos would omit it, and the service would return 400
			o.Value = json.RawMessage("null")
		}

		switch o.Kind {
		case worker.PatchSet:
			p.patch.AppendSet(o.Path, o.Value)
		case worker.PatchAdd:
			p.patch.AppendAdd(o.Path, o.Value)
		case worker.PatchReplace:
			p.patch.AppendReplace(o.Path, o.Value)
		case worker.PatchRemove:
			p.patch.AppendRemove(o.Path)
		case worker.PatchIncrement:
			n, ok := o.Value.(int64)
			if !ok {
				return storable.HandlerFault("an increment of document %+q at %s by a value that is not an int64",
					p.ID, o.Path)
			}
			p.patch.AppendIncrement(o.Path, n)
		}
	}

	var conditions []string
	if p.Condition != "" {
		predicate, err := storable.Predicate(p.Change)
		if err != nil {
			return err
		}
		conditions = append(conditions, "("+predicate+")")
	}
	if v := p.version; v != nil { // brackets allow names that are reserved words
		at := "c['" + strings.ReplaceAll(v.Path[1:], "/", "']['") + "']"
		conditions = append(conditions, fmt.Sprintf("(NOT IS_DEFINED(%s) OR %s < %d)", at, at, v.Value))
	}
	if len(conditions) > 0 {
		// azcosmos puts the condition between quotes without escaping it.
		quoted := encoded(sqltext.ConditionPrefix + strings.Join(conditions, " AND "))
		p.patch.SetCondition(string(quoted[1 : len(quoted)-1]))
	}

	p.body = encoded(p.patch)
	return nil
}

// warnOfContentTTL reports an expiry that comes from a change's content. The handler may have
// copied the member from a message without knowing its meaning.
func (cc *commitCall) warnOfContentTTL(ctx context.Context) {
	for _, c := range cc.commit.Changes {
		read, _ := findRead(cc.commit.Reads, c.ID)
		if cc.conn.layout.defaultTTL == nil || c.TTL != 0 || !read.ExpiresAt.IsZero() {
			continue
		}

		if ttl, _ := fingerprint.Extract(c.Content, "/"+storable.MemberTTL); valueOf[float64](ttl) > 0 {
			cc.warnOnce(ctx, "a ttl member makes documents expire", Finding{
				Text: "The content of a change has a top-level ttl, so Cosmos DB will delete the document",
				Fix:  "Set Change.TTL if that is intended, or remove the member.",
			})
		}
	}
}
