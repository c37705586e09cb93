package worker

import (
	"log/slog"
	"testing"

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
