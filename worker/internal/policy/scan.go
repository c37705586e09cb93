package policy

import "time"

const (
	// ScanPause is the least pause between scans for deferred messages while some are expected.
	// Long scans pause longer, up to maxScanPause.
	ScanPause    = 30 * time.Second
	maxScanPause = 10 * time.Minute
	// pausePerAdopted lengthens the pause for each message of another replica. Every replica scans
	// them all, so the cost would otherwise grow with the number of replicas.
	pausePerAdopted = 300 * time.Millisecond

	// A worker that expects none scans after firstCheck, and then at growing intervals: the
	// replicas that it replaces defer their waiting messages as they stop.
	firstCheck    = 10 * time.Second
	checkGrowth   = 4
	maxCheckPause = time.Hour
	// Such a worker pauses for at least pausePerScanTime times as long as its last scan took.
	pausePerScanTime = 20
)

// Scans is the history of a worker's scans for deferred messages.
type Scans struct {
	// Expected is true if deferral is on, or a deferred message has been seen.
	Expected bool
	// Count is the number of scans so far, and Took the duration of the last.
	Count int
	Took  time.Duration
	// Adopted is the number of known messages that other replicas deferred.
	Adopted int
}

// Pause returns the wait before the next scan.
func (s Scans) Pause() time.Duration {
	switch {
	case s.Expected && s.Count == 0:
		return 0
	case s.Expected:
		return min(ScanPause+2*s.Took+time.Duration(s.Adopted)*pausePerAdopted, maxScanPause)
	}

	pause := firstCheck
	for n := 0; n < s.Count && pause < maxCheckPause; n++ {
		pause *= checkGrowth
	}
	return max(min(pause, maxCheckPause), pausePerScanTime*s.Took)
}
