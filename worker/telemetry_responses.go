package worker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// maxCodes bounds the codes that are told apart for one route and status, because a handler may
	// build them from its input. Further ones are reported as otherCode.
	maxCodes  = 50
	otherCode = "Other"

	// responseInterval is the time over which responses are summed. In each, the first
	// maxRejections of a kind have their own log line.
	responseInterval = time.Minute
	maxRejections    = 5

	// eventAnswered names the line that counts responses other than rejections and failures.
	eventAnswered EventKind = "requests_answered"
)

// responseCodes bounds the codes in metrics and logs. Its zero value is ready for concurrent use.
type responseCodes struct {
	mu   sync.Mutex
	seen map[routeStatus][]string // guarded by mu
}

type routeStatus struct {
	route  string
	status int
}

// bound returns code, or otherCode if the route has had too many with that status.
func (c *responseCodes) bound(route string, status int, code string) string {
	if code == "" {
		return ""
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	key := routeStatus{route, status}
	switch seen := c.seen[key]; {
	case slices.Contains(seen, code):
	case len(seen) == maxCodes:
		return otherCode
	case c.seen == nil:
		c.seen = map[routeStatus][]string{key: {code}}
	default:
		c.seen[key] = append(seen, code)
	}
	return code
}

// A responseLog puts each HTTP response into the count of exactly one log line. Any client can
// cause a rejection, so only a few have their own line. Every failure does, because alerts count
// those lines, and some name a claim that needs an operator.
type responseLog struct {
	log *slog.Logger

	mu      sync.Mutex
	tallies map[responseKind]*responseTally // guarded by mu
	timer   *time.Timer                     // guarded by mu; nil while there are no tallies
	closed  bool                            // guarded by mu
}

// A responseKind holds the fields that the responses of one summed line share.
type responseKind struct {
	routeStatus

	event   EventKind
	code    string
	webhook bool
}

type responseTally struct {
	logged, summed int
	reason         string
}

// count notes the response of e, and reports whether it gets a line of its own instead of being
// added to a sum.
func (l *responseLog) count(e Event) (own bool) {
	if e.Kind == EventRequestFailed {
		return true
	}

	kind := responseKind{routeStatus{e.Route, e.Status}, eventAnswered, e.Code, e.webhook}
	if e.Kind == EventRequestRejected {
		kind.event = e.Kind
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if l.timer == nil {
		l.tallies = map[responseKind]*responseTally{}
		l.timer = time.AfterFunc(responseInterval, l.flush)
	}

	tally := cmp.Or(l.tallies[kind], &responseTally{})
	l.tallies[kind] = tally

	own = e.Kind == EventRequestRejected && tally.logged < maxRejections
	if own {
		tally.logged++
	} else {
		tally.summed++
	}
	if e.Kind == EventRequestRejected && e.Code != otherCode {
		tally.reason = e.Reason
	}

	if l.closed { // the process may exit before the timer fires
		l.flushLocked()
	}
	return own
}

func (l *responseLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushLocked()
}

// close logs the sums so far. Later responses are logged at once.
func (l *responseLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.closed = true
	l.flushLocked()
}

// flushLocked logs the sums and ends the interval. Rejections come first, so that the alert on
// refused webhooks does not take them for later than a success of the same interval.
func (l *responseLog) flushLocked() {
	if l.timer == nil {
		return
	}

	kinds := slices.SortedFunc(maps.Keys(l.tallies), func(a, b responseKind) int {
		return cmp.Or(cmp.Compare(a.event, b.event), cmp.Compare(a.route, b.route), a.status-b.status)
	})
	for _, kind := range kinds {
		if tally := l.tallies[kind]; tally.summed > 0 {
			l.logSum(kind, tally)
		}
	}

	l.timer.Stop()
	l.timer = nil
	l.tallies = nil
}

func (l *responseLog) logSum(kind responseKind, tally *responseTally) {
	e := Event{
		Kind:    kind.event,
		Reason:  tally.reason,
		Route:   kind.route,
		Status:  kind.status,
		Code:    kind.code,
		webhook: kind.webhook,
	}
	attrs := append(attrsOf(e), slog.Int("count", tally.summed))

	if kind.event == eventAnswered {
		l.log.LogAttrs(context.Background(), slog.LevelInfo, "requests answered", attrs...)
	} else {
		l.log.LogAttrs(context.Background(), slog.LevelInfo, "further requests rejected", attrs...)
	}
}
