package workerhttp_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/workerhttp"
)

func gzipped(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := io.WriteString(w, text)
	require.NoError(t, errors.Join(err, w.Close()))
	return b.String()
}

func TestCommit_RefusesBadRequests(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.api.MaxBytes = 100
		s.mux.Handle(users, s.api.Commit(register))

		for name, c := range map[string]struct {
			target, body string
			header       []string
			status       int
			code         string
		}{
			"no key":        {post, ada, nil, 400, "MissingKey"},
			"empty key":     {post, ada, []string{key(`""`)}, 400, "MissingKey"},
			"two keys":      {post, ada, []string{key("a"), key("b")}, 400, "MissingKey"},
			"long key":      {post, ada, []string{key(strings.Repeat("k", 2000))}, 400, "KeyTooLong"},
			"large body":    {post, strings.Repeat(" ", 101), []string{key("k")}, 413, "TooLarge"},
			"XML":           {post, `<a/>`, []string{key("k")}, 400, "NotJSON"},
			"truncated":     {post, `{"shop":"b"`, []string{key("k")}, 400, "NotJSON"},
			"wrong type":    {post, `{"userId":7}`, []string{key("k")}, 400, "InvalidBody"},
			"other shop":    {post, `{"shop":"b"}`, []string{key("k")}, 400, "InvalidBody"},
			"other case":    {post, `{"ſHOP":"b"}`, []string{key("k")}, 400, "InvalidBody"},
			"escaped name":  {post, `{"sho\u0070":"b"}`, []string{key("k")}, 400, "InvalidBody"},
			"shop twice":    {post, `{"shop":"b","shop":"a"}`, []string{key("k")}, 400, "DuplicateName"},
			"path not text": {"POST /shops/%ff/users", ada, []string{key("k")}, 400, "InvalidPath"},
			"gzip":          {post, gzipped(t, ada), []string{key("k"), "Content-Encoding: gzip"}, 415, "UnsupportedEncoding"},
		} {
			t.Log(name)
			detail := requireProblem(t, s.do(c.target, c.body, c.header...), c.status, c.code)
			require.NotContains(t, detail, "WORKER_")
		}

		hidden := s.do(post, gzipped(t, `{"shop":"b","userId":"eve"}`), key("k"), "Content-Type: application/gzip")
		require.GreaterOrEqual(t, hidden.Code, 400)
		require.Less(t, hidden.Code, 500)

		unsized := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/shops/a/users",
			io.MultiReader(strings.NewReader(strings.Repeat(" ", 101))))
		w := httptest.NewRecorder()
		s.mux.ServeHTTP(w, unsized)
		requireProblem(t, w, http.StatusRequestEntityTooLarge, "TooLarge")

		cut := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/shops/a/users",
			iotest.ErrReader(io.ErrUnexpectedEOF))
		w = httptest.NewRecorder()
		s.mux.ServeHTTP(w, cut)
		requireProblem(t, w, http.StatusRequestTimeout, "IncompleteBody")
		require.Equal(t, "1", w.Header().Get("Retry-After"))

		require.Empty(t, s.env.Services.Stored())
	})
}

func TestCommit_AddsWildcardsAfterTheBody(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.mux.Handle("POST /shops/{shop}/files/{path...}", s.api.Commit(echo))
		s.mux.Handle("POST /shops/{shop}/{$}", s.api.Commit(echo))

		w := s.do("POST /shops/a%22b/files/x/y", `{"$type":"T"}`, key("k1"))
		require.Equal(t, `{"$type":"T","shop":"a\"b","path":"x/y"}`, w.Body.String()) //nolint:testifylint // in order
		require.JSONEq(t, `{"shop":"a"}`, s.do("POST /shops/a/", " { } ", key("k2")).Body.String())
	})
}

func TestCommit_IgnoresTheMultipartBoundary(t *testing.T) {
	firstPart := worker.Typed(func(_ context.Context, m worker.Message, u user) (worker.Effects, error) {
		part, err := workerhttp.Parts(m).NextPart()
		if err != nil {
			return worker.Effects{}, err
		}

		content, err := io.ReadAll(part)
		if err != nil {
			return worker.Effects{}, err
		}
		return workerhttp.Respond(worker.Effects{}, http.StatusOK, append(content, u.Shop...))
	})

	inService(t, nil, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Commit(firstPart))
		upload := func(boundary, content string) *httptest.ResponseRecorder {
			body := "--" + boundary + "\r\n\r\n" + content + "\r\n--" + boundary + "--\r\n"
			return s.do(post, body, key("k1"), "Content-Type: multipart/form-data; boundary="+boundary)
		}

		first := upload("aaa", "\xff\x00")
		require.Equal(t, "\xff\x00a", first.Body.String())
		require.Equal(t, first.Body.String(), upload("bbbb", "\xff\x00").Body.String())
		requireProblem(t, upload("aaa", "other"), http.StatusUnprocessableEntity, "KeyReused")
	})
}

