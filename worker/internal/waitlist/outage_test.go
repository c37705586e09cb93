package waitlist

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestList_ReportsOnlyOutagesThatNothingRefutes(t *testing.T) {
	for name, tt := range map[string]struct {
		scope Scope
		// steps has one letter per 25 seconds: two messages fail, a run succeeds, or nothing
		// happens. want shows after each whether an outage is reported.
		steps, want string
	}{
		"a suspected outage must last":   {steps: "f...s", want: "---X-"},
		"a route that keeps committing":  {steps: "fsffsfs", want: "-------"},
		"a declared outage":              {scope: Scope{Dependency: "payments"}, steps: "f.s", want: "XX-"},
		"a dependency that mostly works": {scope: Scope{Dependency: "payments"}, steps: "fsfsf..", want: "X-----X"},
	} {
		t.Run(name, func(t *testing.T) {
			withList(t, func(t *testing.T, l *List) {
				l.mu.Lock()
				changes := make(chan Change, 100)
				l.config.Notify = func(c Change) { changes <- c }
				l.mu.Unlock()

				diagnosis := Undecided
				if tt.scope.Dependency != "" {
					diagnosis = Outage
				}

				got, state := "", "-"
				for i, step := range tt.steps {
					switch step {
					case 'f':
						for n := range 2 {
							note := failure(l, int64(2*i+n+1), diagnosis)
							note.Dependency = tt.scope.Dependency
							l.Failed(note)
						}
					case 's':
						l.Succeeded(tt.scope, l.Now())
					}

					synctest.Wait()
					for len(changes) > 0 {
						state = map[bool]string{false: "X", true: "-"}[(<-changes).Ended]
					}
					got += state
					time.Sleep(25 * time.Second)
				}
				require.Equal(t, tt.want, got)
			})
		})
	}
}
