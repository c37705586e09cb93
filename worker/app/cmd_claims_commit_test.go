package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/internal/steps"
)

// commitDespite commits a request whose last steps are in doubt, after a number of completed ones.
func (s *till) commitDespite(key string, completed int, lost ...string) worker.Response {
	s.t.Helper()
	request := worker.Request{Caller: "web", Key: key, Properties: map[string]any{"account": "a"}}
	response, err := s.committer.Commit(s.t.Context(), request, worker.HandlerFunc(
		func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			for i := range completed {
				_, _ = worker.Once(ctx, m, fmt.Sprint("step", i), func(context.Context) (int, error) { return i, nil })
			}
			for _, name := range lost {
				_, _ = worker.Once(ctx, m, name, func(context.Context) (int, error) {
					s.charges++
					return 0, worker.InDoubt(errors.New("no response"))
				})
			}
			return worker.Effects{Outcome: []byte(`"payment failed"`)}, nil
		}))

	require.NoError(s.t, err)
	return response
}

func TestClaims_ListsAndResolvesACommitInDoubt(t *testing.T) {
	t.Parallel()
	s := openTill(t)
	s.commitDespite("k", 0, "charge", "mail")

	list := s.run(cli.ExitOK, "claims", "list")
	require.Contains(t, list, `claims resolve '~event.request:web.k' --step=charge --partition-value=a --as FINDING`)
	require.Contains(t, list, pending.CommitAdvice)
	require.Contains(t, s.run(cli.ExitOK, "get", "--partition-value", "a"), "call-in-doubt")

	resolve := func(code int, finding string) string {
		return s.resolve(code, strings.Fields("k --caller web "+finding)...)
	}
	require.Contains(t, resolve(cli.ExitFailure, "--as done"), "Resolve each one with --step")
	require.Contains(t, resolve(cli.ExitFailure, "--as done --step other"), "is not in doubt")
	require.Contains(t, resolve(cli.ExitFailure, "--as done --step charge --attempt 1"), "without --attempt")
	require.Contains(t, s.run(cli.ExitFailure, "claims", "close", "k", "--caller", "web", "--as", "reversed",
		"--reason", "refunded"), "claims resolve")

	require.Contains(t, resolve(cli.ExitOK, "--as done --step charge"), "refund, is yours to make")
	require.Contains(t, resolve(cli.ExitFailure, "--as not-done --step charge"), "is not in doubt")
	require.Contains(t, resolve(cli.ExitFailure, "--as done"), "--step mail", "a repeat must not fit the next step")
	require.Contains(t, resolve(cli.ExitOK, "--as not-done --step mail"), "make it yourself")
	require.Contains(t, resolve(cli.ExitFailure, "--as done --partition-value a"), "The key is committed")

	require.Equal(t, "[]\n", s.run(cli.ExitOK, "claims", "list", "-o", "json"))
	require.NotContains(t, s.run(cli.ExitOK, "get", "--partition-value", "a"), "call-in-doubt")
	require.Regexp(t, `(?s)"step": "charge".*checked|checked.*"step": "charge"`,
		s.run(cli.ExitOK, "deadletter", "log", "-o", "json"))

	repeat := s.commitDespite("k", 0, "charge", "mail")
	require.True(t, repeat.Repeated)
	require.JSONEq(t, `"payment failed"`, string(repeat.Outcome))
	require.Equal(t, 2, s.charges)
}

func TestClaims_ListsCommitsAfterClaims(t *testing.T) {
	t.Parallel()
	s := openTill(t)
	s.commitDespite("older", steps.Max-1, "mail")
	s.pay("stuck", "a")

	type claim struct {
		Key, State string
		Attempt    int
	}
	var listed []claim
	require.NoError(t, json.Unmarshal([]byte(s.run(cli.ExitOK, "claims", "list", "-o", "json")), &listed))
	require.Equal(t, []claim{{"stuck", "in-doubt", 1}, {"older", "committed-in-doubt", 0}}, listed)

	require.Contains(t, s.resolve(cli.ExitUsage, "stuck", "--caller", "web", "--as", "done"), "--outcome")
}

func TestWebUI_ResolvesACommitInDoubt(t *testing.T) {
	t.Parallel()
	s := openTill(t)
	s.commitDespite("k", 1, "charge")

	require.Regexp(t, `(?s)<strong>1\+?</strong> .*Claims in doubt.*committed, with a call in doubt`,
		s.page("/dashboard", nil))
	require.Contains(t, s.page("/claims", nil), "charge has no result")

	const query = "?caller=web&key=k&partition=a"
	require.Regexp(t, `(?s)is yours to make.*name="attempt" value="0".*Idempotency key`, s.page("/claims"+query, nil))

	form := url.Values{"attempt": {"0"}, "step": {"charge"}, "found": {"done"}, "why": {"seen"}}
	s.page("/claims/resolve"+query, form)
	require.Contains(t, s.page("/claims", nil), "No claim is in doubt or unfinished.")
	require.Contains(t, s.page("/claims"+query, nil), "nothing to resolve")
	require.Regexp(t, `(?s)Resolve.*resolved.*support.*seen`, s.page("/history", nil))
}

func TestClaims_TellsTheDeveloperOnceHowToCommitARejection(t *testing.T) {
	t.Parallel()
	s := openTill(t)

	for _, key := range []string{"k", "l"} {
		request := worker.Request{Caller: "web", Key: key, Properties: map[string]any{"account": "a"}}
		_, err := s.committer.Commit(t.Context(), request, worker.HandlerFunc(
			func(ctx context.Context, m worker.Message) (worker.Effects, error) {
				for _, step := range []string{"reserve", "charge"} {
					_, _ = worker.Once(ctx, m, step, func(context.Context) (bool, error) { return false, nil })
				}
				return worker.Effects{}, worker.Reject("Declined", errors.New("the card was declined"))
			}))
		require.Error(t, err)
	}

	require.Equal(t, 1, strings.Count(s.run(cli.ExitOK, "claims", "list"), "workerhttp.Respond"))
	require.Equal(t, 1, strings.Count(s.page("/claims?caller=web&key=k", nil), "workerhttp.Respond"))
}

func TestClaims_AreShownByAnotherProgram(t *testing.T) {
	t.Parallel()
	s := openTill(t)
	s.pay("stuck", "a")

	s.program = testProgram()
	s.program.Name = "other"
	_, page := openUI(t, s.program.withDefaults(), s.settings)

	require.Contains(t, page("/claims", nil), "charge has no result")
	require.Regexp(t, `belongs to the program \w+.*Nothing was changed`,
		s.resolve(cli.ExitFailure, "stuck", "--caller", "web", "--as", "not-done"))
}
