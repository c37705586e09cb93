package devenv

import (
	"fmt"
	"io"
	"sync"
)

// maxRefusals limits the output, because a long-running client can repeat one unsupported request
// with different names.
const maxRefusals = 100

// refusals prints each distinct unsupported request once.
type refusals struct {
	out io.Writer

	mu      sync.Mutex
	printed map[string]bool // guarded by mu
}

// report prints an unsupported request, unless it was already printed.
func (r *refusals) report(service, feature string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := service + ": " + feature
	if r.printed[line] || len(r.printed) >= maxRefusals {
		return
	}
	r.printed[line] = true
	fmt.Fprintln(r.out, "unsupported request: "+line)
	if len(r.printed) == maxRefusals {
		fmt.Fprintln(r.out, "further unsupported requests are not printed")
	}
}
