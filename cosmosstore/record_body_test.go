package cosmosstore_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/cosmosstore"
	"github.com/orderworker/orderworker/worker"
)

func keepingBodies(o *cosmosstore.Options) {
	o.InboxRecords = true
	o.KeepBodies = true
}

// keep commits c with a body, and returns its record.
func (e *env) keep(c worker.Commit, body []byte) worker.Record {
	e.t.Helper()
	c.Body = body
	require.True(e.t, e.commit(c).Created)

	r, err := e.store.Find(e.ctx(), c.Partition, c.DocumentID)
	require.NoError(e.t, err)
	return r
}

func TestKeepBodies_KeepsAnyBytesUpToTheLimit(t *testing.T) {
	inBubble(t, setup{options: keepingBodies}, func(e *env) {
		for i, body := range [][]byte{
			[]byte(`{"n":12345678901234567890, "s":"<"}`), {0, 0xff, 0xfe}, {}, make([]byte, 256<<10),
		} {
			r := e.keep(commit(fmt.Sprint(i), `{"n":1}`), body)
			require.Equal(t, body, r.Body)
			require.False(t, r.BodyTooLarge)
			require.JSONEq(t, `{"n":1}`, string(r.Content))
			require.NotContains(t, e.document(fmt.Sprint(i))["request"], "body", "the handler's document has no copy")
		}

		r := e.keep(commit("large", `{}`), make([]byte, 256<<10+1))
		require.Nil(t, r.Body)
		require.True(t, r.BodyTooLarge)
	})
}

func TestKeepBodies_IsOffByDefault(t *testing.T) {
	inBubble(t, setup{options: func(o *cosmosstore.Options) { o.InboxRecords = true }}, func(e *env) {
		r := e.keep(commit("a", `{}`), []byte("secret"))
		require.Nil(t, r.Body)
		require.False(t, r.BodyTooLarge)
	})
}

func TestKeepBodies_GivesWayToTheEffects(t *testing.T) {
	inBubble(t, setup{options: keepingBodies}, func(e *env) {
		r := e.keep(commit("full", `{"s":"`+strings.Repeat("x", 1_900_000)+`"}`), make([]byte, 200<<10))
		require.Nil(t, r.Body)
		require.True(t, r.BodyTooLarge)
	})
}

// smallProxy rejects requests above 100 KiB.
type smallProxy struct{ next policy.Transporter }

func (p smallProxy) Do(r *http.Request) (*http.Response, error) {
	if r.ContentLength <= 100<<10 {
		return p.next.Do(r)
	}
	return &http.Response{
		StatusCode: http.StatusRequestEntityTooLarge, Header: http.Header{}, Request: r,
		Body: io.NopCloser(bytes.NewReader(nil)),
	}, nil
}

func TestKeepBodies_GivesWayToALowerLimitOfAProxy(t *testing.T) {
	behindProxy := func(o *cosmosstore.Options) {
		keepingBodies(o)
		o.Transport = smallProxy{o.Transport}
	}

	inBubble(t, setup{options: behindProxy}, func(e *env) {
		require.True(t, e.keep(commit("a", `{}`), make([]byte, 200<<10)).BodyTooLarge)
	})
}

func TestKeepBodies_AppliesToAGroup(t *testing.T) {
	inBubble(t, setup{options: keepingBodies}, func(e *env) {
		group := e.store.NewGroup(e.store)
		for _, key := range []string{"a", "b"} {
			c := commit(key, `{}`)
			c.Partition = "shared"
			c.Body = []byte(key)
			require.NotNil(t, group.Add(e.ctx(), c))
		}

		_, err := group.Commit(e.ctx())
		require.NoError(t, err)

		r, err := e.store.Find(e.ctx(), "shared", "b")
		require.NoError(t, err)
		require.Equal(t, "b", string(r.Body))
	})
}
