package waitlist

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/backoff"
)

func withList(t *testing.T, f func(*testing.T, *List)) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{
			Threshold: 2,
			Backoff:   backoff.Policy{Base: time.Second, Max: time.Second},
			NextProbe: time.Minute,
			Notify:    func(Change) {},
		})
		defer l.Close()
		f(t, l)
	})
}

func failure(l *List, sequence int64, diagnosis Diagnosis) Note {
	now := l.Now()
	return Note{Sequence: sequence, Due: now.Add(time.Hour), FirstFailure: now, LastFailure: now, Diagnosis: diagnosis}
}

func TestList_OnlyLaterRunEndsOutage(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		earlier := l.Now()
		l.Failed(failure(l, 1, Undecided))
		require.False(t, l.LikelyToFail("", Note{}))

		l.Failed(failure(l, 2, Undecided))
		l.Succeeded(Scope{}, earlier)
		l.Succeeded(Scope{Route: "other"}, l.Now())
		require.True(t, l.LikelyToFail("", Note{}))

		l.Succeeded(Scope{}, l.Now())
		require.False(t, l.LikelyToFail("", Note{}))
	})
}

func TestList_ProbeHasMostDeliveriesLeft(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		l.Schedule(Message{Note: failure(l, 1, Outage), Deliveries: 5})
		l.Schedule(Message{Note: failure(l, 2, Outage), Deliveries: 2})
		time.Sleep(time.Minute)

		m, _ := l.Next()
		require.EqualValues(t, 2, m.Sequence)
		_, more := l.Next()
		require.False(t, more, "one probe at a time")
	})
}

func TestList_AdoptUpdatesDueTime(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		m := Message{Note: failure(l, 1, Poison)}
		l.Schedule(m)
		l.Schedule(Message{Note: failure(l, 2, Poison)})

		m.Due = time.Now()
		l.Adopt(m, time.Second)
		time.Sleep(overdueAfter + time.Minute)

		waiting, overdue := l.Count()
		require.Equal(t, 2, waiting)
		require.Equal(t, 1, overdue)
	})
}

func TestList_PruneKeepsScannedMessages(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		found := Message{Note: failure(l, 1, Poison)}
		l.Schedule(found)
		l.Schedule(Message{Note: failure(l, 2, Poison)})
		time.Sleep(time.Second)

		began := time.Now()
		l.Adopt(found, 0)
		l.Prune(began)
		require.Equal(t, []Message{found}, l.Messages())
	})
}

func FuzzParseNote(f *testing.F) {
	f.Add(`{"sequence":"7","due":"2026-01-01T00:00:00Z"}`)
	f.Add(`{"sequence":"8","due":"2026-01-01T00:00:00Z"}`)
	f.Add(`null`)
	f.Fuzz(func(t *testing.T, text string) {
		n, ok := ParseNote(7, text)
		if !ok {
			require.Zero(t, n)
			return
		}
		require.EqualValues(t, 7, n.Sequence)
		require.False(t, n.Due.IsZero())
	})
}
