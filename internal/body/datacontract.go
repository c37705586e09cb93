package body

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/worker/reason"
)

// The legacy .NET library serialises a body as one binary XML element (MS-NBFX): a short element
// record with the type name, a namespace record, and length-prefixed text records.
const (
	recordShortElement = 0x40
	recordXmlns        = 0x08
	recordEndElement   = 0x01
	schemaNamespace    = "http://schemas.microsoft.com/2003/10/Serialization/"
)

// unwrap removes a DataContract envelope. It requires the complete header: element record, type
// name and serialiser namespace.
func (d *Decoded) unwrap(o Options) *reason.Refusal {
	if len(d.Bytes) < 2 || d.Bytes[0] != recordShortElement {
		return nil
	}

	size := int(d.Bytes[1])
	if size == 0 || size >= 0x80 || len(d.Bytes) < 2+size {
		return nil
	}

	name, rest := string(d.Bytes[2:2+size]), d.Bytes[2+size:]
	records, ok := bytes.CutPrefix(rest, append([]byte{recordXmlns, byte(len(schemaNamespace))}, schemaNamespace...))
	if !ok {
		return nil
	}
	if o.RefuseDataContract {
		return reason.Refuse(
			reason.DataContractBody,
			"The body is wrapped by the legacy .NET serialiser (type %s), and this consumer is "+
				"configured to reject it. The sender must send the raw bytes as a stream.",
			quoteLabel(name),
		)
	}

	inner, err := joinRecords(name, records)
	if err != nil {
		return reason.Refuse(
			reason.DataContractBody,
			"The body is wrapped by the legacy .NET serialiser (type %s) and cannot be unwrapped: %v. "+
				"The sender must send the raw bytes as a stream.",
			quoteLabel(name),
			err,
		)
	}

	d.Bytes = inner
	d.Unwrapped = true
	return nil
}

// joinRecords concatenates an envelope's text records. They must match the declared type, and the
// last must close the element at the end of the body. A record can be a single byte, so nothing is
// allocated per record.
func joinRecords(name string, records []byte) ([]byte, error) {
	// For each record code: the type it belongs to, the width of its length prefix, and its
	// implicit text. Setting the lowest bit of a code also closes the element.
	kinds := map[byte]struct {
		name  string
		width int
		text  string
	}{
		0x80: {"string", 0, "0"}, 0x82: {"string", 0, "1"}, 0xA8: {name, 0, ""},
		0x98: {"string", 1, ""}, 0x9A: {"string", 2, ""}, 0x9C: {"string", 4, ""},
		0x9E: {"base64Binary", 1, ""}, 0xA0: {"base64Binary", 2, ""}, 0xA2: {"base64Binary", 4, ""},
	}
	if name != "string" && name != "base64Binary" {
		return nil, errors.New("only string and base64Binary are supported")
	}

	content := make([]byte, 0, len(records))
	for ended := false; !ended; {
		if len(records) == 0 {
			return nil, errors.New("unterminated element")
		}

		code := records[0]
		records, ended = records[1:], code&1 == 1
		if code == recordEndElement {
			break
		}

		kind, known := kinds[code&^1]
		if !known || kind.name != name {
			return nil, fmt.Errorf("record type 0x%x is invalid in %s", code&^1, name)
		}
		if len(records) < kind.width {
			return nil, errors.New("truncated length prefix")
		}

		var length [8]byte
		copy(length[:], records[:kind.width])
		size := binary.LittleEndian.Uint64(length[:])
		records = records[kind.width:]
		if size > uint64(len(records)) {
			return nil, fmt.Errorf("record length %d exceeds the body", size)
		}

		content = append(append(content, kind.text...), records[:size]...)
		records = records[size:]
	}

	if len(records) > 0 {
		return nil, fmt.Errorf("%d trailing bytes after the element", len(records))
	}

	return content, nil
}
