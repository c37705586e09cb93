package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/internal/receiver"
)

func TestLog_Levels(t *testing.T) {
	for _, tt := range []struct {
		name string
		e    Event
		want logLine
	}{
		{
			"a lock lost before the commit",
			Event{Kind: EventLockLost},
			logLine{slog.LevelWarn, "lock lost before the commit"},
		},
		{
			"a lock lost after the commit",
			Event{Kind: EventLockLost, Judgement: Own},
			logLine{slog.LevelInfo, "lock lost after the commit, which is harmless"},
		},
		{
			"a receiver that fails",
			Event{Kind: EventReceiverReplaced, Reason: receiver.ReplacedFailing},
			logLine{slog.LevelWarn, "receiver replaced"},
		},
		{
			"a lost link",
			Event{Kind: EventReceiverReplaced, Reason: receiver.ReplacedLost},
			logLine{slog.LevelInfo, "receiver replaced"},
		},
		{"a worker that is ready", Event{Kind: EventReady}, logLine{slog.LevelInfo, "worker is ready"}},
		{
			"partial recovery",
			Event{Kind: EventReady, Detail: "still not ready: store"},
			logLine{slog.LevelInfo, "worker partly recovered"},
		},
		{
			"a duplicate",
			Event{Kind: EventDuplicate, Cause: CauseCommitted},
			logLine{slog.LevelDebug, "message already committed"},
		},
		{
			"a duplicate across programs",
			Event{Kind: EventDuplicate, Cause: CauseCommitted, Detail: "..."},
			logLine{slog.LevelWarn, "another program has processed the message"},
		},
		{
			"a conflict",
			Event{Kind: EventConflict},
			logLine{slog.LevelError, "key was already committed with different content"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l, logged := lineOf(tt.e)
			require.True(t, logged)
			require.Equal(t, tt.want, l)
		})
	}

	_, logged := lineOf(Event{Kind: EventFinished})
	require.False(t, logged, "an event without a line is only counted")
}

func TestSenderSpans_PropertiesPrecedeTheCloudEvent(t *testing.T) {
	t.Parallel()

	parent := func(digit string) string { return "00-" + strings.Repeat(digit, 32) + "-b7ad6b7169203331-01" }
	event := `{"specversion":"1.0","data":{},"traceparent":"` + parent("e") + `","tracestate":"by=event"}`
	type properties = map[string]any

	for name, c := range map[string]struct {
		properties properties
		body       string
		want       []string // the first digit of each trace ID, and its state
	}{
		"structured":       {nil, event, []string{"e by=event"}},
		"byte order mark":  {nil, "\ufeff" + event, []string{"e by=event"}},
		"encoded twice":    {nil, strconv.Quote(event), []string{"e by=event"}},
		"both":             {properties{"traceparent": parent("a")}, event, []string{"a ", "e by=event"}},
		"Diagnostic-Id":    {properties{"Diagnostic-Id": parent("d")}, event, []string{"d ", "e by=event"}},
		"the same span":    {properties{"traceparent": parent("e")}, event, []string{"e "}},
		"invalid property": {properties{"traceparent": "00-zz", "tracestate": "by=hop"}, event, []string{"e by=event"}},
		"not an event":     {nil, `{"traceparent":"` + parent("e") + `"}`, nil},
		"in the data":      {nil, `{"specversion":"1.0","data":` + event + `}`, nil},
		"not a string":     {nil, `{"specversion":"1.0","traceparent":7}`, nil},
		"not JSON":         {nil, "traceparent\xff", nil},
		"binary, whose data looks like an event": {
			properties{"cloudEvents:specversion": "1.0"}, event, nil,
		},
		"binary": {
			properties{"cloudEvents_id": "1", "cloudEvents_traceparent": parent("b"), "cloudEvents_tracestate": "by=b"},
			event,
			[]string{"b by=b"},
		},
	} {
		var got []string
		m := &azservicebus.ReceivedMessage{ApplicationProperties: c.properties, Body: []byte(c.body)}
		for _, span := range senderSpans(m) {
			got = append(got, span.TraceID().String()[:1]+" "+span.TraceState().String())
		}
		assert.Equal(t, c.want, got, name)
	}
}

func TestRequestCause_IsAnOutageOnlyIfDeclared(t *testing.T) {
	t.Parallel()
	failure := errors.New("status 503")
	declared := Unavailable("provider", failure)

	for name, tt := range map[string]struct {
		err, ended error
		want       Cause
	}{
		"declared":              {declared, nil, CauseHandlerOutage},
		"the handler times out": {declared, ErrHandlerTimeout, CauseHandlerOutage},
		"the request times out": {declared, context.DeadlineExceeded, CauseHandlerOutage},
		"the request is ended":  {declared, context.Canceled, CauseStopped},
		"not declared":          {failure, nil, CauseHandlerError},
		"a slow handler":        {failure, ErrHandlerTimeout, CauseHandlerTimeout},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		if tt.ended != nil {
			cancel(tt.ended)
		}

		require.Equal(t, tt.want, requestCause(handlerFailed(ctx, tt.err, 1)), name)
		cancel(nil)
	}
}

func TestConflicts_ExpireAndStayBounded(t *testing.T) {
	c, now := newConflicts(), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	require.Equal(t, 1, c.count("a", now))
	require.Equal(t, 2, c.count("a", now.Add(59*time.Minute)))
	require.Equal(t, 1, c.count("a", now.Add(3*time.Hour)))

	for i := range 3 * maxConflicts {
		c.count(fmt.Sprint(i), now.Add(4*time.Hour+time.Duration(i)))
	}
	require.LessOrEqual(t, len(c.byID), maxConflicts)
}
