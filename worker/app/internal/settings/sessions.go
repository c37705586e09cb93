package settings

import (
	"slices"

	"github.com/orderworker/orderworker/internal/manifest"
)

// KnownWithoutSessions reports whether the operator, the program or the source's workers say that
// the entity has no sessions. The built-in default says nothing.
func (v Values) KnownWithoutSessions(history manifest.Log) bool {
	const variable = "SERVICEBUS_SESSIONS"
	last := history.LastProcessing()
	if v.Worker.Sessions || recordsSessions(last) {
		return false
	}
	if _, given := v.Given(variable); given {
		return true
	}

	// An entity cannot lose its sessions, so a later worker without them may just be misconfigured.
	if slices.ContainsFunc(history, recordsSessions) {
		return false
	}

	return last.Settings[manifest.ProcessingSetting] != "" || v.Program().Defaults[variable] != ""
}

func recordsSessions(g manifest.Generation) bool {
	p, _ := manifest.ParseProcessing(g.Settings[manifest.ProcessingSetting]) // a missing one records none
	return p.Sessions
}
