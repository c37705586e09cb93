// Package retries lists the messages that wait for a retry, and wakes them: in the queue, or in a
// replica through its health port. It holds both ends of that protocol.
package retries

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/worker"
)

// A Source lists and wakes waiting messages, in the queue or in one replica.
type Source interface {
	// List returns at most limit messages.
	List(ctx context.Context, limit int) ([]worker.Retry, error)
	// RetryNow wakes the given messages, or all if there are none.
	RetryNow(ctx context.Context, sequences []int64) (Woken, error)
}

// Woken is the result of [Source.RetryNow].
type Woken struct {
	// Messages counts the selected messages that were waiting.
	Messages int
	// Paused counts those of them that wait for a paused step, by its name. One of each is a probe,
	// and the others go on waiting.
	Paused map[string]int
	// RouteOutage is true if a message waits for its route, whose pause takes no early probe.
	RouteOutage bool
}

// Due returns how many messages are now due.
func (w *Woken) Due() int {
	others := w.Messages
	for _, n := range w.Paused {
		others -= n
	}
	return max(others, 0) + len(w.Paused)
}

// noteWait records the pause for which a selected message waits, if any.
func (w *Woken) noteWait(r worker.Retry) {
	switch {
	case r.Cause != worker.CauseHandlerOutage.String():
	case r.Dependency == "":
		w.RouteOutage = true
	case w.Paused == nil:
		w.Paused = map[string]int{r.Dependency: 1}
	default:
		w.Paused[r.Dependency]++
	}
}

// ParseSequences returns the distinct sequence numbers among args, in order.
func ParseSequences(args []string) ([]int64, error) {
	sequences := make([]int64, len(args))
	for i, arg := range args {
		n, err := strconv.ParseInt(arg, 10, 64)
		if err != nil || n <= 0 {
			return nil, fmt.Errorf("%q is not a sequence number", arg)
		}
		sequences[i] = n
	}

	slices.Sort(sequences)
	return slices.Compact(sequences), nil
}
