package cosmosdb

import (
	"fmt"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// document is a document sent by a client. If it is invalid, object is nil and err is set.
type document struct {
	size   int
	object *jsondoc.Object
	err    error
}

// readDocument parses a document, unless it exceeds the size limit.
func readDocument(body []byte) document {
	d := document{size: len(body)}
	if d.size > maxItem {
		d.err = fmt.Errorf("the document has %d bytes, at most %d are allowed", d.size, maxItem)
		return d
	}
	d.object, d.err = jsondoc.ParseObject(body)
	return d
}

// id returns the document's ID, or "" if it is invalid. The operation reports the error later.
func (d document) id() string {
	if d.object == nil {
		return ""
	}
	id, _ := d.object.Text("id")
	return id
}
