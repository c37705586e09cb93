package consumer

import (
	"context"

	"github.com/orderworker/orderworker/worker/internal/supervise"
)

// register has the engine record the consumer in the manifest, and reports whether messages may be
// received. Call it once the broker has shown that the source exists, and before health reports the
// broker as ready.
//
// Any earlier, a mistyped topic would leave a manifest that reserves its subscription's name, and
// the corrected deployment could not start.
func (c *Consumer) register(ctx context.Context) bool {
	if supervise.Closed(c.registered) {
		return true
	}

	r := c.engine.Register(ctx)
	switch {
	case r.Err == nil:
		c.registerOnce.Do(func() { close(c.registered) })
	case ctx.Err() == nil:
		c.breaker.Trip(r) // which pauses the caller until a probe succeeds
	}
	return r.Err == nil
}