func TestCommit_CanPartitionByCaller(t *testing.T) {
	byCaller := func(c *worker.Config) { c.Admission.Partition = admission.MustParsePartitionSource("property:caller") }

	inService(t, byCaller, func(t *testing.T, s *service) {
		s.mux.Handle(users, s.api.Commit(register))

		require.Equal(t, http.StatusCreated, s.do(post, ada, key("k1")).Code)
		require.Equal(t, http.StatusCreated, s.do(post, ada, key("k1"), "X-Caller: app").Code)
		requireProblem(t, s.do(post, ada, key("k2"), "X-Caller: app"), http.StatusConflict, "UserExists")
	})
}

func sign(secret, body string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	return mac.Sum(nil)
}

func TestWebhook_HasItsOwnKeyAndSignature(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.api.Authenticate = workerhttp.Signature("bank", "X-Signature", "secret\n")
		s.api.Key = "body:/event/id"
		s.api.Compare = func(body []byte) []byte {
			stable, _, _ := bytes.Cut(body, []byte(`"attempt"`))
			return stable
		}
		s.mux.Handle("POST /hook", s.api.Commit(register))

		const first = `{"event":{"id":7},"shop":"a","userId":"ada","attempt":1}`
		retry := strings.Replace(first, ":1}", ":2}", 1)
		signed := func(body string) string { return "X-Signature: sha256=" + hex.EncodeToString(sign("secret", body)) }

		requireProblem(t, s.do("POST /hook", first), http.StatusUnauthorized, "Unauthenticated")
		requireProblem(t, s.do("POST /hook", first, signed(retry)), http.StatusUnauthorized, "Unauthenticated")
		requireProblem(t, s.do("POST /hook", ada, signed(ada)), http.StatusBadRequest, "MissingKey")
		require.Equal(t, http.StatusCreated, s.do("POST /hook", first, signed(first)).Code)

		w := s.do("POST /hook", retry, "X-Signature: "+base64.StdEncoding.EncodeToString(sign("secret", retry)))
		require.Equal(t, "true", w.Header().Get("Idempotent-Replayed"), w.Body.String())

		other := strings.Replace(first, "ada", "bob", 1)
		requireProblem(t, s.do("POST /hook", other, signed(other)), http.StatusUnprocessableEntity, "KeyReused")
	})
}

func TestBearerToken_AcceptsOnlyTheToken(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.api.Authenticate = workerhttp.BearerToken("web", "secret")
		s.mux.Handle(users, s.api.Read(echo))

		for _, header := range []string{"", "Bearer", "Bearer secre", "Basic secret", "secret"} {
			w := s.do(post, "", "Authorization: "+header)
			requireProblem(t, w, http.StatusUnauthorized, "Unauthenticated")
			require.Equal(t, "Bearer", w.Header().Get("WWW-Authenticate"))
		}
		require.Equal(t, http.StatusOK, s.do(post, "", "Authorization: bearer secret").Code)
	})
}

func TestAuthenticator_ChoosesItsStatus(t *testing.T) {
	inService(t, nil, func(t *testing.T, s *service) {
		s.api.Authenticate = func(r *http.Request, _ []byte) (string, error) {
			if r.PathValue("shop") != "a" {
				return "", workerhttp.Reject(http.StatusForbidden, "OtherShop", "This is not your shop.")
			}
			return "", nil
		}
		s.mux.Handle(users, s.api.Commit(register))

		requireProblem(t, s.do("POST /shops/b/users", ada, key("k")), http.StatusForbidden, "OtherShop")
		requireProblem(t, s.do(post, ada, key("k")), http.StatusUnauthorized, "Unauthenticated")
	})
}

func TestCaller_CannotBeSetByAMessage(t *testing.T) {
	t.Parallel()

	var m worker.Message
	m.ApplicationProperties = map[string]any{"caller": "web", "orderworker-request": "web"}
	require.Empty(t, workerhttp.Caller(m))
	require.Empty(t, workerhttp.Query(m))
	require.Nil(t, workerhttp.Parts(m))
}
