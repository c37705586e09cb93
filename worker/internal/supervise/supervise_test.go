package supervise

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCall_StopsWaitingAfterGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, late := make(chan struct{}), make(chan int, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		hang := func(context.Context) (int, error) {
			<-release
			return 7, nil
		}

		start := time.Now()
		_, err := Call(ctx, nil, 2*time.Second, hang, func(n int, _ error) { late <- n })
		require.ErrorIs(t, err, ErrStuck)
		require.Equal(t, 3*time.Second, time.Since(start))

		close(release)
		require.Equal(t, 7, <-late)
		<-Stuck(err)
	})
}

func TestCall_ReturnsResultOrPanic(t *testing.T) {
	errFailed := errors.New("failed")
	closed := NewPool()
	closed.Close()

	n, err := Call(t.Context(), closed, time.Second, func(context.Context) (int, error) { return 7, errFailed }, nil)
	require.Equal(t, 7, n)
	require.ErrorIs(t, err, errFailed)

	_, err = Call(t.Context(), closed, time.Second, func(context.Context) (int, error) { panic("nil map") }, nil)
	require.NotEmpty(t, Stack(err))
	require.ErrorContains(t, err, "nil map")

	_, err = Call(t.Context(), NewPool(), time.Second, func(context.Context) (int, error) {
		runtime.Goexit()
		return 0, nil
	}, nil)
	require.ErrorContains(t, err, "Goexit")
}

// The bubble fails if a goroutine outlives the pool.
func TestPool_ReusesGoroutinesUntilClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool()
		for range 2 {
			for range 3 {
				p.Go(func() { time.Sleep(time.Second) })
			}
			time.Sleep(2 * time.Second)
		}

		synctest.Wait()
		require.Len(t, p.idle, 3)

		p.Go(func() { time.Sleep(time.Second) })
		p.Close()
		time.Sleep(2 * time.Second)
	})
}
