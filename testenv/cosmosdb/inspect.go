package cosmosdb

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/testenv/history"
)

// Document is a snapshot of a stored document.
type Document struct {
	// ID is the document ID.
	ID string
	// Partition is the partition key as JSON: a single value, or an array for a hierarchical key.
	Partition string
	// ETag is the current ETag, with its quotes.
	ETag string
	// Body is the JSON text as a client would read it, with the system properties.
	Body string
}

// CreateDatabase creates a database directly. It returns an error if the database exists.
func (a *Account) CreateDatabase(id string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.findDatabase(id) != nil {
		return fmt.Errorf("cosmosdb: the database %q already exists", id)
	}
	props := jsondoc.NewObject()
	props.Set("id", id)
	a.addDatabase(props, id)
	return nil
}

// CreateContainer creates a container directly, and its database if necessary. It returns an error
// if the container exists or spec is invalid.
func (a *Account) CreateContainer(databaseID string, spec ContainerSpec) error {
	a.mu.Lock()
	defer a.mu.Unlock()

	props, err := spec.properties()
	if err != nil {
		return err
	}

	def, err := readDefinition(props)
	if err != nil {
		return fmt.Errorf("cosmosdb: invalid container %q: %w", spec.ID, err)
	}
	if a.findContainer(databaseID, spec.ID) != nil {
		return fmt.Errorf("cosmosdb: the container %q already exists", databaseID+"/"+spec.ID)
	}

	d := a.findDatabase(databaseID)
	if d == nil {
		databaseProps := jsondoc.NewObject()
		databaseProps.Set("id", databaseID)
		d = a.addDatabase(databaseProps, databaseID)
	}

	fillDefinition(props)
	c := a.addContainer(d, props, spec.ID, def)
	a.attachOffer(&c.offer, manualThroughput(defaultThroughput), c.rid, "dbs/"+d.rid+"/colls/"+c.rid+"/")
	return nil
}

// Seed upserts a document, bypassing the fault plan, and records it in the history. The partition
// key comes from the document. It returns an error if Azure would reject the document.
func (a *Account) Seed(databaseID, containerID, text string) error {
	a.mu.Lock()
	defer a.mu.Unlock()

	c := a.findContainer(databaseID, containerID)
	if c == nil {
		return fmt.Errorf("cosmosdb: the container %q does not exist", databaseID+"/"+containerID)
	}

	d := readDocument([]byte(text))
	if d.err != nil {
		return fmt.Errorf("cosmosdb: seed document: %w", d.err)
	}

	t := a.begin(c, c.def.keyOf(d.object), time.Now())
	if r := t.apply(operation{kind: "Upsert", doc: d}); r.status >= 400 {
		return fmt.Errorf("cosmosdb: seed document: %d: %s", r.status, r.message)
	}

	t.commit()
	writes := t.writes()
	op, status := history.UpsertDocument, http.StatusOK
	if writes[0].Created {
		op, status = history.CreateDocument, http.StatusCreated
	}

	a.opts.History.Add(history.Event{Op: op, Entity: c.name(), Key: writes[0].ID, Partition: t.key.display(),
		Status: status, Effect: true, Note: history.Seeded, Writes: writes})
	return nil
}

// Documents returns a container's current documents in creation order, ignoring replica lag. It
// returns nil if the container does not exist.
func (a *Account) Documents(databaseID, containerID string) []Document {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.findContainer(databaseID, containerID)
	if c == nil {
		return nil
	}
	var list []Document
	for _, v := range a.visible(c, view{lsn: c.lsn, now: time.Now()}) {
		list = append(list, Document{ID: v.id, Partition: v.key.display(), ETag: v.etag, Body: string(v.raw)})
	}
	return list
}

// visible returns the documents of a container in a view, in order of creation.
func (a *Account) visible(c *container, w view) []*version {
	var list []*version
	for _, head := range c.documents {
		if v := a.visibleVersion(c, head, w); v != nil {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(x, y *version) int { return int(x.seq - y.seq) })
	return list
}

// Document returns the oldest document with the given ID in any partition, and whether it exists.
func (a *Account) Document(databaseID, containerID, id string) (Document, bool) {
	for _, d := range a.Documents(databaseID, containerID) {
		if d.ID == id {
			return d, true
		}
	}
	return Document{}, false
}

// Count returns how many documents a container has.
func (a *Account) Count(databaseID, containerID string) int {
	return len(a.Documents(databaseID, containerID))
}

// DeleteDocument directly deletes the documents with the given ID in all partitions and returns
// their number.
func (a *Account) DeleteDocument(databaseID, containerID, id string) int {
	a.mu.Lock()
	defer a.mu.Unlock()

	c := a.findContainer(databaseID, containerID)
	if c == nil {
		return 0
	}

	n, now := 0, time.Now()
	for _, head := range c.documents {
		if head.id != id {
			continue
		}
		t := a.begin(c, head.key, now)
		if old := t.live(id); old != nil {
			t.remove(old)
			t.commit()
			a.opts.History.Add(history.Event{
				Op:        history.DeleteDocument,
				Entity:    c.name(),
				Key:       id,
				Partition: old.key.display(),
				Status:    http.StatusNoContent,
				Effect:    true,
				Note:      "deleted without a request",
				Writes:    t.writes(),
			})
			n++
		}
	}

	return n
}

// Purge removes expired documents, as Azure does in the background, and returns their number.
func (a *Account) Purge() int {
	a.mu.Lock()
	defer a.mu.Unlock()

	n, now := 0, time.Now()
	for _, d := range a.databases {
		for _, c := range d.containers {
			for _, v := range c.documents {
				if !v.deleted && c.def.expired(v, now) {
					a.recordExpiry(c, v)
					t := a.begin(c, v.key, now)
					t.remove(v)
					t.commit()
					n++
				}
			}
		}
	}

	return n
}
