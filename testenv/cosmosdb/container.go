package cosmosdb

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// database is a database and its containers. The account's lock guards it.
type database struct {
	id, rid    string
	number     int64
	props      *jsondoc.Object
	offer      *offer
	containers []*container
}

// container is a container and its documents. The account's lock guards it.
type container struct {
	id, rid  string
	number   int64
	database *database
	props    *jsondoc.Object
	def      definition
	offer    *offer
	physical physicalPartitions

	documents map[documentID]*version // latest versions, including tombstones
	lsn       int64                   // counts committed transactions
	created   int64                   // counts documents ever created
	commits   []commit                // the newest commits, in order

	// partitions lists the keys of documents by logical partition.
	partitions map[string][]documentID
}

// put makes v the latest version of its document.
func (c *container) put(v *version) {
	if c.partitions == nil {
		c.partitions = map[string][]documentID{}
	}

	id := v.documentID()
	if c.documents[id] == nil {
		c.partitions[id.partition] = append(c.partitions[id.partition], id)
	}
	c.documents[id] = v
}

// documentID identifies a document in a container.
type documentID struct{ partition, id string }

// commit identifies a committed transaction by container log sequence number, account-wide number
// and time.
type commit struct {
	lsn, number int64
	at          time.Time
}

// version is one version of a document. Its content is immutable.
type version struct {
	id   string
	key  partitionKey
	raw  []byte // the encoded document with its system properties
	etag string
	ts   int64 // seconds since 1970, as in _ts
	seq  int64 // creation order; unchanged by a replace
	commit
	deleted bool
	ttl     *int64 // per-document time to live, in seconds
	terms   int    // number of indexed values

	decoded  *jsondoc.Object // cached by document
	previous *version
	// expiryRecorded is true once the expiry is in the history.
	expiryRecorded bool
}

// maxVersions bounds how many versions of a document a lagging replica can show.
const maxVersions = 32

// maxCommits bounds how many commits a lagging replica can be behind.
const maxCommits = 4096

// document returns the decoded document, which callers must not modify. Decoding is lazy because
// most documents are never queried. The account's lock must be held.
func (v *version) document() *jsondoc.Object {
	if v.decoded == nil {
		v.decoded, _ = jsondoc.ParseObject(v.raw) // raw came from jsondoc.Encode
	}
	return v.decoded
}

func (v *version) documentID() documentID { return documentID{v.key.String(), v.id} }

// expired reports whether v's time to live has passed. Every write resets it.
func (d definition) expired(v *version, now time.Time) bool {
	if d.ttl == nil {
		return false
	}
	ttl := *d.ttl
	if v.ttl != nil {
		ttl = *v.ttl
	}
	return ttl > 0 && now.Unix() >= v.ts+ttl
}

// session is the session token after the newest commit.
func (c *container) session() string { return sessionToken(c.lsn) }

func (c *container) name() string { return c.database.id + "/" + c.id }

func (a *Account) findDatabase(id string) *database {
	i := slices.IndexFunc(a.databases, func(d *database) bool { return d.id == id })
	if i < 0 {
		return nil
	}
	return a.databases[i]
}

func (a *Account) findContainer(databaseID, id string) *container {
	d := a.findDatabase(databaseID)
	if d == nil {
		return nil
	}
	i := slices.IndexFunc(d.containers, func(c *container) bool { return c.id == id })
	if i < 0 {
		return nil
	}
	return d.containers[i]
}

// nextETagLocked returns an ETag that is unique within the account.
func (a *Account) nextETagLocked() string {
	a.etags++
	return fmt.Sprintf(`"%08x-0000-0700-0000-%012x"`, a.etags, a.etags)
}

// resourceID builds a _rid from counters, in the format that the SDKs' ResourceId type parses:
// base64, with '-' for '/', of 4 bytes for the database, 4 with the high bit set for the container,
// and 8 for the document. The high nibble of the last document byte is zero.
func resourceID(levels ...int64) string {
	b := binary.BigEndian.AppendUint32(nil, uint32(levels[0]))
	if len(levels) > 1 {
		b = binary.BigEndian.AppendUint32(b, uint32(levels[1])|1<<31)
	}
	if len(levels) > 2 {
		b = binary.LittleEndian.AppendUint64(b, uint64(levels[2]))
	}
	return strings.ReplaceAll(base64.StdEncoding.EncodeToString(b), "/", "-")
}
