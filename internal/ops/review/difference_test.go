package review_test

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker"
)

func TestDifference_MatchesOnlyWhatIsKnownInFull(t *testing.T) {
	list := func(n int, digit string) string { return `{"a":[` + strings.Repeat(digit+",", n-1) + digit + "]}" }
	long := strings.Repeat("€", 100)

	for name, tt := range map[string]struct {
		first, second, subject, group string
		matches                       bool
	}{
		"changed":           {first: `{"at":1}`, second: `{"at":2}`, group: "/at", matches: true},
		"added and removed": {first: `{"by":1}`, second: `{"at":2}`, group: "/at, /by", matches: true},
		"another path too":  {first: `{"at":1,"n":1}`, second: `{"at":2,"n":2}`, group: "/at, /n"},
		"a longer name":     {first: `{"atom":1}`, second: `{"atom":2}`, group: "/atom"},
		"a path below":      {first: `{"at":{"n":1}}`, second: `{"at":{"n":2}}`, group: "/at/n"},
		"like two paths":    {first: `{"at, ":{"by":1}}`, second: `{"at, ":{"by":2}}`, group: `"/at, /by"`},
		"the most paths":    {first: list(19, "1"), second: list(19, "2"), group: "/a/17, /a/18"},
		"too many paths":    {first: list(21, "1"), second: list(21, "2"), group: "(cut short"},
		"too long a path":   {first: `{"` + long + `":1}`, second: `{"` + long + `":2}`, group: "(cut short"},
		"another type too":  {first: `{"at":1}`, second: `{"at":2}`, subject: "Refund", group: "(the type"},
		"no first body":     {first: `{"at":1,"secret":1}`, second: `{"at":2}`, group: "(unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(t *testing.T, w *fixture) {
				redact := worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
					m.Body = []byte(strings.ReplaceAll(string(m.Body), `,"secret":1`, ""))
					return handle(ctx, m)
				})
				var err error
				w.pipeline, err = worker.NewPipeline(worker.Config{}, w.store, worker.Route(worker.BySubject,
					map[string]worker.Handler{"Order": redact, "Refund": redact}, worker.IgnoreUnknown))
				require.NoError(t, err)
				w.review = w.reviewer()

				first, second := message("a", tt.first), message("a", tt.second)
				first.Properties.Subject = new("Order")
				second.Properties.Subject = new(cmp.Or(tt.subject, "Order"))
				require.True(t, w.pipeline.Process(t.Context(), queue.Parse(encode(t, first)).Received()).Committed())
				w.deadLetter("ContentConflict", second)

				v := w.list(review.Filter{})[0].Verdict
				require.Equal(t, review.Conflict, v.Kind)
				require.Contains(t, v.Difference.String(), tt.group)
				require.Equal(t, tt.group[0] == '(', v.Difference.Paths == nil)
				require.Equal(t, tt.matches, w.list(review.Filter{DiffersOnlyAt: review.Paths{"/by", "/at"}}) != nil)
			})
		})
	}
}

func TestParsePaths_ReadsWhatIsPrinted(t *testing.T) {
	paths := review.Paths{"/a", "/größe", "/a, /b", "/a ", `/"`, "/\x1b[2J", "/e\u0301", `/e\u0301`, "/"}
	parsed, err := review.ParsePaths(paths.String())
	require.NoError(t, err)
	require.Equal(t, paths, parsed)
	require.NotContains(t, paths.String(), "\x1b")

	for _, text := range []string{"", "a", "/a,", "/a,,/b", `"/a`, `"/a"b`, `""`, "(the whole body)"} {
		_, err := review.ParsePaths(text)
		require.Error(t, err, text)
	}
}
