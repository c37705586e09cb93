package incidents

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/incident"
	"github.com/orderworker/orderworker/internal/fixture/simulation"
)

// An operator runs the deadletter commands of the corrected program.
type operator struct {
	*incident.Shop
	t *testing.T
}

func (o operator) run(code int, args ...string) string {
	o.t.Helper()
	got, stdout, stderr := o.Command(o.Good(), "", append([]string{"deadletter"}, args...)...)
	require.Equal(o.t, code, got, "%v\n%s%s", args, stdout, stderr)
	return stdout + stderr
}

func (o operator) plan(flags ...string) (file, summary string) {
	o.t.Helper()
	file = filepath.Join(o.t.TempDir(), "plan.jsonl")
	summary = o.run(0, append([]string{"plan", "--file", file}, flags...)...)
	o.t.Logf("plan %v\n%s", flags, summary)
	return file, summary
}

func (o operator) apply(code int, file string) string {
	o.t.Helper()
	return o.run(code, "apply", file, "--execute", "--reason", "incident", "--rate", "0", "--archive", file+".archive")
}

func replay(orders, changed int) func(*testing.T, *incident.Shop) {
	return func(t *testing.T, s *incident.Shop) {
		o, conflicts := operator{s, t}, s.Replay(orders, changed)
		groups := fmt.Sprintf(`(?m)^%d .* /sentAt\n%d .* /sentAt, /total$`, orders-changed, changed)
		require.Regexp(t, groups, o.run(0, "list", "--group", "difference"))

		_, summary := o.plan("--action", "discard", "--accept-warning")
		require.Regexp(t, groups, summary, "a plan without the filter shows what it would lose")

		file, summary := o.plan("--differs-only-at", "/sentAt", "--action", "discard", "--accept-warning")
		require.NotContains(t, summary, "/total")
		o.apply(0, file)
		require.ElementsMatch(t, conflicts, s.Remaining())
	}
}

func TestReplay_LeavesTheRealConflicts(t *testing.T) {
	t.Parallel()
	incident.Each(t, replay(8, 2))
}

func TestReplay_TwoThousand(t *testing.T) {
	simulation.Long(t)
	incident.Each(t, replay(2000, 20))
}

func badRelease(orders, overtaken int) func(*testing.T, *incident.Shop) {
	return func(t *testing.T, s *incident.Shop) {
		o, statuses := operator{s, t}, s.BadRelease(orders)
		require.Contains(t, o.run(0, "list", "--group", "reason"), incident.Reason)

		file, summary := o.plan("--reason", incident.Reason, "--overtaken", "no")
		require.Regexp(t, fmt.Sprintf(`(?m)^%d +not in the plan +yes`, overtaken), summary)
		require.NotContains(t, summary, "warning")
		o.apply(0, file)

		file, _ = o.plan("--reason", incident.Reason, "--overtaken", "yes", "--action", "discard", "--accept-warning")
		o.apply(0, file)
		require.Equal(t, statuses, s.Statuses())
		require.Empty(t, s.Remaining())
	}
}

func TestBadRelease_LeavesEveryOrderRight(t *testing.T) {
	t.Parallel()
	incident.Each(t, badRelease(5, 4))
}

func TestBadRelease_OneThousandOrders(t *testing.T) {
	simulation.Long(t)
	incident.Each(t, badRelease(1000, 500))
}

func TestApply_SkipsWhatWasOvertakenSinceThePlan(t *testing.T) {
	t.Parallel()
	incident.Each(t, func(t *testing.T, s *incident.Shop) {
		o, statuses := operator{s, t}, s.BadRelease(4)
		file, _ := o.plan("--reason", incident.Reason, "--overtaken", "no")

		statuses["A1"] = "Cancelled"
		s.Enqueue(incident.Update{Order: "A1", Status: "Cancelled"})
		s.Drain(s.Good())

		require.Contains(t, o.run(0, "apply", file), "2 of 4 would be processed")
		require.Equal(t, 2, strings.Count(o.apply(1, file), `the later message "A1-Cancelled"`))
		require.Equal(t, statuses, s.Statuses())
	})
}

// A late debit is still due, so the mark alone changes no verdict, selection, file or exit code.
func TestPlan_WithoutTheFilterAppliesOvertakenDeadLetters(t *testing.T) {
	t.Parallel()
	incident.Each(t, func(t *testing.T, s *incident.Shop) {
		o := operator{s, t}
		s.BadRelease(2)

		require.Equal(t, 2, strings.Count(o.run(0, "list"), "overtaken"))
		require.Equal(t, 4, strings.Count(o.run(0, "list", "-o", "json"), `"verdict":"never-applied"`))
		require.Regexp(t, `^sequence,message id,verdict,reason,came in,description,subject,.*\n3,.*,Paid,yes,`,
			o.run(0, "list", "-o", "csv"))
		require.Contains(t, o.run(0, "show", "3"), `"A0-Shipped"`)

		file, summary := o.plan("--reason", incident.Reason)
		require.Contains(t, summary, "applies 2 overtaken dead letters")
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(text), `{"plan":1,`)
		require.NotContains(t, string(text), `"overtaken"`)

		o.apply(0, file)
		require.Equal(t, map[string]string{"A0": "Packed", "A1": "Packed"}, s.Statuses())
	})
}

func TestList_NeedsNoPermissionToQuery(t *testing.T) {
	t.Parallel()
	o := operator{incident.Start(t, incident.Setup{}), t}
	o.BadRelease(2)
	guarded, _ := o.plan("--reason", incident.Reason, "--overtaken", "no")

	const account = "Microsoft.DocumentDB/databaseAccounts/"
	o.Services.Account.SetRole([]string{account + "readMetadata", account + "sqlDatabases/containers/items/*"})
	require.Equal(t, 4, strings.Count(o.run(0, "list"), "order-unknown"))
	require.Contains(t, o.apply(1, guarded), "could not be queried")

	_, summary := o.plan("--reason", incident.Reason, "--overtaken", "no")
	require.Regexp(t, `(?s)The plan is empty.*4 +not in the plan +unknown`, summary)

	file, _ := o.plan("--reason", incident.Reason)
	o.apply(0, file)
	require.Empty(t, o.Remaining())
}

func TestList_SelectsWholeSessions(t *testing.T) {
	t.Parallel()
	o := operator{incident.Start(t, incident.Setup{Sessions: true}), t}
	for _, order := range []string{"A7", "A71", "a7", "B,7"} {
		o.Enqueue(incident.Update{Order: order, Status: "Paid"})
	}
	o.Drain(o.Bad())

	require.Regexp(t, `(?s) A7-Paid.*\n1 dead letter:`, o.run(0, "list", "--session", "A7"))
	require.Contains(t, o.run(0, "export", "--session", "A7", "--session", "B,7"), "2 dead letters exported")

	require.Contains(t, o.run(2, "plan", "--session", ""), "is empty")
	require.Contains(t, o.run(2, "plan", "--overtaken", "maybe"), "yes, no, unknown")
	require.Contains(t, o.run(2, "plan", "--differs-only-at", "sentAt"), "such as /sentAt")
}
