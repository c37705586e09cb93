package pgapp_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/giftcard"
	"github.com/orderworker/orderworker/internal/ops/timeline"
	"github.com/orderworker/orderworker/pgstore/pgtest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

func TestGet_ListsEveryOutcomeOfAPartitionInEachStore(t *testing.T) {
	t.Parallel()

	t.Run("Cosmos DB", func(t *testing.T) {
		t.Parallel()
		listsEveryOutcome(t, giftcard.New(t))
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		shop := giftcard.New(t, "POSTGRES_URL="+pgtest.URL(t), "WORKER_ALLOW_KEYS=true")
		shop.Program.Store = pgapp.Driver{}
		shop.Program.Changes = false
		shop.Run(shop.Program, "migrate")
		listsEveryOutcome(t, shop)
	})
}

func listsEveryOutcome(t *testing.T, shop *giftcard.Shop) {
	shop.Redeem()

	type output struct {
		Listing timeline.History
		Remark  timeline.Remark
	}
	text := func(wantCode int, args ...string) string {
		t.Helper()
		code, stdout, stderr := shop.Command(shop.Program, "", append([]string{"get"}, args...)...)
		require.Equal(t, wantCode, code, stderr)
		return stdout
	}
	get := func(wantCode int, args ...string) (o output) {
		t.Helper()
		require.NoError(t, json.Unmarshal([]byte(text(wantCode, append(args, "-o=json")...)), &o))
		return o
	}
	states := func(o output) (rows []string) {
		for _, e := range o.Listing.Entries {
			rows = append(rows, strings.TrimSpace(fmt.Sprintf("%s: %s %s", e.Readable, e.State, e.Remark)))
		}
		return rows
	}

	all := get(0, "6001")
	require.Equal(t, []string{
		"r1: committed",
		"r2: rejected",
		"r3: committed",
		"r3: conflict",
		"r4: committed follow-up-waiting",
		"Receipt, sent by r4: outbox-pending",
		"r5: claim-in-doubt",
		"r6: committed follow-up-failed",
		"AwardPoints, sent by r6: rejected",
	}, states(all))
	require.Empty(t, all.Listing.Gaps)
	require.Len(t, all.Listing.Rows, 5, "the member records still has only records")

	listed := text(0, "6001")
	require.NotContains(t, listed, "status  ", "the card's own document is not a commit")
	for _, want := range []string{
		`r2 +Redeem +rejected\n.*InsufficientFunds.*the balance is 50.00.*\n.*deadletter show 2\n`,
		`(?s)r3 +\S+ +committed.*r3 +Redeem +conflict`,
		`r4 .* committed, follow-up-waiting\n.*Receipt has not been sent(?s:.*)outbox-pending\n.*to mail`,
		`r5 +Redeem +claim-in-doubt\n.*step "payout" for partition 6001`,
		`(?s)r6 [^\n]* committed, follow-up-failed.*AwardPoints, sent by r6.*UnknownMember`,
	} {
		require.Regexp(t, want, listed)
	}

	for key, status := range map[string]string{
		"r1": "committed", "r3": "committed; conflict", "r4": "committed, follow-up-waiting", "r5": "claim-in-doubt",
	} {
		require.Regexp(t, "^message +"+key+"\ntype +Redeem\nstatus +"+status+"\n", text(0, key))
	}

	if shop.Program.Changes { // only Cosmos DB has documents
		require.Regexp(t, `(?s)^document +card-6010\npartition +6010\n.*r7 +Redeem +rejected`, text(0, "card-6010"))
		require.NotContains(t, text(0, "card-6010"), "committed")
		require.Equal(t, timeline.RemarkDocument, get(0, "card-6010").Remark)
	}

	require.Equal(t, timeline.RemarkFollowUpWaiting, get(0, "r4").Remark)
	require.Equal(t, timeline.RemarkFollowUpFailed, get(0, "r6").Remark)
	require.Regexp(t, `(?s)Z  received .*Z  claim-in-doubt .*Z  claim-in-doubt `, text(0, "r5"))
	require.Contains(t, text(4, "r2"), "the balance is 50.00")

	// A card without a record has its dead letter, whichever way it is asked for.
	for _, args := range [][]string{{"6010"}, {" 6010 "}, {"--partition-value=6010"}} {
		require.Equal(t, []string{"r7: rejected"}, states(get(4, args...)), args)
	}

	// The first page has all that is open, however few records it holds.
	first := states(get(0, "6001", "--limit=1"))
	require.Subset(t, first, []string{
		"r2: rejected", "r4: committed follow-up-waiting", "r5: claim-in-doubt",
		"AwardPoints, sent by r6: rejected",
	})
	require.NotContains(t, first, "r3: committed")

	require.Contains(t, text(0, "6001", "--scan-limit=1"), "incomplete: The search of the dead-letter queue was cut")
	require.Regexp(t, `r6 .* committed, follow-up-unknown`, text(0, "6001", "--scan-limit=0"))

	sequence := fmt.Sprint(get(4, "6010").Listing.Entries[0].DeadLetter)
	shop.Run(shop.Program, "deadletter", "discard", sequence, "--reason=a test card", "--accept-warning",
		"--archive", t.TempDir()+"/archive")
	require.Regexp(t, `r7 +Redeem +discarded\n.*"a test card".*UnknownCard`, text(4, "6010"))
	require.Equal(t, states(all), states(get(0, "6001")))
}
