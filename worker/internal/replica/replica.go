// Package replica holds the replication setting that workertest and apptest share.
package replica

import "time"

// Lag is how long a write takes to reach the emulator's read replica.
const Lag = 20 * time.Millisecond
