package txmodel_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// A copy arrives after the claim at the earlier location is released, while the original waits to retry.
func TestEngine_LeavesAReleasedClaimOfEarlierSettings(t *testing.T) {
	c := &content{account: "a", amount: 1, work: opens, call: noCall, earlyRuns: 1, early: hangs, final: accepts}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, &scenario{
			features: features{replicas: 1, concurrency: 4, claims: true, onceOnly: true, partition: byAccount, migration: newConsumer},
			messages: []*message{{number: 1, key: "k", content: c}, {number: 2, key: "k", content: c}},
		})
		defer w.broker.Close()

		// The former consumer leaves an expired claim: its process dies during the run.
		w.startFleet()
		w.send(w.messages[0])
		time.Sleep(time.Second)
		w.fleet[0].kill()
		w.db.cut(w.fleet[0].store)

		// After the migration the original takes that claim over, fails once and releases it.
		w.mu.Lock()
		c.earlyRuns = 2
		c.early = fails
		w.mu.Unlock()

		runs := func() int {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.runs)
		}

		w.migrate()
		for runs() < 2 {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(25 * time.Millisecond)
		w.send(w.messages[1])

		time.Sleep(5 * time.Minute)
		w.stopFleet()
		w.processes.Wait()
		w.checkLedger()
	})
}
