package userfile

import (
	"bytes"
	"fmt"
	"io"
	"iter"
)

// maxRecordsBytes limits the whole input of [Records], since callers keep every record in memory.
const maxRecordsBytes = 2 << 30

// A Record is one entry of a file.
type Record struct {
	// Line is the line on which the record starts.
	Line int
	Text []byte
}

// Records splits JSON Lines, concatenated pretty-printed objects, or an array of objects into
// records of at most limit bytes. The whole input may have 2 GiB. An error ends the sequence.
//
// Records are not validated, and a line that does not start an object is a record too. The caller
// can therefore report several malformed records in one pass.
func Records(r io.Reader, limit int) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		in := newTextReader(r, maxRecordsBytes)
		arrayLine := 0 // where the enclosing array starts, or 0 outside an array

		for c, ok := in.next(); ok; c, ok = in.next() {
			switch {
			case c == ' ', c == '\t', c == '\n', c == ',':
			case c == '[' && arrayLine == 0:
				arrayLine = in.line
			case c == ']' && arrayLine != 0:
				arrayLine = 0
			default:
				record, err := readRecord(in, c, limit)
				if err != nil {
					yield(Record{}, err)
					return
				}
				if len(record.Text) > 0 && !yield(record, nil) {
					return
				}
			}
		}

		if err := in.failure(); err != nil {
			yield(Record{}, err)
		} else if arrayLine != 0 {
			yield(Record{}, fmt.Errorf("line %d: the array is not closed; the file may be truncated", arrayLine))
		}
	}
}

// readRecord reads the record that starts with first. Its text is empty for Unicode whitespace and
// for a byte order mark, which concatenated files have between records.
func readRecord(in *textReader, first byte, limit int) (Record, error) {
	var (
		line   = in.line
		text   bytes.Buffer
		quoted stringTracker
		depth  int
	)

	for c, ok := first, true; ok; c, ok = in.next() {
		if c == '\n' && (first != '{' || quoted.inside) {
			break
		}
		if text.Len() == limit {
			return Record{}, fmt.Errorf("line %d: the entry exceeds the limit of %d MiB", line, limit>>20)
		}

		text.WriteByte(c)
		if text.Len() == len(byteOrderMark) && text.String() == byteOrderMark {
			return Record{}, nil
		}
		if first != '{' || quoted.consume(c) {
			continue
		}

		switch c {
		case '{':
			depth++
		case '}':
			depth--
		}

		if depth == 0 {
			break
		}
	}

	return Record{Line: line, Text: bytes.TrimSpace(text.Bytes())}, in.failure()
}
