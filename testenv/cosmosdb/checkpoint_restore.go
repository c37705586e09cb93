package cosmosdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// counterGap is skipped on a restore, because a client may have seen writes after the checkpoint. Its
// ETags must not match new content, and its session token must not be ahead of the container.
const counterGap = 1_000_000

// Restore loads a marshalled [Account.Checkpoint] into an account without documents, before clients
// connect. After an error, discard the account.
//
// An existing container keeps its definition and receives the saved documents, if it has the same
// partition key and unique keys. Other saved containers are created. Documents keep their system
// properties, so their times to live have kept running.
func (a *Account) Restore(checkpoint []byte) error {
	var saved savedAccount
	if err := json.Unmarshal(checkpoint, &saved); err != nil {
		return fmt.Errorf("cosmosdb: invalid checkpoint: %w", err)
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	if a.commits > 0 {
		return errors.New("cosmosdb: cannot restore an account that has stored documents")
	}

	// The saved resources come first, because their numbers are part of each document's _rid.
	declared := a.databases
	a.databases = nil
	a.etags = saved.ETags + counterGap
	a.rids = saved.RIDs
	for _, s := range saved.Databases {
		if err := a.restoreDatabase(s); err != nil {
			return fmt.Errorf("cosmosdb: invalid checkpoint: %w", err)
		}
	}

	for _, d := range declared {
		if a.findDatabase(d.id) == nil {
			a.addDatabase(d.props, d.id)
		}
		for _, c := range d.containers {
			if err := a.redeclare(c); err != nil {
				return fmt.Errorf("container %q: %w", c.name(), err)
			}
		}
	}
	return nil
}

func (s savedResource) restore() (id string, props *jsondoc.Object, o *offer, err error) {
	if props, err = jsondoc.ParseObject(s.Properties); err != nil {
		return "", nil, nil, err
	}
	id, _ = props.Text("id")
	if s.Offer == nil {
		return id, props, nil, nil
	}

	o = &offer{}
	if o.props, err = jsondoc.ParseObject(s.Offer); err != nil {
		return "", nil, nil, err
	}
	o.id, _ = o.props.Text("id")
	return id, props, o, nil
}

func (a *Account) restoreDatabase(s savedDatabase) (err error) {
	d := &database{number: s.Number, rid: resourceID(s.Number)}
	if d.id, d.props, d.offer, err = s.restore(); err != nil {
		return fmt.Errorf("database %d: %w", s.Number, err)
	}

	for _, saved := range s.Containers {
		c, err := restoreContainer(d, saved)
		if err != nil {
			return fmt.Errorf("container %d of database %q: %w", saved.Number, d.id, err)
		}
		d.containers = append(d.containers, c)
	}

	a.databases = append(a.databases, d)
	return nil
}

func restoreContainer(d *database, s savedContainer) (c *container, err error) {
	now := time.Now()
	c = &container{
		number: s.Number, rid: resourceID(d.number, s.Number), database: d,
		documents: map[documentID]*version{}, lsn: s.LSN + counterGap, created: s.Created,
	}
	c.commits = []commit{{lsn: c.lsn}}
	if c.id, c.props, c.offer, err = s.restore(); err != nil {
		return nil, err
	}
	if c.def, err = readDefinition(c.props); err != nil {
		return nil, err
	}

	for _, saved := range s.Documents {
		v, err := c.def.restoreDocument(saved)
		if err != nil {
			return nil, fmt.Errorf("document %d: %w", saved.Number, err)
		}
		if !c.def.expired(v, now) { // a longer TTL must not bring it back
			c.put(v)
		}
	}
	return c, nil
}

func (d definition) restoreDocument(s savedDocument) (*version, error) {
	doc, err := jsondoc.ParseObject(s.Body)
	if err != nil {
		return nil, err
	}

	id, _ := doc.Text("id")
	etag, _ := doc.Text("_etag")
	value, _ := doc.Get("_ts")
	ts, isNumber := value.(float64)
	if id == "" || etag == "" || !isNumber {
		return nil, errors.New("it lacks id, _etag or _ts")
	}

	v := &version{
		id: id, key: d.keyOf(doc), raw: s.Body, etag: etag, ts: int64(ts), seq: s.Number,
		commit: commit{lsn: s.LSN}, terms: d.indexing.terms(doc),
	}
	value, _ = doc.Get("ttl")
	if ttl, err := readTTL(value); err == nil {
		v.ttl = &ttl
	}
	return v, nil
}

// redeclare applies the definition of a container that existed before the restore.
func (a *Account) redeclare(declared *container) error {
	d := a.findDatabase(declared.database.id)
	c := a.findContainer(d.id, declared.id)
	if c == nil {
		c = a.addContainer(d, declared.props, declared.id, declared.def)
		a.attachOffer(&c.offer, manualThroughput(defaultThroughput), c.rid, "dbs/"+d.rid+"/colls/"+c.rid+"/")
		return nil
	}

	if was, is := c.def.describeKeys(), declared.def.describeKeys(); was != is && len(c.documents) > 0 {
		return fmt.Errorf("it holds documents with %s and is now declared with %s; declare it as before", was, is)
	}
	if !reflect.DeepEqual(c.def, declared.def) {
		c.props = declared.props
		c.def = declared.def
		a.stamp(c.props, c.rid, "dbs/"+d.rid+"/colls/"+c.rid+"/")
	}
	return nil
}

// describeKeys names the parts of a definition that Azure does not let a container change.
func (d definition) describeKeys() string {
	list := func(paths [][]string) string {
		texts := make([]string, len(paths))
		for i, path := range paths {
			texts[i] = "/" + strings.Join(path, "/")
		}
		return strings.Join(texts, ",")
	}

	text := "partition key " + list(d.keyPaths)
	if d.keyVersion == 1 {
		text += " (hash version 1)"
	}
	for _, paths := range d.uniqueKeys {
		text += ", unique key " + list(paths)
	}
	return text
}
