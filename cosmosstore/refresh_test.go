package cosmosstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/testenv/fault"
	"github.com/orderworker/orderworker/testenv/history"
	"github.com/orderworker/orderworker/worker"
)

// expiring describes the container with a default TTL of one minute.
var expiring = fault.Action{Kind: fault.Refuse, Status: 200,
	Body: `{"id":"orders","_rid":"x","partitionKey":{"paths":["/pk"],"version":2},"defaultTtl":60}`}

// commitFor commits an order every second for d. It returns the elapsed time and the first error.
func (e *env) commitFor(d time.Duration) (time.Duration, error) {
	start := time.Now()
	for time.Since(start) < d {
		time.Sleep(time.Second)
		if _, err := e.store.Commit(e.ctx(), commit(fmt.Sprintf("k-%d", time.Now().UnixNano()), `{}`)); err != nil {
			return time.Since(start), err
		}
	}
	return d, nil
}

// Under continuous traffic Ready is never called, so commits must trigger the refresh.
func TestRefresh_DetectsIncompatibility(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(fault.On(history.ReadContainer).Always().Before(expiring))
		after, err := e.commitFor(time.Hour)
		require.ErrorContains(e.t, requireAs[*worker.MisconfiguredError](e.t, err), "removes every document after 1m0s")
		require.Less(e.t, after, 6*time.Minute)
		requireAs[*worker.MisconfiguredError](e.t, e.store.Ready(e.ctx()))

		e.faults.Clear()
		require.NoError(e.t, e.store.Ready(e.ctx()))
		require.True(e.t, e.commit(commit("1", `{}`)).Created)
	})
}

func TestRefresh_DoesNotBlockWrites(t *testing.T) {
	for name, a := range map[string]fault.Action{
		"it hangs":        {Kind: fault.Silence},
		"it fails":        fault.Reply(503, 0),
		"it is forbidden": fault.Reply(403, 0),
		"it is empty":     fault.Reply(204, 0),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, setup{}, func(e *env) {
				before := e.requests(history.ReadContainer)
				e.faults.Add(fault.On(history.ReadContainer).Always().Before(a))
				start := time.Now()
				after, err := e.commitFor(10 * time.Minute)
				require.NoError(e.t, err)
				require.Equal(e.t, after, time.Since(start), "no commit waited")
				reads := e.requests(history.ReadContainer) - before
				require.NotZero(e.t, reads)
				require.LessOrEqual(e.t, reads, 5*4, "failed refreshes back off")
			})
		})
	}
}

func TestRefresh_Interval(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		before := e.requests(history.ReadContainer)
		_, err := e.commitFor(time.Hour)
		require.NoError(e.t, err)
		require.InDelta(e.t, 11, e.requests(history.ReadContainer)-before, 1)
	})
}

func TestClose_CancelsRefresh(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.faults.Add(fault.On(history.ReadContainer).Always().Before(fault.Wait(time.Hour)))
		_, err := e.commitFor(5*time.Minute + 2*time.Second)
		require.NoError(e.t, err)
		start := time.Now()
		require.NoError(e.t, e.store.Close())
		require.Less(e.t, time.Since(start), time.Second)
	})
}

func TestRefresh_NotChargedToMessage(t *testing.T) {
	inBubble(t, setup{}, func(e *env) {
		e.commit(commit("1", `{}`))
		time.Sleep(6 * time.Minute)
		e.faults.Add(fault.On(history.CreateDocument).Before(fault.Wait(time.Second))) // lets the refresh finish first
		before := e.requests(history.ReadContainer)
		require.Equal(e.t, 1, e.commit(commit("2", `{}`)).Calls)
		require.Equal(e.t, before+1, e.requests(history.ReadContainer))
	})
}
