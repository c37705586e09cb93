package app

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func TestGet_FindsARequestWhoseIDIsHashed(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show")

	for key, caller := range map[string]string{
		"r2":                     strings.Repeat("L", 900),
		strings.Repeat("é", 100): "web",
		"7":                      strings.Repeat("c", 183), // the longest ID that is not hashed
	} {
		b.book(caller, key, fmt.Sprintf(`{"show":"show-%d"}`, len(caller)))
		require.Equal(t, "request "+key+" from "+caller, b.found(key, "--scan-limit=0").Readable)
		require.Contains(t, b.lookUp(key), "verdict committed")
	}

	code, output := b.get("r3")
	require.Equal(t, cli.ExitAbsent, code, output)
	require.NotContains(t, output, "incomplete")

	keys, more, err := b.review.store.(cosmosStore).HashedKeys(t.Context(), 1)
	require.NoError(t, err)
	require.True(t, more)
	require.LessOrEqual(t, len(keys), 1)
}

func TestGet_LeadsFromADocumentToTheMessageOfItsPartition(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "key")
	b.book("web", "k1", `{}`)

	code, output := b.get("booking-2")
	require.Equal(t, cli.ExitAbsent, code, "no record has this ID")
	require.Regexp(t, `^message +request k1 from web\ntype +POST /bookings\nstatus +committed\n`, output)
	require.NotContains(t, output, "~")
	require.Contains(t, b.lookUp("booking-2"), "What happened to request k1 from web?")

	b.settings["WORKER_CONSUMER"] = "other"
	b.settings["SERVICEBUS_QUEUE"] = "other"
	_, output = b.get("booking-2", "--scan-limit=0")
	require.NotContains(t, output, "k1", "the partition is another consumer's")
}

func TestGet_SaysThatAReleasedClaimIsNoCommit(t *testing.T) {
	t.Parallel()
	_, settings := serve(t, testenv.Options{})
	settings["WORKER_PARTITION"] = "body:/p"

	b := &boxOffice{t: t, settings: settings}
	b.program = Program{
		Name:    "tickets",
		Changes: true,
		Claim:   worker.ClaimConfig{Lease: 30 * time.Second, OnceOnly: true, OnExpired: worker.Intervene},
		Handler: worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
			return worker.Ignore("NotOurs"), nil
		}),
	}.withDefaults()
	b.review, b.request = openUI(t, b.program, settings)
	b.process("ig", `{"p":"A"}`)

	code, output := b.get("ig")
	require.Equal(t, cli.ExitAbsent, code, output)
	require.Contains(t, output, "nothing is stored")
	require.Contains(t, output, "ignored message may leave no trace")
	require.Regexp(t, `(?s)Nothing was found.*case must match`, b.lookUp("ig"))

	code, output = b.get("ig", "--partition-value=A")
	require.Equal(t, cli.ExitOK, code, "scripts may rely on this code")
	require.Regexp(t, `(?s)note +Nothing is committed\..*released`, output)
	require.Contains(t, b.found("ig", "--partition-value=A").Note, "Nothing is committed")
}

func TestGet_ReadsAnIDThatContainsItsOwnPhrases(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "key")
	b.pay("b", `{}`)
	b.pay("a, sent by b", `{}`)

	for _, id := range []string{"Hop, sent by a, sent by b", "outbox of a, sent by b"} {
		require.Equal(t, "a, sent by b", b.found(id, "--scan-limit=0").Readable)
	}

	for key, caller := range map[string]string{
		"k, sent by l":                     "web",
		"k":                                "a, sent by b",
		"k" + strings.Repeat(" from l", 6): "web",
	} {
		b.book(caller, key, `{}`)
		request := "request " + key + " from " + caller
		require.Equal(t, request, b.found("Far, sent by Hop, sent by "+request, "--scan-limit=0").Readable)
		require.Contains(t, b.lookUp("Hop, sent by "+request), "What happened to "+request+"?")
	}

	_, output := b.get(strings.Repeat("x, sent by ", 20)+"y", "--scan-limit=0")
	require.Contains(t, output, "not all were tried")
}

func TestGet_FindsAPartitionThatLooksLikeAnArray(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "string:body:/show")

	for n, value := range []string{`["x",1]`, `["x"]`, `[7]`, `[]`, `[x`} {
		id := fmt.Sprint("m", n)
		b.pay(id, fmt.Sprintf(`{"show":%q}`, value))

		listing := b.found("--partition-value", value).Listing
		require.Equal(t, id, listing.Rows[0].Readable)
		require.Equal(t, listing, b.found("--partition-value", listing.Value).Listing)
		require.Equal(t, id, b.found(id, "--partition-value", value, "--scan-limit=0").DocumentID)
		require.Contains(t, b.lookUp(value), ">"+id+"<")
	}
}

func TestGet_DoesNotDenyTheDeadLetterThatItLists(t *testing.T) {
	t.Parallel()
	d := newCLIFixture(t)
	d.deadLetter("m5", `{"card":"A"}`)

	code, stdout, stderr := execute(t, environOf(d.settings), "", "get", "A", "--partition=body:/card")
	require.Equal(t, cli.ExitAbsent, code, stderr)
	require.Contains(t, stdout, "m5")
	require.Contains(t, stderr, "nothing is committed in the partition A")
}
