package postgres

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"regexp"
	"strings"
)

// The types of the protocol's messages that the proxy looks at.
const (
	msgBind          = 'B'
	msgClose         = 'C'
	msgDescribe      = 'D'
	msgExecute       = 'E'
	msgParse         = 'P'
	msgQuery         = 'Q'
	msgSync          = 'S'
	msgReadyForQuery = 'Z' // from the server
)

const (
	syncMessage = "S\x00\x00\x00\x04"
	// The bodies of the startup messages that ask for encryption.
	sslRequest = "\x04\xd2\x16\x2f"
	gssRequest = "\x04\xd2\x16\x30"
)

// readBody appends a length and the body that follows it to out, and returns the body. A startup
// message consists of only these.
func readBody(r io.Reader, out *bytes.Buffer) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}

	size := int64(binary.BigEndian.Uint32(length[:])) - int64(len(length))
	if size < 0 {
		return nil, errors.New("invalid message length")
	}

	out.Write(length[:])
	start := out.Len()
	_, err := io.CopyN(out, r, size)
	return out.Bytes()[start:], err
}

// readMessage appends a message to out.
func readMessage(r *bufio.Reader, out *bytes.Buffer) (kind byte, body []byte, err error) {
	if kind, err = r.ReadByte(); err != nil {
		return 0, nil, err
	}

	out.WriteByte(kind)
	body, err = readBody(r, out)
	return kind, body, err
}

// A write is the messages that a client has sent together.
type write struct {
	data    []byte
	replies int  // how many ReadyForQuery messages the server will send
	commits bool // it executes a COMMIT statement
}

// A clientReader splits a client's messages into writes.
type clientReader struct {
	r *bufio.Reader
	// The statements and portals that are a COMMIT, by name. Preparing one does not execute it.
	statements, portals map[string]bool
}

func newClientReader(r io.Reader) *clientReader {
	return &clientReader{r: bufio.NewReader(r), statements: map[string]bool{}, portals: map[string]bool{}}
}

// next returns the next write. TCP may split one, so it reads on while the client cannot be waiting
// for a response.
func (c *clientReader) next() (write, error) {
	var w write
	var data bytes.Buffer
	for {
		kind, body, err := readMessage(c.r, &data)
		if err != nil {
			return write{}, err
		}

		first, rest, _ := bytes.Cut(body, []byte{0})
		second, _, _ := bytes.Cut(rest, []byte{0})

		switch kind {
		case msgParse:
			c.statements[string(first)] = hasCommit(string(second))
			continue
		case msgBind:
			c.portals[string(first)] = c.statements[string(second)]
			continue
		case msgExecute:
			w.commits = w.commits || c.portals[string(first)]
			continue
		case msgDescribe, msgClose:
			continue
		case msgQuery:
			w.commits = w.commits || hasCommit(string(first))
			w.replies++
		case msgSync:
			w.replies++
		}

		if c.r.Buffered() == 0 {
			w.data = data.Bytes()
			return w, nil
		}
	}
}

// sqlToken matches a comment, a quoted text, the start of a dollar-quoted text, a word or any other
// character. Comments do not nest here.
var sqlToken = regexp.MustCompile(
	`^(?s:--[^\n]*|/\*.*?\*/|[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|\$(?:[\pL_][\pL\w]*)?\$|[\pL_][\pL\w$]*|.)`)

// hasCommit reports whether one of the statements in sql is a COMMIT.
func hasCommit(sql string) bool {
	// Most statements need no scan, which would show in benchmarks.
	if !strings.Contains(strings.ToLower(sql), "commit") {
		return false
	}

	for atStart := true; sql != ""; {
		token := sqlToken.FindString(sql)
		sql = sql[len(token):]

		switch {
		case strings.TrimSpace(token) == "", strings.HasPrefix(token, "--"), strings.HasPrefix(token, "/*"):
			continue
		case atStart && strings.EqualFold(token, "commit"):
			return true
		case len(token) > 1 && token[0] == '$':
			_, sql, _ = strings.Cut(sql, token)
		}
		atStart = token == ";"
	}
	return false
}
