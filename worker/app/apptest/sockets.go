package apptest

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// Server starts an HTTP server for a dependency of the program, and returns its URL. Call it before
// [Test], and pass the URL as a setting. It is closed when the test ends.
//
// Simulated time stands still while a goroutine of the test reads a socket. Unlike a plain
// [httptest.Server], this one leaves the program no idle connection, which it would read forever.
// h runs in real time, and must not use the [Service].
func Server(t *testing.T, h http.Handler) (url string) {
	t.Helper()
	if currentBubble() != "" {
		t.Fatal("apptest: call Server before Test, because its listener would stop simulated time")
	}

	s := httptest.NewUnstartedServer(h)
	s.Config.SetKeepAlivesEnabled(false)
	s.Start()

	// s.Close would also cancel dials of the default transport, which may belong to another bubble.
	t.Cleanup(func() { _ = s.Config.Close() })
	return s.URL
}

// stallLimit is how long, in real time, a socket may hold up simulated time.
const stallLimit = 30 * time.Second

const stallAdvice = "apptest: simulated time has stopped, because a goroutine of the test is waiting on a real " +
	"socket. Start fake HTTP servers with apptest.Server, before apptest.Test. To test a program that keeps " +
	"reading a connection, use apptest.Start, which runs in real time.\n\n"

// A stallWatch runs outside a bubble, and explains a test that would otherwise hang. It has to
// panic, because nothing can interrupt the bubble.
type stallWatch struct {
	bubble atomic.Pointer[string]
	moved  atomic.Bool
	done   chan struct{}
}

func watchStalls() *stallWatch {
	w := &stallWatch{done: make(chan struct{})}
	go w.watch()
	return w
}

// enter names the bubble of the calling goroutine as the one to watch.
func (w *stallWatch) enter() { w.bubble.Store(new(currentBubble())) }

// progress records that simulated time has moved.
func (w *stallWatch) progress() { w.moved.Store(true) }

func (w *stallWatch) stop() { close(w.done) }

func (w *stallWatch) watch() {
	const checks = 6 // a few may fall on short reads, or follow a pause in a debugger

	ticker := time.NewTicker(stallLimit / checks)
	defer ticker.Stop()

	for stalled, previous := 0, ""; ; {
		select {
		case <-w.done:
			return
		case <-ticker.C:
		}

		var reader string
		if bubble := w.bubble.Load(); !w.moved.Swap(false) && bubble != nil {
			reader = socketReader(stacks(true), *bubble)
		}

		if reader != previous {
			previous = reader
			stalled = 0
		}

		stalled++
		if reader != "" && stalled == checks {
			panic(stallAdvice + reader)
		}
	}
}

// goroutineHeader matches a line such as "goroutine 7 [IO wait, 2 minutes, synctest bubble 1]:".
var goroutineHeader = regexp.MustCompile(`^goroutine \d+ .*?\[([^,\]]+).*synctest bubble (\d+)`)

// currentBubble returns the number of the calling goroutine's bubble, or "".
func currentBubble() string {
	if m := goroutineHeader.FindStringSubmatch(stacks(false)); m != nil {
		return m[2]
	}
	return ""
}

// socketReader returns the stack of a goroutine in a bubble that waits on a socket, or "".
func socketReader(stacks, bubble string) string {
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if m := goroutineHeader.FindStringSubmatch(stack); m != nil && m[1] == "IO wait" && m[2] == bubble {
			return stack
		}
	}
	return ""
}

func stacks(all bool) string {
	for size := 16 << 10; ; size *= 4 {
		text := make([]byte, size)
		if n := runtime.Stack(text, all); n < size {
			return string(text[:n])
		}
	}
}
