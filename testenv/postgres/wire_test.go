package postgres

import (
	"bytes"
	"io"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

func TestHasCommit_FindsOnlyStatements(t *testing.T) {
	for sql, want := range map[string]bool{
		"COMMIT":                                 true,
		" commit work;":                          true,
		"BEGIN; SELECT ';'; COMMIT":              true,
		"/* last */ -- step\nCOMMIT":             true,
		`SELECT '\', $1, a$b$; COMMIT`:           true,
		"DO $a$ $$ $a$; COMMIT":                  true,
		"":                                       false,
		"committed":                              false,
		"SELECT 'it''s; COMMIT'":                 false,
		`SELECT E'\'; COMMIT'`:                   false,
		`SELECT 1 AS "; commit"`:                 false,
		"SELECT 1 -- ; COMMIT":                   false,
		"DO $$ BEGIN NULL; COMMIT; END $$":       false,
		"CREATE TEMP TABLE t () ON COMMIT DROP":  false,
		"BEGIN ISOLATION LEVEL READ COMMITTED;;": false,
	} {
		require.Equal(t, want, hasCommit(sql), sql)
	}
}

func encode(t testing.TB, messages ...pgproto3.FrontendMessage) (data []byte) {
	for _, m := range messages {
		var err error
		data, err = m.Encode(data)
		require.NoError(t, err)
	}
	return data
}

func TestClientReader_JoinsSplitWrites(t *testing.T) {
	prepare := encode(t, &pgproto3.Parse{Name: "c", Query: "COMMIT"}, &pgproto3.Sync{})
	execute := encode(t, &pgproto3.Parse{Query: "SELECT 1"}, &pgproto3.Bind{}, &pgproto3.Execute{},
		&pgproto3.Bind{PreparedStatement: "c"}, &pgproto3.Execute{}, &pgproto3.Sync{})
	c := newClientReader(iotest.OneByteReader(io.MultiReader(bytes.NewReader(prepare), bytes.NewReader(execute))))

	for _, want := range []write{{data: prepare, replies: 1}, {data: execute, replies: 1, commits: true}} {
		got, err := c.next()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func FuzzClientReader(f *testing.F) {
	f.Add(encode(f, &pgproto3.Query{String: "SELECT $a$ '$a$, E'\\''; /* */ COMMIT"}))
	f.Add(encode(f, &pgproto3.Parse{Query: "COMMIT"}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}))
	f.Add([]byte("Q\x00\x00\x00\x00"))

	f.Fuzz(func(t *testing.T, data []byte) {
		hasCommit(string(data))

		var forwarded []byte
		c := newClientReader(bytes.NewReader(data))
		for w, err := c.next(); err == nil; w, err = c.next() {
			require.NotEmpty(t, w.data)
			forwarded = append(forwarded, w.data...)
		}
		require.True(t, bytes.HasPrefix(data, forwarded))
	})
}
