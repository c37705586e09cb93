//go:build compat

package compat

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app"
	"github.com/orderworker/orderworker/worker/app/apptest"
	"github.com/orderworker/orderworker/worker/app/pgapp"
)

// noCredential keeps Azure's default credential, which would probe the network, out of the tests.
type noCredential struct{}

func (noCredential) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{}, errors.New("the tests have no identity")
}

// rejecting is a program whose every message becomes a dead letter.
var rejecting = app.Program{
	Name:       "review",
	Store:      pgapp.Driver{},
	Credential: noCredential{},
	Handler: worker.HandlerFunc(func(context.Context, worker.Message) (worker.Effects, error) {
		return worker.Effects{}, worker.Reject("OnHold", errDown)
	}),
}

// environment starts a broker for commands on the database.
func (d database) environment() *apptest.Env {
	return apptest.Start(d.t, nil, "POSTGRES_URL="+d.Pool().Config().ConnString(), "WORKER_ALLOW_KEYS=true",
		"WORKER_CONSUMER=review")
}

// discardDeadLetter writes the journal and the archive.
func (d database) discardDeadLetter() {
	env := d.environment()
	w := env.Work(rejecting)
	env.Send("discarded", plain)
	env.WaitUntilSettled(time.Minute)
	w.Stop()

	discard := strings.Fields("deadletter discard 1 --accept-warning" + audit + " --archive")
	env.Run(rejecting, append(discard, filepath.Join(d.t.TempDir(), "archive.jsonl"))...)
}

// redatedReview moves the journal of a dump to yesterday, and its archive by as much. Neither can be
// kept for a century.
func redatedReview(t *testing.T, dump string) string {
	recorded, err := time.Parse(time.DateOnly, captures(`INTO orderworker\.journal .*\n.*?'(20\d\d-\d\d-\d\d) `, dump)[0])
	require.NoError(t, err)
	shift := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -1).Sub(recorded)

	rows := regexp.MustCompile(`INTO orderworker\.(journal|archive) .*\n.*`)
	dates := regexp.MustCompile(`\b20\d\d-\d\d-\d\d[T ]`)
	return rows.ReplaceAllStringFunc(dump, func(row string) string {
		return dates.ReplaceAllStringFunc(row, func(match string) string {
			date, err := time.Parse(time.DateOnly, match[:len(time.DateOnly)])
			require.NoError(t, err)
			return date.Add(shift).Format(time.DateOnly) + match[len(time.DateOnly):]
		})
	})
}

func TestCompat_PostgresJournalAndArchiveRestoreADeadLetter(t *testing.T) {
	eachDump(t, func(t *testing.T, d database) {
		env := d.environment()

		type entry struct{ Action, State string }
		log := env.Run(rejecting, "deadletter", "log", "--message-id", "discarded", "-o", "json")
		require.Equal(t, []entry{{"discard", "done"}, {"discard", "intended"}}, decode[[]entry](t, log))

		// The message names the database that it was processed against, whose name was random.
		_, err := d.Pool().Exec(t.Context(), `UPDATE orderworker.archive SET data = decode(replace(encode(data, 'hex'),
			encode('orderworker-store', 'hex'), encode('x-original-store-', 'hex')), 'hex')`)
		require.NoError(t, err)

		var restored string
		fixed := rejecting
		fixed.Handler = worker.HandlerFunc(func(ctx context.Context, m worker.Message) (worker.Effects, error) {
			restored = m.MessageID + " " + string(m.Body)
			return accept(ctx, m)
		})

		env.Run(fixed, strings.Fields("deadletter restore 1"+audit)...)
		require.Equal(t, "discarded "+plain, restored)
	})
}
