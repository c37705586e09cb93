package app

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/worker"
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
	require.Equal(t, exitAbsent, code, output)
	require.NotContains(t, output, "incomplete")

	keys, more, err := b.review.store.(cosmosStore).HashedKeys(t.Context(), 1)
	require.NoError(t, err)
	require.True(t, more)
	require.LessOrEqual(t, len(keys), 1)
}

func TestGet_PrintsCommandsThatRunForAnIDWithADash(t *testing.T) {
	t.Parallel()
	b := openBoxOffice(t, testenv.Options{}, "body:/show")
	b.pay("-d", `{"show":"-A"}`)
	b.pay("-d~in.-A~part.Hop", `{"show":"-A"}`)

	_, output := b.get("--queue="+b.settings["SERVICEBUS_QUEUE"], "--", "-d~in.-A~part.Hop")
	printed := regexp.MustCompile(`tickets get (.* -- -d)\n`).FindStringSubmatch(output)
	require.NotNil(t, printed, output)
	require.Equal(t, "-d", b.found(strings.Fields(printed[1])...).DocumentID)
}

func TestSuggestFor_KeepsAnArgumentFromBeingAFlag(t *testing.T) {
	t.Parallel()
	c := config{command: "shop", given: " --queue=q"}

	require.Equal(t, "shop deadletter apply 'a %s' --execute --queue=q",
		c.suggestFor("deadletter apply", "a %s", "--execute"))
	require.Equal(t, "shop deadletter apply --execute --queue=q -- '--a b'",
		c.suggestFor("deadletter apply", "--a b", "--execute"))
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
	require.Equal(t, exitAbsent, code, output)
	require.Contains(t, output, "nothing is stored")
	require.Contains(t, b.lookUp("ig"), "Nothing was found")

	code, _ = b.get("ig", "--partition-value=A")
	require.Equal(t, exitOK, code, "scripts may rely on this code")
}
