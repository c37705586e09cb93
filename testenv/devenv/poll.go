package devenv

import (
	"context"
	"time"
)

// poll calls f immediately and then at each interval until f is done or fails. It returns false if
// ctx ends first.
func poll(ctx context.Context, interval time.Duration, f func() (done bool, err error)) (done bool, err error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if done, err := f(); done || err != nil {
			return done, err
		}
		select {
		case <-ctx.Done():
			return false, nil
		case <-tick.C:
		}
	}
}
