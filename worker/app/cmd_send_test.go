package app

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/simulation"
	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

func execute(t *testing.T, environ []string, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = Run(t.Context(), testProgram(), Process{
		Args:    args,
		Environ: environ,
		Stdin:   strings.NewReader(stdin),
		Stdout:  &out,
		Stderr:  &errs,
	})
	return code, out.String(), errs.String()
}

func TestSend_ValidatesAllInputFirst(t *testing.T) {
	t.Parallel()
	code, _, stderr := execute(t, nil, "{\"message_id\":\"1\",\"body\":{}}\n\n{\"messageid\":\"2\"}\nnot json\n",
		"send")
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, stderr, "nothing was done")
	require.Contains(t, stderr, "standard input, line 3")
	require.Contains(t, stderr, "standard input, line 4")
}

func TestSend_CheckNeedsNoBroker(t *testing.T) {
	t.Parallel()
	code, stdout, _ := execute(t, nil, "{\"message_id\":\"1\",\"body\":{}}\n", "send", "--check")
	require.Equal(t, cli.ExitOK, code)
	require.Equal(t, "1 message can be sent\n", stdout)
}

func TestSend_ExplainsUnreachableBroker(t *testing.T) {
	t.Parallel()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	environ := []string{"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://" + listener.Addr().String() +
		";SharedAccessKeyName=k;SharedAccessKey=c2VjcmV0;UseDevelopmentEmulator=true"}

	code, _, stderr := execute(t, environ, `{"message_id":"1","body":{}}`, "send")
	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stderr, "stopped at message 1, after sending 0")
	require.Contains(t, stderr, "cannot be reached")
}

func TestSend_OversizedMessageIsNotAClientError(t *testing.T) {
	t.Parallel()
	_, settings := serve(t, testenv.Options{})
	code, _, stderr := execute(t, environOf(settings), `{"message_id":"1","body":"`+strings.Repeat("x", 2<<20)+`"}`,
		"send")
	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stderr, `larger than "orders" allows`)
	require.NotContains(t, stderr, "the SDK failed")
}

func TestRun_UsageErrorExitCode(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"run", "--nonsense"}, {"run", "extra"}, {"nonsense"}, {"check", "-o", "xml"}, {"get"},
	} {
		code, _, stderr := execute(t, nil, "", args...)
		require.Equal(t, cli.ExitUsage, code, "%v: %s", args, stderr)
		require.NotEmpty(t, stderr)
	}
}

func TestSend_InterruptReportsProgress(t *testing.T) {
	t.Parallel()
	env, settings := serve(t, testenv.Options{})
	ctx, stop := context.WithCancel(t.Context())
	stop()
	var stdout, stderr bytes.Buffer
	code := Run(ctx, testProgram(), Process{
		Args:    []string{"send"},
		Environ: environOf(settings),
		Stdin:   strings.NewReader(`{"message_id":"1","body":{}}`),
		Stdout:  &stdout,
		Stderr:  &stderr,
	})

	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stderr.String(), "interrupted at message 1, after sending 0")
	counts, err := env.Broker.Counts("orders")
	require.NoError(t, err)
	require.Zero(t, counts.Active)
}

func TestSend_InterruptFinishesSendInFlight(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	env, settings := serve(t,
		testenv.Options{Faults: fault.Script(fault.On("servicebus.send").Before(fault.Call(stop)))})
	var stdout, stderr bytes.Buffer
	lines := `{"message_id":"1","body":{}}` + "\n" + `{"message_id":"2","body":{}}`
	code := Run(ctx, testProgram(), Process{
		Args:    []string{"send"},
		Environ: environOf(settings),
		Stdin:   strings.NewReader(lines),
		Stdout:  &stdout,
		Stderr:  &stderr,
	})

	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stderr.String(), "interrupted at message 2, after sending 1")
	counts, err := env.Broker.Counts("orders")
	require.NoError(t, err)
	require.Equal(t, 1, counts.Active)
}

