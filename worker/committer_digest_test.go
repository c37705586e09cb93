package worker_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/reason"
	"github.com/orderworker/orderworker/worker/storetest"
)

func digestRequest(digest, body string) worker.Request {
	r := ticketRequest("k")
	r.Digest = []byte(digest)
	r.Body = []byte(body)
	return r
}

func TestCommitter_ComparesDigestInPlaceOfBody(t *testing.T) {
	t.Parallel()

	elsewhere := digestRequest("d", "{}")
	elsewhere.Operation += "/cancel"

	for name, c := range map[string]struct {
		first, second worker.Request
		repeated      bool
	}{
		"another boundary":     {digestRequest("d", "--aaa\xff"), digestRequest("d", "--bbb\xff"), true},
		"another time":         {digestRequest("d", `{"at":1}`), digestRequest("d", `{"at":2}`), true},
		"no body":              {digestRequest("d", ""), digestRequest("d", "{}"), true},
		"another digest":       {digestRequest("d", "{}"), digestRequest("e", "{}"), false},
		"another operation":    {digestRequest("d", "{}"), elsewhere, false},
		"digest added":         {digestRequest("", "{}"), digestRequest("d", "{}"), false},
		"digest added to none": {digestRequest("", ""), digestRequest("d", ""), false},
		"digest dropped":       {digestRequest("d", "{}"), digestRequest("", "{}"), false},
		"body as digest":       {digestRequest("", "{}"), digestRequest("{}", ""), false},
		"digest as body":       {digestRequest("{}", ""), digestRequest("", "{}"), false},
	} {
		for _, content := range []admission.Content{admission.Object, admission.Bytes} {
			config := worker.Config{Admission: admission.Config{Content: content}}
			committer := ticketCommitter(t, config, storetest.NewMem())
			_, err := committer.Commit(t.Context(), c.first, nextTicket)
			require.NoError(t, err, name)

			response, err := committer.Commit(t.Context(), c.second, nextTicket)
			if !c.repeated {
				require.ErrorIs(t, err, worker.ErrKeyReused, name)
				continue
			}

			require.NoError(t, err, name)
			require.Equal(t, worker.Response{Outcome: []byte("1"), Repeated: true}, response, name)
		}
	}
}

func TestCommitter_DigestLeavesTheBodyToTheHandler(t *testing.T) {
	t.Parallel()

	commit := func(partition, body string) (worker.Message, error) {
		committer, err := worker.NewCommitter(worker.Config{Admission: admission.Config{
			Partition: admission.MustParsePartitionSource(partition),
			Body:      admission.BodyOptions{MaxBytes: 40},
		}}, storetest.NewMem())
		require.NoError(t, err)

		var seen worker.Message
		_, err = committer.Commit(t.Context(), digestRequest("d", body),
			worker.HandlerFunc(func(_ context.Context, m worker.Message) (worker.Effects, error) {
				seen = m
				return worker.Effects{Outcome: []byte("1")}, nil
			}))
		return seen, err
	}

	for _, body := range []string{"a=1&b=2", " ", "\xff\x00", "\ufefftext", "[1]", "@\x06string\x08"} {
		m, err := commit("key", body)
		require.NoError(t, err)
		require.Equal(t, body, string(m.Body))
	}

	m, err := commit("body:/tenant", "\ufeff"+`{"tenant":"a"}`)
	require.NoError(t, err)
	require.Equal(t, "a", m.Partition)
	require.JSONEq(t, `{"tenant":"a"}`, string(m.Body))

	var refusal *reason.Refusal
	_, err = commit("body:/tenant", `{"tenant":"a","tenant":"b"}`)
	require.ErrorAs(t, err, &refusal)

	_, err = commit("key", strings.Repeat("x", 41))
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, reason.TooLarge, refusal.Reason)
}
