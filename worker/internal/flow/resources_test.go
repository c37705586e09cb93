package flow

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// testConfig has a healthy store.
func testConfig(concurrency int) Config {
	return Config{
		Concurrency:  concurrency,
		MaxParked:    100,
		StoreRoom:    func(inFlight, ahead int) int { return concurrency + ahead - inFlight },
		WithoutStore: func() {},
		Hung:         func(bool) {},
	}
}

func receive(t *testing.T, f *Controller, sequence int64, size int) *Resources {
	require.True(t, f.Reserve(t.Context()))
	return f.Track(sequence, size, f.Credits().Free)
}

func TestResources_ParkingMakesRoomUntilFull(t *testing.T) {
	f := New(testConfig(1))
	resources := receive(t, f, 1, 10)
	require.Zero(t, f.Room())

	resources.Park()
	require.Equal(t, 1, f.Room())

	resources.SetBodySize(maxParkedBytes)
	require.True(t, f.ManyParked())
	require.Zero(t, f.Room())

	resources.Close()
	require.Equal(t, 1, f.Room())
}

func TestResources_SlowSettlementsStopReceiving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := New(testConfig(1))
		first := receive(t, f, 1, 0)
		first.BeginSettlement()

		go receive(t, f, 2, 0).BeginSettlement()
		synctest.Wait()
		require.Zero(t, f.Room())

		first.Close()
		synctest.Wait()
		require.Equal(t, 1, f.Room())
	})
}

func TestResources_HungCallKeepsSlotAndCredit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var allHung atomic.Bool
		c := testConfig(1)
		c.Hung = allHung.Store
		f := New(c)

		resources, returned := receive(t, f, 1, 0), make(chan struct{})
		require.True(t, resources.AcquireSlot(t.Context(), nil, Fresh))
		resources.LeaveSlotToHungCall(returned)
		resources.BeginSettlement()
		resources.Close()
		require.True(t, allHung.Load())
		require.Zero(t, f.Room())

		close(returned)
		synctest.Wait()
		require.False(t, allHung.Load())
		require.Equal(t, 1, f.Room())
	})
}

func TestController_PacesRunsEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testConfig(1)
		c.RateLimit = 4
		f := New(c)

		time.Sleep(time.Minute) // idle time earns no burst
		began := time.Now()
		for range 5 {
			require.True(t, f.AwaitRateLimit(t.Context(), nil))
		}
		require.Equal(t, time.Second, time.Since(began))
	})
}

// However deliveries wait and end, no more run than there are slots, and nothing stays taken.
func TestResources_ReturnsEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const concurrency = 4
		f := New(testConfig(concurrency))

		var running atomic.Int64
		var deliveries sync.WaitGroup
		for sequence := range int64(500) {
			random := rand.New(rand.NewPCG(uint64(sequence), 0))
			resources := receive(t, f, sequence, random.IntN(1000))

			deliveries.Go(func() {
				defer resources.Close()
				defer resources.BeginSettlement()
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+random.IntN(100))*time.Second)
				defer cancel()

				for random.IntN(4) > 0 && resources.AcquireSlot(ctx, nil, Priority(random.IntN(3))) {
					if running.Add(1) > concurrency {
						t.Error("more deliveries run than there are slots")
					}
					time.Sleep(time.Second)
					running.Add(-1)
					resources.ReleaseSlot()

					if random.IntN(2) == 0 {
						resources.Park()
						resources.SetBodySize(random.IntN(1000))
					}
				}
			})
		}
		deliveries.Wait()

		messages, bytes := f.Parked()
		require.Zero(t, messages)
		require.Zero(t, bytes)
		require.Zero(t, f.InFlight())
		require.Zero(t, f.slots.used)
		require.Zero(t, f.settling.used)
		require.Equal(t, concurrency, f.Room())
	})
}