func TestSend_RejectsInvalidInput(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	file := func(name, content string) string {
		path := filepath.Join(folder, name)
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return path
	}

	for _, tt := range []struct {
		name  string
		stdin string
		args  []string
		want  string
	}{
		{"empty input", "", nil, "standard input contains no messages"},
		{"blank lines", "\n \n", nil, "standard input contains no messages"},
		{"truncated UTF-16", "\xff\xfe{\x00}", nil, "UTF-16"},
		{"empty file", "", []string{file("empty", "")}, filepath.Join(folder, "empty") + " contains no messages"},
		{"no file", "", []string{filepath.Join(folder, "none")}, filepath.Join(folder, "none") + ": no such file"},
		{"folder", "", []string{folder}, "is a directory"},
		{"two files", "", []string{"a", "b"}, "accepts at most 1 argument"},
		{"zeros", "", []string{file("zeros", "{}\x00")}, "line 1:"},
		{"compressed file", "", []string{file("gz", "\x1f\x8b\x08\x00rest")}, "line 1:"},
		{"Latin-1 file", "", []string{file("latin", "{\"body\":\"caf\xe9\"}")}, "line 1:"},
		{
			"misspelt member", `{"mesage_id":"1","body":{}}`, nil,
			`unknown member "mesage_id". The members are message_id, message_id_amqp, `,
		},
		{"unknown member", `{"quantity":1}`, nil, `unknown member "quantity". A message's content goes in`},
		{"numeric ID", `{"message_id":1}`, nil, "message_id: must be a string, not a number"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			code, stdout, stderr := execute(t, nil, tt.stdin, append([]string{"send", "--check"}, tt.args...)...)
			require.Equal(t, cli.ExitUsage, code, stderr)
			require.Empty(t, stdout)
			require.Contains(t, stderr, tt.want)
		})
	}
}

func TestSend_LimitsReportedErrors(t *testing.T) {
	t.Parallel()
	_, _, stderr := execute(t, nil, strings.Repeat("oops\n", 25), "send", "--check")
	require.Contains(t, stderr, "The first errors are")
	require.Contains(t, stderr, "line 10:")
	require.NotContains(t, stderr, "line 11:")
}

func TestSend_AcceptsByteOrderMark(t *testing.T) {
	t.Parallel()
	code, _, stderr := execute(t, nil, "\ufeff{\"message_id\":\"1\"}\r\n", "send", "--check")
	require.Equal(t, cli.ExitOK, code, stderr)
}

func TestSend_OversizedMessageNamesLimits(t *testing.T) {
	simulation.Long(t)
	t.Parallel()
	_, settings := serve(t, testenv.Options{})
	code, _, stderr := execute(t, environOf(settings), `{"message_id":"1","body":"`+strings.Repeat("x", 300_000)+`"}`,
		"send")
	require.Equal(t, cli.ExitFailure, code)
	require.Contains(t, stderr, "256 KB in the Standard tier")
	require.Contains(t, stderr, "300028 bytes")
}

func TestSend_WarnsOfMissingID(t *testing.T) {
	t.Parallel()
	const named = `{"message_id":"1","body":{}}` + "\n" + `{"message_id_amqp":{"ulong":2},"body":{}}` + "\n"

	code, _, stderr := execute(t, nil, named, "send", "--check")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.Empty(t, stderr)

	code, _, stderr = execute(t, nil, named+`{"body":{}}`, "send", "--check")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.Contains(t, stderr, "no message_id in 1 message, starting with message 3")
}

func TestSend_WarnsOfCodePageText(t *testing.T) {
	t.Parallel()
	input := "[\n{\"creation_time\":\"2026-03-04 10:00:00Z\"},\n{\n\"body\":{\"name\":\"M\xfcller\"}}]"
	code, stdout, stderr := execute(t, nil, input, "send", "--check")
	require.Equal(t, cli.ExitOK, code, stderr)
	require.Contains(t, stdout, "2 messages")
	require.Contains(t, stderr, "starting with message 2")
}

func TestSend_ShowsTheWrapperForABareOrder(t *testing.T) {
	t.Parallel()
	for _, input := range []string{
		`{"orderId":"1042","amount":40}`,
		"[\n{\n\"id\": 1\n}\n]",
		`{"orderId":"1042","priority":"high","to":{"city":"Oslo"}}`, // a message also has these members
		`{"messageId":"1042","content":{}}`,
	} {
		code, stdout, stderr := execute(t, nil, input, "send")
		require.Equal(t, cli.ExitUsage, code, input)
		require.Empty(t, stdout)
		require.Contains(t, stderr, `goes in "body", as in {"message_id":"1042","body":{"orderId":"1042","amount":40}}`)
	}
}
