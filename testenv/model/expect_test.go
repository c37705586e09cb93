package model_test

// A checker judges a replayed history by what users expect beyond the guarantees: that work is done
// in time, that dead letters and doubts are necessary, and that nothing is left behind. Faults can
// defeat each of these, so the checker knows the scenario, and its rules describe only the usual
// case. A rare run that they do not foresee counts towards [missRate], and gets no rule of its own.
type checker struct {
	*oracle
	scenario *scenario

	misses findings
}

// expectations returns those that a history misses.
func expectations(s *scenario, o *oracle) findings {
	c := &checker{oracle: o, scenario: s}

	c.checkFailures()
	c.checkConflicts()
	c.checkDeadlines()
	c.checkHealthyRoutes()
	c.checkLifetimes()
	c.checkLocks()
	c.checkCrashes()
	c.checkStrays()

	c.checkDoubt()
	c.checkResultsStored()
	c.checkCommitsInDoubt()
	c.checkFallbacks()
	c.checkSkippedSteps()
	c.checkCallsDisclosed()
	c.checkNeedlessListings()
	c.checkUnclaimed()

	c.checkRunOrder()
	c.checkStoppedSessions()
	c.checkUnprotectedReads()
	c.checkReplays()
	c.checkLeftovers()

	return c.misses
}
